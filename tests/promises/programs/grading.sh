# docs/grading.md, docs/writing-tests.md
mkdir -p lessons handed-in/ann handed-in/bob
cat > lessons/1-put.txt <<'END'
#: points = 2
joinServer 0
joinClient 5 0
put 5 colour red
get 5 colour
get 5 shape
printStore 0
END
cat > lessons/2-given.in <<'END'
joinServer 0
joinClient 6 0
put 6 what ever
printStore 0
END
echo 'what:ever' > lessons/2-given.out
cat > handed-in/ann/master.py <<'END'
import sys

if "get" in sys.stdin.read():
    print("colour:red\nshape:ERR_KEY\ncolour:red")
else:
    print("what:ever")
END
cat > handed-in/bob/master <<'END'
#!/bin/sh
echo 'colour:blue'
echo 'shape:ERR_KEY'
END
chmod +x handed-in/bob/master

grade() {
    echo "-- grade $*" | sed "s|$DAADKVS/||"
    python3 "$DAADKVS/scripts/grade.py" "$@" > graded 2>&1
    echo "status $?"
    sed 's/^\( *why \).*/\1…/; /^ \{24\}/d; /[Ii]t printed/d; /^Needs your attention:/d; /machine was busy/d' graded # sentences for people
}
grade lessons --init
python3 -c 'import tomllib; print(*tomllib.load(open("lessons/tests.toml", "rb")))'
# These lines override the header.
sed 's/^# points = 1$/points = 1/' lessons/tests.toml > enabled && mv enabled lessons/tests.toml
grade lessons --submissions handed-in/* --csv marks.csv --json marks.json --tap results.tap --summary summary.md --junit junit.xml
cat marks.csv
grep -E '^(not )?ok' results.tap
grep -c ann summary.md
grep -c '<testcase' junit.xml
python3 - <<'END'
import json

found = json.load(open("marks.json"))
print(found["problems"])
for one in found["submissions"]:
    print(one["name"], one["score"], one["max_score"], one["seconds"] > 0, one["problem"])
    names = ("name", "number", "score", "max_score", "passed", "runs", "right_runs", "right_lines", "lines")
    for test in one["tests"]:
        print({name: test[name] for name in names}, test["tags"], test["visibility"], len(test["notes"]), test["seconds"] > 0)
        for wrong in test["differences"]:
            print({name: wrong[name] for name in ("line", "command", "expected", "came")}, wrong["why"] != "")
END
master="python3 $DAADKVS/master.py --gossip-interval 0"
grade lessons --master "$master" --only 1-put --runs 2 --timeout 9 --per-line 0.02 --fail-under 80
grade lessons --submissions handed-in/bob --fail-under 80 --quiet --jobs 1 --memory 500 --processes 50 --output 1 --no-namespaces

cat > lessons/tests.toml <<'END'
[defaults]
timeout = 5
runs = 1
credit = "script"
order = "free"
conflicts = "any, but everywhere the same"
comments = true
errors = true
visibility = "hidden"
tags = ["first"]

[tests.2-given]
points = 3
credit = "answers"
order = "sorted"
conflicts = "last put"
per_line = 0.01
pattern = '(?P<key>\w+):(?P<value>\w+)'
END
grade lessons --submissions handed-in/ann --json - --quiet | grep -o '"visibility": "hidden"' | head -n 1
grade lessons --submissions handed-in/*

python3 "$DAADKVS/scripts/autograder.py" lessons -o autograder.zip
mkdir -p gradescope/results stubs
python3 -m zipfile -e autograder.zip gradescope/source
cp -r handed-in/bob gradescope/submission
for name in apt-get useradd id; do # nothing is installed in earnest, and no user is added
    printf '#!/bin/sh\nexit 0\n' > stubs/$name
    chmod +x stubs/$name
done
for name in setup.sh run_autograder; do
    PATH=$HOME/stubs:$PATH AUTOGRADER_ROOT=$HOME/gradescope sh gradescope/source/$name > log 2>&1
    echo "$name: status $?"
done
python3 -c '
import json
for test in json.load(open("gradescope/results/results.json"))["tests"]:
    print(test["name"], test["score"], test["max_score"], test["visibility"])'
