# docs/reference.md: Options. docs/semantics.md: Answers and errors. docs/history.md: File format.
master=$DAADKVS/master.py
run() {
    echo "-- master.py $*"
    python3 "$master" "$@"
    echo "status $?"
}

cat > script <<'END'
joinServer 0
joinServer 1
joinClient 5 0

put 5 colour red
put 5 colour   dark  blue
stabilize
get 5 colour
printStore 1
shapeConnection 0 1 2ms 1ms 10%
killServer 0
joinServer 0
END
run --data-dir data script
ls data
echo 'joinServer 1
printStore 1' | run --data-dir=data --fsync always
echo 'joinServer 0
joinClient 5 0
get 5 colour' | run --data-dir=data --fsync=interval --timeout 5 -
run --gossip-interval 0.5 --fsync never --delay 1ms --jitter 1ms --loss 1% --seed 7 --no-pipeline --quiet script
run --history history --trace trace script
ls trace
run --show script

cat > wrong <<'END'
joinServer 0
killServer 3
stablize
joinServer 0
joinServer x
joinClient 5 0
put 5 colour
get 5 colour
createConnection 5 5
status
END
run wrong 2>&1 | sed '/line [23]:/!s/\(line [0-9]*\):.*/\1/' # the texts that the pages quote, and the places of all others
run < wrong 2>&1 | sed '/line [23]:/!s/\(line [0-9]*\):.*/\1/'
run --no-such-option 2> errors
run missing
run --timeout soon 2> errors

cp wrong data/clock
echo 'joinServer 1
printStore 1' | run --data-dir=data 2> warnings
cut -c 1-9 warnings
ls data | sed 's/damaged-.*/damaged-…/'

mkfifo to from
python3 "$master" < to > from &
exec 3> to 4< from
printf 'joinServer 0\njoinClient 5 0\nget 5 k\n' >&3
read -r answer <&4
kill -TERM $!
wait $!
echo "$answer, and after SIGTERM status $?"
