# Prints the last $FR_LINES entries of $unit's own processes, without systemd's remarks, each after its time.
# Before 3.5, etcd sends its level and package as fields. They are put back where its other logs have them.
# journald gives no unit to a message whose sender has already exited, as such an etcd has after its fatal error.
main=$(systemctl show -p ExecMainPID -- "$unit" 2>/dev/null | sed -n 's/^ExecMainPID=//p')
{ journalctl --no-pager --quiet --output=export --lines="$FR_LINES" "_SYSTEMD_UNIT=$unit" \
  + SYSLOG_IDENTIFIER=etcd "_PID=${main:-0}" || echo __FAILED; } |
  tr '\000' '\001' | awk '
  function finish() {
    if (text != "") print "@" time " " level package text
    text = level = package = ""
  }
  /^__REALTIME_TIMESTAMP=/ { finish(); time = substr($0, 22); sub(/......$/, ".&", time) }
  /^PRIORITY=[0-4]$/ { level = substr("CCCEW", substr($0, 10) + 1, 1) " | " }
  /^PACKAGE=./ { package = substr($0, 9) ": " }
  /^MESSAGE=/ { text = substr($0, 9) }
  # A message of several lines follows its length, which ends in zero bytes.
  /^MESSAGE$/ { follows = 1 }
  follows && sub(/^.*\001/, "") { text = $0; follows = 0 }
  /^__FAILED$/ { failed = 1 }
  END { finish(); exit failed }' || exit 1
file=$(systemctl cat "$unit" 2>/dev/null | sed -n 's,^Standard[A-Za-z]*=[a-z]*:/,/,p' | tail -n 1)
if [ -f "$file" ]; then
  echo "$FR_NEXT_LOG"
  tail -n "$FR_LINES" "$file"
fi
