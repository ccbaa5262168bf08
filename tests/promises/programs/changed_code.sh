# docs/change-the-store.md; docs/reference.md: Gossip in scripts.
mkdir copy
(cd "$DAADKVS" && cp -r ./*.py base control node "$HOME/copy")
cat >> copy/model.py <<'END'

def get(self, key, get=Model.get):
    print("reading", key.decode())
    if key == b"bug":
        raise KeyError("a slip")
    return get(self, key)

Model.get = get
END
printf '%s\n' 'joinServer 0' 'joinServer 1' 'joinClient 5 0' 'joinClient 6 1' 'put 5 colour red' > script
(cat script; echo 'get 5 colour') | DAADKVS_DEBUG=1 python3 copy/master.py --no-pipeline 2> errors
echo "a print: status $?, on stderr: $(cat errors)"
(cat script; echo 'get 5 bug') | python3 copy/master.py --no-pipeline 2> errors
echo "an exception: status $?, tracebacks: $(grep -c '^\[server 0\] Traceback' errors)"

python3 -c 'print("get 6 colour\n" * 30000, end="")' >> script # more than a pipe holds
cat script | python3 "$DAADKVS/master.py" | uniq -c
