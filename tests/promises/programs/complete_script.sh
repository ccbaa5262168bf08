# docs/reference.md: Gossip in scripts, Output files.
printf '%s\n' 'joinServer 0' 'joinServer 1' 'joinClient 5 0' 'joinClient 6 1' 'put 5 colour red' > script
python3 -c 'print("get 6 colour\n" * 8000, end="")' >> script # long enough for gossip, one get at a time
python3 "$DAADKVS/master.py" --no-pipeline < script | uniq -c

python3 "$DAADKVS/master.py" --history script script 2> errors
echo "an output that is the input: status $?, $(wc -l < script) lines"
