#!/bin/sh
# Makes the virtual environment that the Makefile works in, with the pinned packages. If the machine has no Python 3.15,
# one is fetched from conda-forge. Nothing outside of the project's folder is changed, apart from caches and by apt.
set -eu
cd "$(dirname "$0")/.."
venv=${VENV:-.venv}

if ! command -v python3 >/dev/null && [ "$(id -u)" -eq 0 ] && command -v apt-get >/dev/null; then
  apt-get update -qq
  DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends python3 python3-venv ca-certificates >/dev/null
fi

if ! "$venv/bin/python" -c 'import sys; sys.exit(sys.version_info < (3, 15))' 2>/dev/null; then
  python=$(scripts/python.sh "$PWD/.venv-python")
  "$python" -m venv --clear "$venv"
fi
"$venv/bin/python" -c 'import pip' 2>/dev/null || "$venv/bin/python" -m ensurepip >/dev/null
"$venv/bin/python" -m pip install -q --no-compile --disable-pip-version-check -r requirements-test.txt
"$venv/bin/python" -m pip install -q --no-compile --disable-pip-version-check --no-deps -e .
touch "$venv/.ready"
