# docs/performance.md, docs/reliability.md: the programs that look for bugs and measure,
# for as short a time as they can. What they count changes with the code; what they say in the end doesn't.
cd "$DAADKVS"
mkdir "$HOME/scripts"
printf 'joinServer 0\njoinClient 5 0\nput 5 k v\nget 5 k\n' > "$HOME/scripts/one.txt"
printf 'joinServer 0\nkillServer 1\n' > "$HOME/scripts/two.txt"
scripts/many.py "$HOME/scripts" -o "$HOME/out" -j 2 --time-limit 30 -- --gossip-interval 0 > "$HOME/many"
echo "many: status $?"
sed "s|.*/||; s/, .*//" "$HOME/many"
cat "$HOME/out/one.out" "$HOME/out/two.err"
scripts/many.py --json "$HOME/scripts/one.txt" | grep -c '"status": 0, "seconds": .*, "timed_out": false'
echo "many: status $?"

printf 'kill 1 0\nfull 2 0\ntick 3 0\nput 0 0\ndeliver 0 0\n' > "$HOME/schedule"
scripts/simulate.py --replay "$HOME/schedule" | tail -n 1
scripts/simulate.py --schedules 100 --jobs 1 --no-shrink | sed 's/ in .* s:/:/'
for topology in chain random mesh; do
    scripts/simulate.py --servers 9 --topology $topology --writes 3 | grep -c -e '^9 servers' -e '^| gossip' -e '^| stabilize'
done
scripts/fuzz.py --lines 1000 --seed 7 | sed 's/, .*:/:/'

offers() {
    for option in $2; do
        "scripts/$1.py" --help | grep -q -e " $option[] ,]" -e " $option$" || echo "$1.py has no $option"
    done
}
offers bench "--json --profile --plot --against"
offers chaos "--seed --minutes --kills --hosts --rounds"
offers fuzz "--coverage --minutes"
offers load "--operations --cycles --seed"
offers simulate "--seed --plot --plot-delay"
offers lessons "--no-pictures"
offers book "--output"

echo 'def test_that_passes(): pass' > tests/test_ours.py
make test ARGS="tests/test_ours.py -n 1 -k passes" > "$HOME/log" 2>&1
echo "make test: status $?"
