#!/bin/sh
# Prints the path of a Python 3.15 or later. If the machine has none, one is fetched from conda-forge into DIRECTORY.
# That needs no root, only an older Python.
#
#   scripts/python.sh DIRECTORY
set -eu
fetched=$1
pins=$(dirname "$0")/../requirements-test.txt

# A Python that was compiled without some headers lacks these modules, and Debian's lacks ensurepip without python3-venv.
fits() { "$1" -c 'import bz2, ensurepip, lzma, sqlite3, ssl, sys; sys.exit(sys.version_info < (3, 15))' 2>/dev/null; }

# Prints the real path: a version manager's link can lie in a home that the tests' other accounts may not enter.
find_python() {
  for python in "${PYTHON:-python3}" python3 python3.15 "$fetched/bin/python3"; do
    if fits "$python"; then "$python" -c 'import os, sys; print(os.path.realpath(sys.executable))'; return 0; fi
  done
  return 1
}

# On RHEL 8, python3 is 3.6, which py-rattler does not support, and newer ones are installed beside it.
find_older_python() {
  for python in python3 python3.14 python3.13 python3.12 python3.11 python3.10 python3.9; do
    if "$python" -c 'import sys, venv; sys.exit(sys.version_info < (3, 9))' 2>/dev/null; then echo "$python"; return 0; fi
  done
  echo "Python 3.15 cannot be fetched: that needs Python 3.9 or later, and none was found." >&2
  echo "Run 'make archive' on another machine, and unpack that file here. See docs/install.md." >&2
  exit 3
}

# Debian and Ubuntu have pip in a package of its own. Any account can download it, with package lists of its own.
download_pip() (
  mkdir -p "$scratch/apt/lists/partial"
  cd "$scratch/apt"
  set -- -qq -o "Dir::State::Lists=$PWD/lists" -o "Dir::Cache=$PWD"
  apt-get "$@" update || echo "Some package lists could not be read. Trying the others." >&2
  apt-get "$@" download python3-pip-whl
  dpkg-deb --extract python3-pip-whl_*.deb .
  mv usr/share/python-wheels/pip-*.whl "$scratch/pip.whl"
)

fetch_python() {
  older=$(find_older_python)
  echo "Fetching Python 3.15 from conda-forge into $fetched"
  scratch=$(mktemp -d "$fetched.XXXXXX") # not in /tmp, which a bastion may mount with noexec
  trap 'rm -rf "$scratch"' EXIT
  trap 'exit 130' HUP INT TERM
  if "$older" -c 'import ensurepip' 2>/dev/null; then
    "$older" -m venv "$scratch/venv"
    set -- -m pip
  else
    "$older" -m venv --without-pip "$scratch/venv"
    download_pip
    set -- "$scratch/pip.whl/pip"
  fi
  # The tested version, or the last one that supports this Python.
  rattler=$(sed -n 's/^py-rattler==/py-rattler<=/p' "$pins")
  "$scratch/venv/bin/python" "$@" install -q --disable-pip-version-check --only-binary :all: "$rattler"
  "$scratch/venv/bin/python" - "$fetched" <<'END'
import asyncio, sys, rattler
async def fetch():
    records = await rattler.solve(["conda-forge"], ["python 3.15.* *_cp315"], virtual_packages=rattler.VirtualPackage.detect())
    await rattler.install(records, sys.argv[1], show_progress=False)
try:
    asyncio.run(fetch())
except Exception as error:  # rattler's exceptions have no common base class
    sys.exit(f"Python 3.15 could not be fetched: {error}\nFor a machine without internet access, see docs/install.md.")
END
}

if ! find_python; then
  fetch_python >&2
  find_python || { echo "The Python in $fetched does not run. Delete that directory, and try again." >&2; exit 3; }
fi
