# docs/reference.md: each subcommand and its long options.
make -C "$DAADKVS" > log 2>&1 || cat log
PATH=$DAADKVS:$PATH

offers() {
    name=$1
    shift
    daadkvs "$name" --help > help
    echo "$name --help: status $?"
    for option in help "$@"; do
        grep -Eq -e "--$option([^a-z-]|\$)" help || echo "$name lacks --$option"
    done
}
workload="operations servers clients topology reads keys distribution value-size stabilize-every partition-every
    kill-every move-every delay loss seed"
offers run data-dir gossip-interval fsync timeout delay jitter loss seed json record show no-pipeline trace quiet \
    history hosts engine tls-ca tls-cert tls-key insecure-engine place host-timeout version
offers play port no-browser gossip-interval
offers lesson output $workload
offers generate $workload
offers report output title history script open shiviz svg
offers check json
offers outcomes limit deaths schedules json report
offers many output jobs time-limit json
offers grade master submissions class python init only runs timeout per-line memory processes output user \
    no-namespaces jobs json csv junit tap summary feedback quiet fail-under
offers autograder output master total-time requirements memory processes
offers cleanup orphans

try() {
    daadkvs "$@" > printed 2> errors
    echo "$*: status $?"
}
wrote() {
    for file; do test -s "$file" || echo "$file is missing"; done
}
printf 'joinServer 0\njoinClient 5 0\nput 5 k v\nget 5 k\n' > one.txt
try --help
try --version
try missing
try run --data-dir data --gossip-interval 0 --fsync always --timeout 9 --delay 1ms --jitter 1ms --loss 1% --seed 1 \
    --no-pipeline --quiet --history history --trace trace one.txt
cat printed
try run --json --record one.txt
try --show tour
try check --json history
try report trace --output page.html --title Mine --history history --script one.txt --shiviz shiviz --svg diagram.svg
wrote page.html shiviz diagram.svg
try outcomes one.txt --limit 5 --deaths 0 --schedules 1 --json --report outcomes.html
wrote outcomes.html
try many --output answers --jobs 1 --time-limit 50 --json one.txt 2-sessions -- --gossip-interval 0
cat answers/one.out answers/one.err
workload="--operations 12 --servers 3 --clients 2 --topology ring --reads 0.5 --keys 2 --distribution zipf
    --value-size 4-8 --stabilize-every 6 --partition-every 6 --kill-every 6 --move-every 6 --delay 1ms --loss 1% --seed 1"
try generate $workload
grep -Ec '^(put|get) ' printed
try lesson --output random $workload
wrote random/report.html random/history
try lesson one.txt
cat lesson/printed
try cleanup --orphans

echo "-- a script with the name of a subcommand"
cp one.txt check
daadkvs run check

echo "-- any letter case, any editor"
printf '\357\273\277JOINSERVER 0\r\njoinclient 5 0\r\nPut 5 Key Value\r\nGET 5 Key\r\n' | daadkvs
python -c 'open("wide.txt", "w", encoding="utf-16").write(open("one.txt").read())'
daadkvs wide.txt
