# Functions that pause and resume this host's controller manager, which need not be run in the way that its etcd is.
# $FR_MARK exists during a pause. Its first line says what runs the controller manager, and its second what paused it.
manifests=$(sed -n 's/^staticPodPath:[[:space:]]*//p' /var/lib/kubelet/config.yaml 2>/dev/null | tr -d "\"'") || manifests=
manifests=${manifests:-/etc/kubernetes/manifests}
manifest=${manifests%/}/$FR_NAME.yaml
aside=${manifests%/}.paused-$FR_NAME.yaml
boot_unit=/etc/systemd/system/fleetrecover-resume.service
boot_link=/etc/systemd/system/kubelet.service.wants/fleetrecover-resume.service
is_running() { [ -n "$(host_process kube-controller)" ]; }
is_stopped() { ! is_running; }
supervisor() {
  if [ -s "$FR_MARK" ]; then head -n 1 "$FR_MARK"; return; fi
  if [ -f "$manifest" ] && systemctl is-active --quiet kubelet 2>/dev/null; then echo kubelet; return; fi
  # A unit comes before a container, because it would start its container again.
  case $(systemctl is-active "$FR_NAME.service" 2>/dev/null) in active | activating) echo systemctl; return ;; esac
  for cli in docker podman; do
    if [ "$($cli inspect --type container -f '{{.State.Running}}' "$FR_NAME" 2>/dev/null)" = true ]; then echo $cli; return; fi
  done
}
await() {
  deadline=$(($(date +%s) + FR_SECONDS))
  until "$1"; do
    [ "$(date +%s)" -lt "$deadline" ] || { echo "$FR_NAME did not $2 within $FR_SECONDS s" >&2; return 1; }
    sleep 0.2 2>/dev/null || sleep 1
  done
}
# A container or unit starts again at boot, but a manifest stays aside, and the timer does not survive.
# So the kubelet pulls in a unit that runs the script $1. systemd reads it at boot, and needs no reload now.
resume_at_boot() (
  umask 022
  printf '%s' "$1" >"$FR_MARK.boot"
  printf '%s\n' '[Unit]' "Description=End the pause of $FR_NAME" DefaultDependencies=no After=kubelet.service \
    "ConditionPathExists=$FR_MARK.boot" '[Service]' "ExecStart=/bin/sh $FR_MARK.boot" >"$boot_unit"
  mkdir -p "${boot_link%/*}"
  ln -sf "$boot_unit" "$boot_link"
  for path in "$FR_MARK.boot" "${FR_MARK%/*}" "$boot_unit" "${boot_link%/*}" "${boot_unit%/*}"; do flush "$path"; done
)
# $1 is the command that pauses, and $2 the script that ends the pause after a reboot.
pause() {
  by=$(supervisor)
  if [ -z "$by" ]; then await is_stopped stop; return; fi
  # The mark is on disk first, so that no interruption leaves a pause that nothing shows.
  (umask 022; printf '%s\n' "$by" "$1" >"$FR_MARK.new")
  flush "$FR_MARK.new"
  mv "$FR_MARK.new" "$FR_MARK"
  flush "${FR_MARK%/*}"
  case $by in
    kubelet)
      resume_at_boot "$2"
      [ ! -f "$manifest" ] || mv "$manifest" "$aside"
      ;;
    systemctl | docker | podman) "$by" stop "$FR_NAME" >/dev/null ;;
  esac
  await is_stopped stop
}
resume() {
  [ -s "$FR_MARK" ] || return 0
  by=$(supervisor)
  case $by in
    kubelet)
      # A manifest that was written meanwhile, as by an upgrade, is the newer one.
      if [ -f "$manifest" ]; then rm -f "$aside"; else mv "$aside" "$manifest"; fi
      flush "$manifests"
      ;;
    systemctl | docker | podman) "$by" start "$FR_NAME" >/dev/null ;;
  esac
  await is_running start || return 1
  rm -f "$boot_link" "$boot_unit" "$FR_MARK.boot" "$FR_MARK"
  [ "$by" != kubelet ] || rmdir "${boot_link%/*}" 2>/dev/null || true
}
# The timer of the run with the token $1 is the directory $FR_MARK.timer.$1. Whoever removes or renames it first has won:
# a later run cancels the timer that way, and the timer itself begins to end the pause that way.
ending=$FR_MARK.ending
is_not_ending() { [ ! -d "$ending" ]; }
cancel_timers() {
  rm -rf "$FR_MARK".timer.*
  await is_not_ending start || rm -rf "$ending"
}
end_pause() {
  until is_not_ending || resume; do sleep 1; done
  rm -rf "$ending"
}
after_boot() {
  mkdir -p "$ending"
  rm -rf "$FR_MARK".timer.*
  end_pause
}
# $2 is the run's lock, whose heartbeat counts as contact. $3 is the number of seconds without any that end the pause.
run_timer() {
  timer=$FR_MARK.timer.$1 seen=nothing
  while [ -d "$timer" ]; do
    contact=$(cat "$timer/renewed"; [ "$(cat "$2/token")" != "$1" ] || cat "$2/beat")
    read -r now _ </proc/uptime
    now=${now%%.*}
    if [ "$contact" != "$seen" ]; then seen=$contact since=$now; fi
    if [ $((now - since)) -ge "$3" ] && mv "$timer" "$ending"; then end_pause; fi
    sleep 1
  done
}
describe_pause() {
  [ -s "$FR_MARK" ] || return 0
  echo "paused-by=$(sed -n 2p "$FR_MARK" | cut -c 1-1000)"
  if [ "$(supervisor)" = kubelet ]; then echo "start=mv $aside $manifest"; else echo "start=$(supervisor) start $FR_NAME"; fi
}
