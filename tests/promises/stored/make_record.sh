#!/bin/sh
# Makes record-N/, as test_record_of_marks describes it, for a new version N: `make_record.sh CHECKOUT/daadkvs FOLDER`.
set -e
daadkvs=$1
mkdir -p "$2/tests"
cd "$2"

printf 'joinServer 0\njoinClient 5 0\nput 5 a b\nget 5 a\n' > tests/outputs.txt
echo "#: check = 'guarantees'" | cat - tests/outputs.txt > tests/guarantees.txt
printf 'Student,ID,SIS Login ID,Store (7),Section\nPoints Possible,,,10.00\n' > export.csv
printf '%s,\n' Ann,101,ann Bob,102,bob Cy,103,cy Di,104,di Eve,105,eve >> export.csv
hand_in() { # FOLDER COMMAND
    mkdir -p "$1"
    printf '#!/bin/sh\n%s\n' "$2" > "$1/master"
}
grade() { "$daadkvs" grade tests --quiet --class export.csv --csv marks.csv --gradebook upload.csv --submissions "$@"; }

for name in ann cy eve; do hand_in $name 'echo a:b'; done
hand_in bob 'grep get | sed s/.*/a:ERR_KEY/'
hand_in di 'exit 1'
grade ann bob cy di eve
sed -i 's/^Bob,[^,]*/Bob,1.5/' marks.csv
sed -i 's/ann,$/ann,7.00/' export.csv
hand_in cy 'exit 1'
grade cy
rm -r ann bob cy di upload.csv .daadkvs-outputs
sed -i 's/,Section$//' export.csv # as in the earlier versions
sed -i 's|"folder": "/[^"]*"|"folder": "/course"|' .marks.csv.record
