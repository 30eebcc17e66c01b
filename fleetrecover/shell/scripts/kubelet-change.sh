# Functions that tell whether a running kubelet would start as it did before. One that has changed may never come back.
kubelet_property() { systemctl show --property "$1" kubelet | cut -d= -f2-; }
kubelet_words() { tr '\0' '\n' <"$kubelet/cmdline"; }
kubelet_flag() { kubelet_words | sed -n -e "s/^--$1=//p" -e "/^--$1\$/{n;p;}" | tail -n 1; }
# The unit's program may be a script that starts the real one.
required_kubelet_files() {
  kubelet_property FragmentPath
  kubelet_property ExecStart | sed -n 's/^{ path=\(\/[^ ]*\) .*/\1/p'
  kubelet_property EnvironmentFiles | sed -n 's/ (ignore_errors=no)$//p'
  printf '%s\n' "$config"
}
# systemd lists only the drop-ins that it has loaded. A directory's time shows that one was removed.
optional_kubelet_files() {
  kubelet_property DropInPaths | tr ' ' '\n'
  kubelet_property EnvironmentFiles | sed -n 's/ (ignore_errors=yes)$//p'
  # shellcheck disable=SC2086  # lists with patterns
  printf '%s\n' $FR_SETTINGS
  for directory in $FR_DROP_IN_DIRS $config_dir; do printf '%s\n' "$directory"/*.conf "$directory"; done
}
kubeconfig_values() { sed -n "s/^ *$1: *//p" "$(kubelet_flag kubeconfig)" 2>/dev/null | tr -d "\"'"; }
# These files change with each rotation of the certificate. Without them, a kubelet starts only if it can bootstrap again.
kubelet_credentials() {
  [ ! -e "$(kubelet_flag bootstrap-kubeconfig)" ] || return 0
  { kubelet_flag kubeconfig; kubeconfig_values client-certificate; kubeconfig_values client-key; } | sed -n '/^\//p'
}
# A package and `cp -p` keep a file's old modification time, so this reads the time of the inode, and that of a link too.
is_newer_than_kubelet() {
  [ -e "$1" ] && { [ "$(stat -c %Z "$1")" -gt "$started" ] || [ "$(stat -L -c %Z "$1")" -gt "$started" ]; }
}
allows_swap() {
  case $(kubelet_words | grep -e '^--fail-swap-on' | tail -n 1) in
  *=[fF0]*) return 0 ;;
  ?*) return 1 ;;
  esac
  cat "$config" ${config_dir:+"$config_dir"/*.conf} 2>/dev/null |
    sed -n 's/^[^#]*failSwapOn"*: *\([A-Za-z]*\).*/\1/p' | tail -n 1 | grep -qix false
}
list_kubelet_changes() {
  kubelet=/proc/$(kubelet_pid)
  # A kubelet that does not run has nothing to lose.
  [ -d "$kubelet" ] || return 0
  running=$(readlink "$kubelet/exe") || { echo "unreadable $kubelet/exe"; return 0; }
  program=$(kubelet_words | head -n 1)
  case $program in /*) ;; *) program=${running%' (deleted)'} ;; esac
  [ "$(readlink -f "$program")" = "$running" ] || echo "program $program"

  config=$(kubelet_flag config) config_dir=$(kubelet_flag config-dir)
  case $config in '' | /*) ;; *) config=$kubelet/cwd/$config ;; esac
  # Both parts of the start time are rounded down. Without the extra second, files written just before it would be newer.
  started=$(($(sed -n 's/^btime //p' /proc/stat) + $(start_ticks "$kubelet") / 100 + 1))
  required_kubelet_files | while read -r file; do [ -z "$file" ] || [ -e "$file" ] || echo "missing $file"; done
  kubelet_credentials | while read -r file; do [ -s "$file" ] || echo "missing $file"; done
  { required_kubelet_files; optional_kubelet_files; } | while read -r file; do
    if is_newer_than_kubelet "$file"; then echo "newer $file"; fi
  done

  if grep -qs '^/' /proc/swaps && ! allows_swap; then echo swap; fi
}
