# Prints the schedule in $home as `key=value` lines, and what the scheduler's entry $unit runs.
near=$home
while [ ! -d "$near" ]; do near=$(dirname "$near"); done
[ -x "$near" ] || { echo "the login user may not read $near" >&2; exit 1; }
date +clock=%s
if [ -f "$home/snapshot.sh" ]; then
  echo installed=1
  # A script of 0.1.0 has its variables on two lines.
  sed -n 's/^cli=/variables=&/p; s/^dir=/variables=&/p' "$home/snapshot.sh" || exit 1
fi
if [ -e "/etc/systemd/system/$unit.timer" ]; then
  systemctl is-active "$unit.timer" >/dev/null 2>&1 && echo means=systemd
  sed -n 's/^ExecStart=/service=/p' "/etc/systemd/system/$unit.service"
fi
if [ -e "/etc/cron.d/$unit" ]; then
  echo means=cron
  sed -n 's/^[* ]*root /cron=/p' "/etc/cron.d/$unit"
fi
is_loop_running && echo means=loop
if [ -e "$home/ahead" ]; then
  scheduled | awk '$4 { print "held=" $2 }'
  sed 's/^/mark=/' "$home/ahead" || exit 1
  echo
fi
cat "$home/state" 2>/dev/null || true
