#!/bin/sh
# Clean up after this checkout's runs. See cleanup.py, which needs no installed packages.
self=$0
if [ -L "$self" ]; then self=$(readlink -f -- "$self"); fi
case $self in
*/*) here=${self%/*} ;;
*) here=. ;;
esac
for python in python3 python3.15 python3.14 "$here/../.venv/bin/python"; do
    if "$python" -I -c 'import sys; sys.exit(sys.version_info < (3, 14))' 2>/dev/null; then
        exec "$python" -I "$here/cleanup.py" "$@"
    fi
done
echo "error: this needs Python 3.14 or later, but none was found" >&2
exit 2
