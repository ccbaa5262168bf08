#!/bin/sh
# Installs requirements.txt into .venv, which it creates or replaces if necessary. `make` runs this in the checkout.
# The variable `python` selects the interpreter for a new .venv; the default is the newest suitable one.
set -eu
unset PYTHONHOME PYTHONPATH # -I does not apply to the subprocesses of venv and pip

fail() {
    echo "error: $*" >&2
    exit 2
}

NOT_RUNNABLE="it cannot be run"

describe() { # prints "MINOR-VERSION PATH" for a suitable Python, and otherwise what is wrong with it
    "$1" -I -c '
import os, sys

def answer(text):
    os.write(3, text)  # not stdout, where a package may print at start-up
    sys.exit()

if sys.version_info < (3, 14):
    answer(("it is %d.%d" % sys.version_info[:2]).encode())
for module in ("venv", "ensurepip", "ssl"):
    try:
        __import__(module)
    except ImportError:
        answer(b"it has no module " + module.encode())
answer(b"%d %s" % (sys.version_info[1], os.fsencode(sys.executable)))
' 3>&1 >/dev/null 2>&1 || echo "$NOT_RUNNABLE"
}

# Inside the checkout, pyenv's commands follow .python-version. The user may lack that version, or have a newer one.
describe_from_outside() (
    program=$(command -v "$1") || program=$1
    case $program in /*) ;; *) program=$PWD/$program ;; esac
    cd .. 2>/dev/null || cd /
    selected=$(describe "$program")
    case $selected in [0-9]*) printf '%s\n' "$selected" && exit ;; esac
    export PYENV_VERSION="${program##*/python}" # installed in pyenv, but not selected
    installed=$(describe "$program")
    case $installed in [0-9]*) printf '%s\n' "$installed" ;; *) echo "$selected" ;; esac
)

reason_to_replace() { # prints nothing if pip can install into .venv without changing anything outside it
    if [ -L .venv ]; then
        echo "it is a symlink"
        return
    fi
    .venv/bin/python -I -c '
import os, sys

if sys.version_info < (3, 14):
    os.write(3, ("its Python is %d.%d" % sys.version_info[:2]).encode())
elif not os.path.samefile(sys.prefix, ".venv"):
    os.write(3, b"it is not a virtual environment")
' 3>&1 >/dev/null 2>&1 || echo "its Python cannot be run" # not stdout, where a user's package may print at start-up
}

consider() { # sets `chosen` and `newest` if this description is of a newer Python, and `reason` if it is a complaint
    case $1 in
    [0-9]*) if [ "${1%% *}" -gt "$newest" ]; then newest=${1%% *} chosen=${1#* }; fi ;;
    *) if [ "$reason" = "$NOT_RUNNABLE" ]; then reason=$1; fi ;;
    esac
}

choose_python() { # sets `chosen`; of equal versions, it prefers the one that asdf or mise selects in the checkout
    chosen= newest=0 reasons=
    if [ -n "${python-}" ]; then set -- "$python"; else set -- python3 python3.15 python3.14; fi
    for name; do
        [ -n "${python-}" ] || command -v "$name" >/dev/null || continue
        reason=$NOT_RUNNABLE
        consider "$(describe "$name")"
        if [ -n "${python-}" ] && [ -n "$chosen" ]; then break; fi # the user means what this name runs here
        consider "$(describe_from_outside "$name")"
        reasons="$reasons${reasons:+; }$name: $reason"
    done
    [ -n "$chosen" ] ||
        fail "Daadkvs needs Python 3.14 or later, with its modules venv, ensurepip and ssl (${reasons:-no python3})"
}

create_venv() {
    "$chosen" -I -m venv .venv >/dev/null 2>&1 && return
    # Older builds from uv fail if they are started through a symlink. The real path comes second, because Homebrew's
    # changes with each upgrade. Any other cause is reported now.
    "$chosen" -I -c '
import os, sys

real = os.path.realpath(sys.executable)
os.execv(real, [real, "-I", "-m", "venv", "--clear", ".venv"])
' >&2
}

install_packages() {
    .venv/bin/python -I -c 'import pip' 2>/dev/null || .venv/bin/python -I -m ensurepip --default-pip >/dev/null ||
        fail ".venv has no pip, and ensurepip could not add it (on Debian and Ubuntu, install python3-venv);" \
            "to use another Python, remove .venv and run \`make PYTHON=path\`"
    PIP_USER=0 .venv/bin/python -I -m pip install --quiet --disable-pip-version-check --require-hashes \
        -r requirements.txt >&2 ||
        fail "pip could not install requirements.txt into .venv. If a package failed to build, this Python may be too" \
            "new for the pinned versions: remove .venv if it exists, and run \`make PYTHON=path\` with an older one;" \
            "or run \`pip install -e '.[test]'\` in a virtual environment, and use \`python3 master.py\` and" \
            "\`pytest\` there instead of make"
    .venv/bin/python -I scripts/dev/installed.py requirements.txt | grep -q requirements.txt ||
        fail "pip did not install the packages into .venv; check its configuration and the PIP_* variables"
    cp requirements.txt .venv/ready
}

# Zip downloads and Git for Windows lose the executable bits.
grep -ls '^#!' master.py scripts/*.py scripts/*.sh | while IFS= read -r program; do
    [ -x "$program" ] || chmod +x "$program"
done

[ ! -e .venv ] || [ -d .venv ] || [ -L .venv ] || fail ".venv is a file, not a folder; rename or remove it"

trap 'exit 2' HUP INT TERM # so that the EXIT trap runs
problem=$(reason_to_replace)
if [ -z "$problem" ]; then
    echo "installing requirements.txt into the existing .venv …" >&2
    install_packages
    exit
fi

# An environment can't be built elsewhere and moved in, so the old one is set aside until the new one is complete.
old=.venv.old-$$
if [ -e .venv ] || [ -L .venv ]; then
    action="replacing .venv, because $problem"
    if mv .venv "$old" 2>/dev/null; then
        trap 'rm -rf .venv && mv "$old" .venv' EXIT
    elif [ -L .venv ] || [ -n "$(ls -A .venv)" ]; then # an empty mount point can stay
        fail ".venv must be replaced, because $problem, but it cannot be moved; empty or remove it"
    fi
else
    action="setting up .venv"
    trap 'rm -rf .venv' EXIT
fi
choose_python
echo "$action …" >&2
create_venv
install_packages
trap - EXIT
rm -rf "$old"
