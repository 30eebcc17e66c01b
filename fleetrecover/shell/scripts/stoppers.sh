# Prints what may have stopped etcd in the last $FR_SECONDS seconds. No command line is printed: it may hold a secret.
stops='(stop|restart|kill|rm) [^;|&#]*etcd'
read -r up _ </proc/uptime
if command -v dmesg >/dev/null; then
  dmesg 2>/dev/null | awk -F '[][]' -v since=$((${up%%.*} - FR_SECONDS)) '
    $2 + 0 > since && /Killed process [0-9]+ \(etcd\)/ { killed = 1 } END { if (killed) print "memory" }'
fi
if command -v journalctl >/dev/null; then
  journalctl --quiet --no-pager --output cat --since "$FR_SECONDS seconds ago" _SYSTEMD_UNIT=kubelet.service 2>/dev/null |
    grep -i 'liveness' | grep -q 'etcd' && echo liveness
fi
for file in /etc/crontab /etc/cron.d/* /var/spool/cron/* /var/spool/cron/crontabs/*; do
  if [ -f "$file" ] && grep -qsE "^[^#]*$stops" "$file"; then echo "cron $file"; fi
done
# A loop in a shell, given as an argument or as a script. Workload pods, whose UID has dashes, are left out.
find_remote_mounts
for process in $(grep -lsxE '(a|ba|da)?sh|.*[.]sh|watch' /proc/[0-9]*/comm | tr -dc '0-9\n'); do
  if grep -qsE 'pod[0-9a-f]{8}[-_][0-9a-f]{4}[-_]' "/proc/$process/cgroup"; then continue; fi
  words=$(tr '\0' '\n' 2>/dev/null <"/proc/$process/cmdline")
  script=$(printf '%s\n' "$words" | sed -n 2p)
  case $script in /*) ;; *) script=/proc/$process/cwd/$script ;; esac
  case $script in /proc/*) path=$(readlink "/proc/$process/cwd")/${script#/proc/*/cwd/} ;; *) path=$script ;; esac
  if resolve "$path" && [ -f "$script" ] && head -c 65536 "$script" | grep -qE "^[^#]*$stops"; then
    echo "script $(readlink -f "$script") (PID $process)"
  elif printf '%s\n' "$words" | grep -qE "$stops"; then
    echo "process $process"
  fi
done
