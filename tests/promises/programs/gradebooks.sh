# docs/grading.md: Canvas and Moodle, tar archives, teams, and check = "guarantees".
make -C "$DAADKVS" > log 2>&1 || cat log
PATH=$DAADKVS:$PATH

mkdir lessons
printf '#: points = 2\njoinServer 0\njoinClient 5 0\nput 5 colour red\nget 5 colour\nget 5 shape\n' > lessons/one.txt
right='print("colour:red\nshape:ERR_KEY")'
half='print("colour:blue\nshape:ERR_KEY")'
submit() {
    mkdir -p "$(dirname "$1")"
    printf '%s\n' "$2" > "$1"
}
grade() {
    echo "-- grade $*"
    daadkvs grade lessons "$@" > log 2>&1
    echo "status $?"
}
upload() { # one class, from scratch
    rm -f worksheet.csv
    grade "$@" --csv class-marks.csv
    rm class-marks.csv .class-marks.csv.record
}

cat > canvas.csv <<'END'
Student,ID,SIS User ID,SIS Login ID,Section,Quiz (70),Store (71),Current Score
    Points Possible,,,,,5.00,20.00,(read only)
"Doe, Jo",104,007,jdoe,A,4.00,,80.00
"Lee, Ann",105,008,alee,A,,,
"Young, Eve",106,009,eve,A,,EX,
"Miller, Max",107,010,max,A,,12.00,
END
submit canvas/doejo_104_900_master-1.py "$right"
submit canvas/leeann_LATE_105_901_master.py "$half"
submit canvas/youngeve_106_902_master.py "$right"
(cd canvas && python -m zipfile -c ../submissions.zip ./*)
upload --submissions submissions.zip --class canvas.csv --gradebook upload.csv --column Store
cat upload.csv
# The upgrade step of 0.12.0: the export and the upload are two files.
grade --submissions submissions.zip --class canvas.csv --gradebook canvas.csv --column Store --csv class-marks.csv
grade --submissions submissions.zip --class upload.csv --csv class-marks.csv
submit elsewhere/jdoe/master.py "$half"
submit "elsewhere/Lee, Ann/master.py" "$right"
upload --submissions elsewhere/* --class canvas.csv --gradebook by-name.csv --column 71
cat by-name.csv

cat > moodle.csv <<'END'
Identifier,Full name,Email address,Status,Grade,Maximum Grade,Last modified (grade),Feedback comments
Participant 11,Jo Doe,jo@example.com,Submitted for grading,,100.00,-,"Good, thanks"
Participant 12,Ann Lee,ann@example.com,No submission,,100.00,-,
Participant 13,Max Miller,max@example.com,Submitted for grading,,100.00,-,
END
submit "moodle/Jo Doe_11_assignsubmission_file/master.py" "$right"
submit "moodle/Max Miller_13_assignsubmission_file/master.py" "$half"
upload --submissions moodle --class moodle.csv --gradebook worksheet.csv
cat worksheet.csv

# Names that differ from the class list in punctuation, or are a platform's id.
cat > teams.csv <<'END'
Identifier,Full name,Group,Grade,Maximum Grade,Last modified (grade)
Participant 11,Jo Doe,Team 1,,100.00,-
Participant 12,Ann Lee,Team 1,,100.00,-
Participant 13,Max Miller,Team 2,,100.00,-
Participant 14,Eve Young,A* Team,,100.00,-
END
submit teams/team-1/master.py "$right"
submit teams/Team2/master.py "$half"
submit "teams/A_ Team_7_assignsubmission_file/master.py" "$right"
upload --submissions teams/team-1 teams/Team2 teams/A* --class teams.csv --gradebook worksheet.csv
cat worksheet.csv
submit ids/104/master.py "$half"
submit ids/105/master.py "$right"
upload --submissions ids/* --class canvas.csv --gradebook by-id.csv --column 71
cat by-id.csv
submit numbers/11/master.py "$half"
submit numbers/13/master.py "$right"
upload --submissions numbers/* --class moodle.csv --gradebook worksheet.csv
cat worksheet.csv

submit kvs/master.py "$right"
tar -czf team-1.tar.gz kvs
printf 'submission;name\nTEAM-1;Jo Doe\nteam-1.tar.gz;Max Miller\n;Eve Young\n' > class.csv
grade --submissions team-1.tar.gz --class class.csv --csv marks.csv
cut -d , -f 1-3 marks.csv

submit prompting/master.py 'print("> colour:red\n> shape:ERR_KEY")'
submit wrong/master.py "$half"
cat > marks.py <<'END'
import json

for one in json.load(open("marks.json"))["submissions"]:
    (test,) = one["tests"]
    print(one["name"], float(one["score"]), test["lines"], "pattern:", test["suggested_pattern"] is not None)
    for wrong in test["differences"]:
        print(" ", wrong["line"], wrong["expected"], len(wrong["unmatched"]) > 0)
END
grade --submissions kvs prompting --json marks.json
python marks.py
printf '[defaults]\ncheck = "guarantees"\ndurable = true\nclient_cache = false\n' > lessons/tests.toml
rm marks.json
grade --submissions kvs wrong --json marks.json
python marks.py
