#!/bin/sh
# `make` copies this launcher to ./master, which runs master.py, and to ./daadkvs, which adds the subcommands.
# Both use the checkout's .venv and work from any directory.
self=$0
if [ -L "$self" ]; then self=$(readlink -f -- "$self"); fi
case $self in
*/*) here=${self%/*} ;;
*) here=. ;;
esac
case /$here/ in
*/../*) here=$(CDPATH= cd -P -- "$here" && pwd) ;; # Python warns about ".." in its own path
esac
if [ -d /dev/stdin ]; then # Python would fail with a ten-line message
    echo "error: standard input: Is a directory" >&2
    exit 2
fi
case ${self##*/} in
daadkvs) program=$here/scripts/subcommands.py ;;
*) program=$here/master.py ;;
esac
python=$here/.venv/bin/python
if [ ! -x "$python" ]; then
    echo "error: $here/.venv or its Python is missing; run \`make\` to recreate it" >&2
    exit 2
fi
if [ "$here/requirements.txt" -nt "$here/.venv/ready" ] && ! cmp -s "$here/requirements.txt" "$here/.venv/ready"; then
    echo "error: $here/requirements.txt has changed; run \`make\` to update .venv" >&2
    exit 2
fi
export DAADKVS_COMMAND="$0" # shown by --help
export MALLOC_ARENA_MAX="${MALLOC_ARENA_MAX:-1}" # the GIL serializes threads, so one arena is enough
# -E keeps PYTHONPATH and the like from changing what is run. SIGINT is blocked until the program can handle it, since a
# Ctrl-C while Python itself starts would show a traceback. (If env cannot block it, `make` drops that option.)
exec env --block-signal=INT "$python" -E ${PYTHONNOUSERSITE:+-s} "$program" "$@"
