# docs/outcomes.md
cat > script <<'END'
joinServer 0
joinServer 1
joinClient 5 0
joinClient 6 1
put 5 colour red
get 6 colour
END
outcomes=$DAADKVS/scripts/outcomes.py
python3 "$outcomes" script
echo "status $?"
python3 "$outcomes" - --schedules 1 --limit 1 < script > shown
echo "status $?"
python3 "$outcomes" script --deaths 1 --report page.html > shown
head -n 1 shown
head -c 15 page.html
echo
{ head -n 5 script; echo stabilize; tail -n 1 script; } > certain
python3 "$outcomes" certain
echo "status $?"
python3 "$outcomes" missing 2> errors
echo "status $?"
python3 "$outcomes" script --script 2 > forced
tail -n 2 forced
python3 "$DAADKVS/master.py" < forced
python3 "$outcomes" --json script > json

cat > use.py <<'END'
import json

from checking.outcomes.analysis import outcomes

found = json.load(open("json"))
print(found["same"], found["complete"], found["exact"], found["at_least"], found["errors"])
print(type(found["summary"]).__name__, found["lines"][-1]["depends"], found["lines"][-1]["complete"])
print(sorted(str(answer["values"]) for answer in found["lines"][-1]["answers"]))
for output in found["outputs"]:
    print(output["stdout"].encode(), output["deaths"], "schedule" in output, "printed" in output)

with open("script", "rb") as file:
    script = file.read()
result = outcomes(script)
print(result.is_always_the_same, result.is_complete, result.is_exact, result.at_least, result.errors)
print(sorted(result.stdouts), sorted(outcome.stdout for outcome in result.outcomes), result.lines[-1].depends)
print(result.allows(b"colour:red\n"), result.allows(b"colour:blue\n"))
print(len(outcomes(script, limit=1000, deaths=1).outcomes))
limited = outcomes(script, limit=1)
print(limited.is_complete, [limited.allows(b"colour:%s\n" % value) for value in (b"red", b"ERR_KEY", b"blue")])
END
PYTHONPATH=$DAADKVS python use.py
