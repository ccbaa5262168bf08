# docs/testing.md, and docs/grading.md: the ready-made assignment. The suite may grow, and random scripts may differ.
make -C "$DAADKVS" > log 2>&1 || cat log
PATH=$DAADKVS:$PATH

try() {
    daadkvs "$@" > "$HOME/printed" 2> "$HOME/errors"
    echo "$*: status $?"
}
mkdir correct forgetful empty suite
cat > correct/master.py <<'END'
"""Replicates only in stabilize, keeps the data of killed servers, and has no client cache."""
import sys

running, links, stores, servers_of, seen = set(), set(), {}, {}, {}
for time, line in enumerate(sys.stdin, 1):
    name, *words = line.split(maxsplit=3) or ["#"]
    ids = [int(word) for word in words[: 1 if name in ("put", "get") else 2] if word.isdigit()]
    if name == "joinServer":
        links |= {frozenset((ids[0], other)) for other in running}
        running.add(ids[0])
        stores.setdefault(ids[0], {})
    elif name == "killServer":
        running.remove(ids[0])
        links = {link for link in links if ids[0] not in link}
    elif name in ("joinClient", "createConnection", "breakConnection"):
        client, server = sorted(ids, key=lambda one: one in stores)
        ends = links if client in stores else servers_of.setdefault(client, set())
        (ends.discard if name == "breakConnection" else ends.add)(frozenset(ids) if client in stores else server)
    elif name == "stabilize":
        for link in [link for link in links if link <= running] * len(running):
            both = sorted(item for server in link for item in stores[server].items())
            stores.update({server: dict(both) for server in link})
    elif name == "printStore":
        for key, (_, value) in sorted(stores[ids[0]].items()):
            print(f"{key}:{value}", flush=True)
    elif name in ("put", "get"):
        key, usable = words[1], [stores[server] for server in sorted(servers_of[ids[0]] & running)]
        if name == "put":
            seen[ids[0], key] = usable[0][key] = (time, words[2].strip())
            continue
        found = max(store.get(key, (0, "ERR_KEY")) for store in usable)
        if found < seen.get((ids[0], key), found):
            found = (0, "ERR_DEP")
        else:
            seen[ids[0], key] = found
        print(f"{key}:{found[1]}", flush=True)
END
sed 's/if found < .*/if False:/' correct/master.py > forgetful/master.py

echo "-- assignment"
try assignment homework
ls homework/handout.md homework/tests/tests.toml
try assignment homework
try assignment strict --durable --no-client-cache
for folder in homework strict; do
    python -c '
import sys, tomllib
settings = tomllib.load(open(sys.argv[1], "rb"))["defaults"]
print(*(settings[name] for name in ("check", "durable", "client_cache")))' $folder/tests/tests.toml
done
names="01-put-and-get 02-print-store 03-shared-server 04-stabilize 05-repeated-stabilize 06-repeated-values
    07-late-join 08-multi-hop 09-partition 10-stabilize-each-partition 11-heal 12-concurrent-writes 13-read-your-writes
    14-monotonic-reads 15-err-dep-not-err-key 16-err-dep-ends 17-write-after-write 18-write-after-read 19-fail-over
    20-kill-a-bridge"
for name in $names; do
    test -f homework/tests/$name.txt || echo "$name is missing"
done
ls strict/tests/21-durable-put.txt strict/tests/22-durable-replica.txt
try grade homework/tests --submissions correct --csv marks.csv
cut -d , -f 1-2 marks.csv
try grade strict/tests --submissions correct --fail-under 100
try grade homework/tests --submissions forgetful --only 13-read-your-writes --fail-under 1
try autograder homework/tests --container-memory 1536
ls autograder.zip

echo "-- test"
cp homework/tests/13-read-your-writes.txt suite
printf '[defaults]\ncheck = "guarantees"\n' > suite/tests.toml
cd correct
try test --scripts 3 --seed 1
try test --tests ../suite --scripts 1 --time 30 --jobs 1 --timeout 20 --durable --no-client-cache --python python3
try test --tests ../suite --scripts 1 --build 'cp master.py built.py' --master 'python3 built.py' --per-line 0.001
try test --strict ../suite/13-read-your-writes.txt
try test --master "sh -c 'python3 master.py | tr : ='" --pattern '^(?P<key>\w+)=(?P<value>.*)$' ../suite/*.txt
test -e failures && echo "there are failures"
cd ../forgetful
try test --tests ../suite --scripts 1 --seed 1 --shrink-time 1
ls failures/read-your-writes.txt failures/read-your-writes.html
try test failures/read-your-writes.txt
grep -q 'Read Your Writes' ../printed && echo "the guarantee is named"
try test --tests ../suite --scripts 1 --seed 1 --shrink-time 1 --output elsewhere
ls elsewhere/read-your-writes.txt
cp ../correct/master.py .
try test failures/read-your-writes.txt
try test --build 'exit 1'
cd ../empty
try test
