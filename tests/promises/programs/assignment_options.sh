# docs/grading.md: Hidden tests, Class lists. docs/writing-tests.md: Settings. docs/testing.md: Your environment.
# Which scripts a seed gives may differ between releases.
make -C "$DAADKVS" > log 2>&1 || cat log
PATH=$DAADKVS:$PATH

try() {
    daadkvs "$@" > "$HOME/printed" 2> "$HOME/errors"
    echo "$*: status $?"
}
count() {
    find "$1" -name '*.txt' | wc -l
}

echo "-- assignment"
try assignment exam --hidden 2 --seed 7 --allow-err-key
try assignment again --hidden 2 --seed 7 --allow-err-key
ls exam/handout.md exam/tests/tests.toml exam/private-tests/tests.toml
echo "hidden tests: $(($(count exam/private-tests) - $(count exam/tests)))"
diff -r -x tests.toml exam/private-tests again/private-tests && echo "the same seed gives the same scripts"
python -c '
import tomllib
for folder in ("tests", "private-tests"):
    print(folder, tomllib.load(open(f"exam/{folder}/tests.toml", "rb"))["defaults"]["allow_err_key"])'
mkdir wrong
printf "#!/bin/sh\ngrep ^get | while read -r _ _ key; do echo \$key:wrong; done\n" > wrong/master
chmod +x wrong/master
try grade exam/private-tests --submissions wrong --json marks.json
python -c '
import json
(one,) = json.load(open("marks.json"))["submissions"]
hidden = [test["max_score"] for test in one["tests"] if test["visibility"] != "visible"]
print(float(one["max_score"]), len(hidden), float(sum(hidden)), one["id"], one["login"])'

echo "-- grade"
mkdir suite lenient
cat > suite/moved.txt <<'END'
joinServer 0
joinServer 1
breakConnection 0 1
joinClient 5 0
put 5 x v1
breakConnection 5 0
createConnection 5 1
get 5 x
END
cat > lenient/master.py <<'END'
"""Never replicates, and answers ERR_KEY whenever the client's latest server has no value."""
import sys

stores, server_of = {}, {}
for name, *words in filter(None, map(str.split, sys.stdin)):
    if name == "joinServer":
        stores[words[0]] = {}
    elif name in ("joinClient", "createConnection"):
        client, server = sorted(words, key=lambda one: one in stores)
        server_of[client] = server
    elif name == "put":
        stores[server_of[words[0]]][words[1]] = words[2]
    elif name == "get":
        print(f"{words[1]}:{stores[server_of[words[0]]].get(words[1], 'ERR_KEY')}", flush=True)
    elif name == "printStore":
        print("".join(f"{key}:{value}\n" for key, value in sorted(stores[words[0]].items())), end="", flush=True)
END
printf '[defaults]\ncheck = "guarantees"\n' > suite/tests.toml
try grade suite --submissions lenient --fail-under 100
printf 'allow_err_key = true\nseparate_processes = true\n' >> suite/tests.toml
cp -r lenient other
rm marks.json
printf 'submission,name,id,login\nlenient,Ann Lee,104,alee\nother,Ann Lee,105,alee2\n' > class.csv
try grade suite --submissions lenient other --class class.csv --json marks.json --feedback pages --fail-under 100
grep -q "Needs your attention" printed && echo "needs attention"
ls pages/Ann*
python -c '
import json
for one in json.load(open("marks.json"))["submissions"]:
    print(one["name"], one["id"], one["login"], float(one["score"]))'

echo "-- test"
cd lenient
cp ../suite/moved.txt .
try test --no-namespaces --allow-err-key moved.txt
try test --no-namespaces moved.txt
mkdir bin
mv master.py bin
export PROGRAM=master.py
try test --allow-err-key --master 'cd bin && X=1 python3 $PROGRAM | cat' moved.txt
try test --master 'echo "usage: master FILE"; exit 1'
