#!/bin/sh
# Makes record-3-cases/ with release 0.12.0: `make_merged_records.sh CHECKOUT/daadkvs FOLDER`.
# That release took similar names for one Canvas user, and stored the causes of problems as sentences.
set -e
daadkvs=$1
mkdir "$2"
cd "$2"

course() {
    mkdir -p "$1/tests"
    cd "$1"
    printf 'joinServer 0\njoinClient 5 0\nput 5 a b\nget 5 a\nget 5 a\n' > tests/one.txt
    printf '[defaults]\npoints = 4\ntimeout = 600\n' > tests/tests.toml
}
hand_in() { # FILE FIRST-ANSWER SECOND-ANSWER
    mkdir -p "$(dirname "$1")"
    printf '#!/bin/sh\necho a:%s\necho a:%s\n' "$2" "$3" > "$1"
}
grade() { "$daadkvs" grade tests --quiet --csv marks.csv "$@"; }

( # In each pair, the first student has earned 4 points and the second 2, but they share one row.
    course merged
    hand_in in/Assignment_1_20260011_AnnLee/master b b
    hand_in in/Assignment_1_20260022_BobRay/master b c
    hand_in in/cy/kvs_assignment_2_2026_group01/master b b
    hand_in in/di/kvs_assignment_2_2026_group02/master b c
    hand_in in/hw_3_20260055_master b b
    hand_in in/hw_3_20260066_master b c
    grade --submissions in/*
)
( # Each row but Ann's has another reason for having no mark.
    course causes
    for name in ann outdated; do hand_in in/$name/master b b; done
    printf 'submission,name\nann,Ann\nambiguous,Jo\nunfinished,Zed\n,Twin\n,Twin\n' > class.csv
    grade --submissions in/* --class class.csv
    for version in old new; do hand_in in/ambiguous/$version/master b b; done
    mkdir in/unfinished
    printf '#!/bin/sh\nkill -TERM "$(cat %s)"\nsleep 600\n' "$PWD/pid" > in/unfinished/master
    echo 'joinServer 1' >> tests/one.txt
    sh -c 'echo $$ > pid; exec "$@"' sh "$daadkvs" grade tests --quiet --csv marks.csv --class class.csv \
        --no-namespaces --submissions in/ambiguous in/ann in/unfinished || rm pid
    hand_in in/unfinished/master b b
)
sed -i 's|"folder": "/[^"]*"|"folder": "/course"|' ./*/.marks.csv.record
