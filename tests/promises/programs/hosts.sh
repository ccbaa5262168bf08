# docs/cluster.md: --hosts, --place and --host-timeout; docs/python.md: hosts().
# A stand-in for ssh runs each host's command on this machine, with the loopback address.
mkdir stubs
cat > stubs/ssh <<'END'
#!/bin/sh
for command; do
    case $command in
        -G) exit 0 ;;
        down) exit 255 ;;
    esac
done
SSH_CONNECTION='127.0.0.1 1 127.0.0.1 22' exec sh -c "$command"
END
chmod +x stubs/ssh
PATH=$HOME/stubs:$PATH

master() {
    python3 "$DAADKVS/master.py" "$@" 2> errors
    echo "$*: status $?"
}
printf 'joinServer 0\njoinServer 1\njoinClient 5 0\nput 5 k v\nstabilize\nprintStore 1\n' > script
master --hosts alpha,beta --host-timeout 30 --data-dir data script
ls data/hosts
printf '# ours\nbeta\nalpha\n' > machines
printf 'joinServer 1\nprintStore 1\n' | master --hosts machines --host-timeout 30 --data-dir data
echo 'joinServer 1' | master --data-dir data
master --hosts down script
master --hosts 'node[1' script

printf '0-1: node02\n5: node01\n' > places
PYTHONPATH=$DAADKVS python - <<'END'
from daadkvs import Run

with Run("--hosts=node[01-02]", "--place=places", "--host-timeout=30") as run:
    run.script(open("script").read())
    print(sorted(run.hosts().items()), run.get(5, "k").value)
END
