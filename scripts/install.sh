#!/bin/sh
# Installs fleetrecover for this account, with the tested versions of its libraries, and links its two commands into
# ~/.local/bin. The checkout is not needed afterwards. Run it again to upgrade.
set -eu
cd "$(dirname "$0")/.."
home=$HOME/.local/lib/fleetrecover
bin=$HOME/.local/bin
venv=$home/venv
unset PYTHONPATH PYTHONHOME # pip would take the packages there for installed

mkdir -p "$home" "$bin"
# An existing environment is kept, so that an upgrade that cannot download leaves a working command.
if ! "$venv/bin/python" -c 'import pip, sys; sys.exit(sys.version_info < (3, 15))' 2>/dev/null; then
  python=$(scripts/python.sh "$home/python")
  "$python" -m venv --clear "$venv"
fi
echo "Installing fleetrecover into $home"
"$venv/bin/python" -m pip install -q --disable-pip-version-check --constraint requirements-test.txt '.[s3]'
if [ -e "$bin/fleetrecover" ] && [ "$(readlink "$bin/fleetrecover")" != "$venv/bin/fleetrecover" ]; then
  earlier=$(mktemp "$home/earlier.XXXXXX")
  mv "$bin/fleetrecover" "$earlier"
  echo "$bin/fleetrecover belonged to another installation, and is now $earlier"
fi
ln -sfn "$venv/bin/fleetrecover" "$bin/fleetrecover"

# Prints a fab that is not ours, and that our link would overwrite, or hide by coming first in PATH.
find_other_fab() {
  for fab in "$bin/fab" "$(command -v fab)"; do
    if { [ -e "$fab" ] || [ -L "$fab" ]; } && [ "$(readlink "$fab")" != "$venv/bin/fab" ]; then echo "$fab"; return 0; fi
  done
  return 1
}

if other=$(find_other_fab); then
  echo "$other belongs to another installation, and stays as it is. fleetrecover's fab is $venv/bin/fab"
else
  ln -sfn "$venv/bin/fab" "$bin/fab"
fi

version=$("$bin/fleetrecover" --version)
echo "Installed $version as $bin/fleetrecover"
if [ "$(command -v fleetrecover)" != "$bin/fleetrecover" ]; then
  # shellcheck disable=SC2016 # the operator's shell expands them
  echo 'To run it by its name, each new shell needs: export PATH="$HOME/.local/bin:$PATH"'
fi
