# docs/history.md: the cause of a failed command, and `check -`.
cat > script <<'END'
joinServer 0
joinServer 1
joinClient 5 0
put 5 colour red
killServer 1
killServer 1
joinServer 0
joinServer 5
joinClient 0 0
breakConnection 0 9
breakConnection 5 0
get 5 colour
createConnection 0 0
END
python3 "$DAADKVS/master.py" --gossip-interval 0 --history history script 2> errors
echo "status $?"
python3 -c '
import json
for line in map(json.loads, open("history")):
    if line.get("type") == "fail":
        print(line["f"], line["value"], line["cause"], line.get("node"), bool(line["error"]))'

check() {
    python3 "$DAADKVS/scripts/check.py" - > verdict
    echo "$1: status $?, $(head -n 1 verdict | cut -d : -f 1)"
}
check "as recorded" < history
python3 -c '
import json
for line in map(json.loads, open("history")):
    print(json.dumps({**line, "error": "reworded"} if "error" in line else line))' | check "other messages"
sed 's/"already_running"/"not_running"/' history | check "a false cause"
