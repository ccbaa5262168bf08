# docs/grading.md: submissions, builds, class lists, feedback, formats and Gradescope.
make -C "$DAADKVS" > log 2>&1 || cat log
PATH=$DAADKVS:$PATH

mkdir lessons handed-in kvs
printf '#: points = 2\njoinServer 0\njoinClient 5 0\nput 5 colour red\nget 5 colour\nget 5 shape\n' > lessons/one.txt
cat > lessons/tests.toml <<'END'
[defaults]
build_timeout = 60

[submissions.built]
build = "cp source program && echo compiled"
master = "sh program"
files = ["sou*"]

[submissions.broken]
build = "exit 1"

[submissions.incomplete]
files = ["*.pdf"]

[submissions.keyless]
pattern = '^(?P<value>.*)$'
END
right='print("colour:red\nshape:ERR_KEY")'
submit() {
    mkdir -p "$(dirname "$1")"
    printf '%s\n' "$2" > "$1"
}
submit kvs/master.py "$right"
python -m zipfile -c handed-in/zipped.zip kvs
submit handed-in/nested/kvs/Master.py "$right"
submit handed-in/built/source 'echo colour:red; echo shape:ERR_KEY'
submit handed-in/keyless/master.py 'print("red\nERR_KEY")'
submit handed-in/wrong/master.py 'print("colour:blue\nshape:ERR_KEY")'
submit handed-in/crashed/master.py "$right; 1 / 0"
submit broken/master.py "$right"
submit incomplete/master.py "$right"
submit alone.py "$right"

cat > marks.py <<'END'
import json

marks = json.load(open("marks.json"))
assert isinstance(marks["problems"], list)
for one in marks["submissions"]:
    assert isinstance(one["notes"], list) and one["seconds"] >= 0
    print(one["name"], None if one["score"] is None else float(one["score"]), float(one["max_score"]), "problem:", one["problem"] is not None)
    if one["problem"] is None:
        print("  build:", one["build"] and "compiled" in one["build"])
        for test in one["tests"]:
            print(" ", *(test[name] for name in ("name", "passed", "right_lines", "lines")))
            for wrong in test["differences"]:
                print("   ", *(wrong[name] for name in ("line", "command", "expected", "came")), bool(wrong["why"]))
END
grade() {
    echo "-- grade $*"
    rm -f marks.json
    daadkvs grade lessons --json marks.json "$@" > log 2>&1
    status=$?
    python marks.py
}
grade --submissions handed-in/* alone.py --csv marks.csv --feedback pages
echo "status $status"
cat marks.csv
rm marks.csv .marks.csv.record
grep -l blue pages/wrong.html
ls pages/zipped.html pages/built.html
grade --submissions broken incomplete

printf 'submission,name\nwrong,Zoe Young\nabsent,Max Miller\nzipped,007\n' > class.csv
grade --submissions handed-in/zipped.zip handed-in/wrong --class class.csv --csv marks.csv
cut -d , -f 1-3 marks.csv

python -m venv --without-pip course
submit "$(echo course/lib/python*/site-packages)/course_package.py" "$right"
submit ann/kvs/master.py 'import course_package'
submit bob/kvs/master.py "$right"
grade --submissions ann/kvs bob/kvs --python course/bin/python
echo "status $status"

echo "-- autograder"
echo '# no packages' > requirements.txt
daadkvs autograder lessons --requirements requirements.txt --master 'python3 master.py' > log 2>&1
echo "status $?"
ls autograder.zip
cat > lessons/tests.toml <<'END'
[submissions."ann@example.com"]
build = "cp source program"
master = "sh program"
END
daadkvs autograder lessons --output upload.zip --total-time 40 --memory 400 --processes 64 > log 2>&1
echo "status $?"
mkdir -p gradescope/results stubs
python -m zipfile -e upload.zip gradescope/source
cp -r handed-in/built gradescope/submission
echo '{"users": [{"name": "Ann", "email": "ann@example.com"}]}' > gradescope/submission_metadata.json
for name in apt-get useradd id; do # install nothing, and add no user
    printf '#!/bin/sh\nexit 0\n' > stubs/$name
    chmod +x stubs/$name
done
for name in setup.sh run_autograder; do
    PATH=$HOME/stubs:$PATH AUTOGRADER_ROOT=$HOME/gradescope sh gradescope/source/$name > log 2>&1
    echo "$name: status $?"
done
python -c '
import json
for test in json.load(open("gradescope/results/results.json"))["tests"]:
    if test["name"] == "one":
        print(float(test["score"]), float(test["max_score"]), test["visibility"])'
