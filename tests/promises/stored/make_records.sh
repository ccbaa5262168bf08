#!/bin/sh
# Makes record-1-places/ with release 0.9.0: `make_records.sh CHECKOUT/daadkvs FOLDER`.
# That release put a copy of the record of marks beside every output, or above a folder that is handed out.
set -e
daadkvs=$1
mkdir "$2"
cd "$2"

course() {
    mkdir -p "$1/tests"
    cd "$1"
    printf 'joinServer 0\njoinClient 5 0\nput 5 a b\nget 5 a\nget 5 a\n' > tests/one.txt
    printf '[defaults]\npoints = 4\n' > tests/tests.toml
}
hand_in() { # FOLDER FIRST-ANSWER SECOND-ANSWER
    mkdir -p "$1"
    printf '#!/bin/sh\necho a:%s\necho a:%s\n' "$2" "$3" > "$1/master"
}
grade() { "$daadkvs" grade tests --quiet "$@"; }
type_mark() { sed -i "s/^$2,[^,]*/$2,$3/" "$1"; }

( # The CSV lies among the pages. Ann's hand mark is dropped by her new work, and Cy's hasn't been read yet.
    course among-pages
    for name in ann bob cy team; do hand_in in/$name b b; done
    printf 'submission,name\nann,Ann\nbob,Bob\ncy,Cy\nteam,Jo\nteam,Max\n,Eve\n' > class.csv
    set -- --submissions in/* --class class.csv --csv out/marks.csv --feedback out --tap marks.tap
    grade "$@"
    for mark in 'Ann 1' 'Bob 1.5' 'Jo 2.5' 'Eve 3'; do type_mark out/marks.csv $mark; done
    grade "$@"
    echo '# new' >> in/ann/master
    grade "$@"
    type_mark out/marks.csv Cy 0.5
)
( # There is no CSV. Bob's grade was changed in Canvas after the upload.
    course without-csv
    hand_in in/ann b b
    hand_in in/bob b c
    printf 'Student,ID,SIS Login ID,Store (7)\nPoints Possible,,,4.00\nAnn,1,ann,\nBob,2,bob,\n' > export.csv
    grade --submissions in/* --class export.csv --gradebook upload.csv --tap in/ann/marks.tap
    sed 's/bob,2.00/bob,3.00/' upload.csv > export.csv
)
( # Two records were joined, so Ann's submission has two ids. Her hand mark refers to the second.
    course joined
    hand_in in/ann b b
    hand_in in/bob b c
    grade --submissions in/* --tap marks.tap
    grade --submissions in/ann --csv marks.csv
    type_mark marks.csv ann 1
    grade --submissions in/ann --csv marks.csv --tap marks.tap
)
( # The CSV lies among the tests.
    course in-tests
    hand_in in/ann b b
    hand_in in/bob b c
    grade --submissions in/* --csv tests/marks.csv
    type_mark tests/marks.csv bob 3
)
