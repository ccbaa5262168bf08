#!/bin/sh
# Gradescope runs this once, when it builds the image. It finds or installs Python, installs the packages that
# submissions may use, and adds a user for them who can't read the tests or the results.
set -eu
root=${AUTOGRADER_ROOT:-/autograder}
export DEBIAN_FRONTEND=noninteractive

find_python() { # prints the first Python that is 3.14 or later
    for python in python3.15 python3 python3.14; do
        if "$python" -I -c 'import sys; sys.exit(sys.version_info < (3, 14))' 2>/dev/null; then
            command -v "$python"
            return
        fi
    done
}

# apt-get takes an unknown name with a dot for a regular expression: python3.14 would install postgresql-plpython3-14.
install_python() { # installs the newest that apt knows, if there is one
    for version in 15 14; do
        [ -n "$(find_python)" ] || apt-get install -y "^python3[.]$version\$" || true
    done
}

if [ -z "$(find_python)" ]; then
    apt-get update
    install_python
fi
if [ -z "$(find_python)" ]; then # older releases of Ubuntu, such as 22.04, have neither
    apt-get install -y software-properties-common
    apt-get install -y gpg-agent || true # the import of the PPA's key needs it, but it is only recommended
    add-apt-repository -y ppa:deadsnakes/ppa
    install_python
fi
python=$(find_python)
if [ -z "$python" ]; then
    echo "error: Python 3.14 or later is not available" >&2
    exit 1
fi
echo "$python" > "$root/source/interpreter"
if [ -f "$root/source/requirements.txt" ]; then
    if ! "$python" -I -c 'import ensurepip' 2>/dev/null; then # Debian and Ubuntu package it separately
        apt-get update
        apt-get install -y "$("$python" -I -c 'import sys; print("^python%d[.]%d-venv$" % sys.version_info[:2])')"
    fi
    "$python" -I -m venv "$root/python"
    "$root/python/bin/pip" install --disable-pip-version-check -r "$root/source/requirements.txt"
fi
chmod 700 "$root/source"
id student >/dev/null 2>&1 || useradd --no-create-home student || echo "warning: submissions will run as root" >&2
