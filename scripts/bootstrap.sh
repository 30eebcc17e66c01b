#!/bin/sh
# Makes the virtual environment that the Makefile works in, with the pinned packages. If the machine has no Python 3.15,
# one is fetched from conda-forge. Nothing outside of the project's folder is changed, apart from caches and by apt.
set -eu
cd "$(dirname "$0")/.."
venv=${VENV:-.venv}
fetched=$PWD/.venv-python

has_venv() { "$1" -c 'import venv, ensurepip' 2>/dev/null; }
fits() { has_venv "$1" && "$1" -c 'import sys; sys.exit(sys.version_info < (3, 15))'; }

# Prints the real path: a version manager's link can lie in a home that the tests' other accounts may not enter.
find_python() {
  for python in ${PYTHON:-} python3 python3.15 "$fetched/bin/python3"; do
    if fits "$python"; then "$python" -c 'import os, sys; print(os.path.realpath(sys.executable))'; return 0; fi
  done
  return 1
}

install_system_python() {
  if [ "$(id -u)" -ne 0 ] || ! command -v apt-get >/dev/null 2>&1; then
    echo "no Python with venv is here; install Python 3.15, or run: apt-get install python3 python3-venv" >&2
    exit 3
  fi
  apt-get update -qq
  DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends python3 python3-venv ca-certificates >/dev/null
}

fetch_python() {
  python3 -m venv --clear "$venv"
  "$venv/bin/python" -m pip install -q --disable-pip-version-check --constraint requirements-test.txt py-rattler
  "$venv/bin/python" - "$fetched" <<'END'
import asyncio, sys, rattler
async def fetch():
    records = await rattler.solve(["conda-forge"], ["python 3.15.* *_cp315"], virtual_packages=rattler.VirtualPackage.detect())
    await rattler.install(records, sys.argv[1], show_progress=False)
asyncio.run(fetch())
END
}

if ! fits "$venv/bin/python"; then
  find_python >/dev/null || has_venv python3 || install_system_python
  find_python >/dev/null || fetch_python
  python=$(find_python)
  "$python" -m venv --clear "$venv"
fi
"$venv/bin/python" -m pip install -q --no-compile --disable-pip-version-check -r requirements-test.txt
"$venv/bin/python" -m pip install -q --no-compile --disable-pip-version-check --no-deps -e .
touch "$venv/.ready"
