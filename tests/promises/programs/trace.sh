# docs/trace.md, and the picture of docs/writing-tests.md
cat > script <<'END'
# A lesson
#
# Its beginning
joinServer 0
joinServer 1
joinClient 5 0
put 5 colour red
get 5 colour
END
python3 "$DAADKVS/master.py" --no-pipeline --gossip-interval 0 --trace one --history history script
sed 's/red/blue/' script > other
python3 "$DAADKVS/master.py" --no-pipeline --gossip-interval 0 --trace two other
report() {
    python3 "$DAADKVS/scripts/report.py" "$@"
    echo "status $?"
}
report one
report one -o page.html --history history --script script --title 'A title of ours'
report one two --output both.html
report --svg picture.svg one
report one --svg - > drawn
grep -q 'put 5 colour red' drawn && echo 'a put is in the picture'
report one --shiviz out.log
head -n 4 out.log | sed 's/[0-9]\.[0-9.]*/N/'
grep -c '^server-0 {.*"server-0": 1[,}]' out.log
for page in report.html page.html both.html picture.svg; do
    head -n 1 $page | cut -c 1-15
done
grep -c '<title>A title of ours' page.html
report nothing 2> errors
cut -c 1-7 errors
