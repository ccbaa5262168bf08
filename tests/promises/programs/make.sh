# README.md, docs/reference.md: the targets of make that are cheap, and the ways to start ./master.
printf 'joinServer 0\njoinClient 5 0\nput 5 k v\nget 5 k\n' > one.txt
printf 'joinServer 1\njoinClient 6 1\nget 6 k\n' > two.txt

cd "$DAADKVS"
make
make run | grep '^[^#]'
make run SCRIPT="$HOME/one.txt" 2>&1 | sed "s|$HOME/||"
make run SCRIPT=- < "$HOME/one.txt"
make lesson LESSON="$HOME/lesson" SCRIPT="$HOME/one.txt" | sed "s|$HOME/||g"
ls "$HOME/lesson"
cat "$HOME/lesson/printed"
make lesson ARGS="--operations 20 --kill-every 10" | sed 's/[0-9]* operations/N operations/'

cd "$HOME"
"$DAADKVS/master" < one.txt
python3 "$DAADKVS/master.py" one.txt
"$DAADKVS/master" --gossip-interval 0 one.txt two.txt
"$DAADKVS/master" --gossip-interval 0 one.txt - < two.txt
"$DAADKVS/master" --show one.txt
"$DAADKVS/master" --version | tr -s 0-9 N
"$DAADKVS/master" --help | head -n 1 | cut -c 1-7

"$DAADKVS/scripts/cleanup.sh"
"$DAADKVS/scripts/cleanup.sh" --orphans
echo "status $?"
