#!/bin/sh
# Makes record-4-cases/ with release 0.13.0: `make_split_records.sh CHECKOUT/daadkvs FOLDER`.
# That release could split one student's files into several rows, and give a student a second row.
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
hand_in() { # FILE FIRST-ANSWER SECOND-ANSWER
    mkdir -p "$(dirname "$1")"
    printf '#!/bin/sh\necho a:%s\necho a:%s\n' "$2" "$3" > "$1"
}
grade() { "$daadkvs" grade tests --quiet --csv marks.csv --submissions "$@" || test $? = 2; }

( # Bix has two rows, with a hand mark for the files that are still his newest. Hal's files have a row each, and his
  # README has a hand mark. Team 1 was read as user 1 of `team`. Cy's emailed file was given an account.
    course canvas
    for folder in first all; do
        hand_in $folder/ada_101_9001_master b b
        hand_in $folder/di_104_9002_master b c
    done
    for folder in late all; do
        hand_in $folder/bix_LATE_102_9010_master b c
        hand_in $folder/hal_LATE_108_9030_master b b
        echo 'My store' > $folder/hal_LATE_108_9031_README.md
    done
    hand_in all/team_1_109_9040_master b b
    hand_in mail/hw_1_2601_cy b b
    grade first/*
    grade late/bix*
    grade all/*_10[1249]_*
    grade late/hal*
    sed -i -E 's/^(late.bix[^,]*),[^,]*/\1,3/; s/^([^,]*README[^,]*),[^,]*/\1,0/' marks.csv
    grade mail/*
)
( # Hal has handed in three times. He has two rows in the record, and the second version counts. The teacher has just typed
  # a hand mark for him.
    course moodle
    printf 'Identifier,Full name,Grade\nParticipant 501,Ada,\nParticipant 508,Hal,\n' > class.csv
    hand_in one/Hal_508_assignsubmission_file/master c c
    hand_in two/Hal_508_assignsubmission_file/master b c
    hand_in all/Hal_508_assignsubmission_file/master b b
    hand_in all/Ada_501_assignsubmission_file/master b b
    for download in one two; do grade $download --class class.csv; done
    grade all --class class.csv
    sed -i 's/^Hal,[^,]*/Hal,3/' marks.csv
)
sed -i 's|"folder": "/[^"]*"|"folder": "/course"|' ./*/.marks.csv.record
