# Descriptor 4 is the real standard error: the shell's own notes ("Terminated") are not a command's output.
# _ours is the shell's own process group, _group that of the command, where it has one.
# A `wait` that ends with more than 128 was interrupted, or the child was killed: it is waited for again, until it is gone
# or cannot even be killed (a hanging disk).
# _rings and _end are in whole seconds since boot; with _end=0 the next alarm is for the running command.
# The timer is killed with KILL, the process before its group: between the two it cannot start another `sleep`.
# PIPE is caught, so that a shell whose reader has gone stops its timer. Its children keep the default action.
# `_uses INDEX REQUIRED OPTIONAL...` tests each program once, and fails in place of a command that lacks a required one.
# _prelude goes before each command. It has the substitutes, and hides the programs that fail from `command -v`.
{
exec 4>&2 2>/dev/null
set +e +f +u +v +x +C
LC_ALL=C; export LC_ALL
PATH=${PATH:-/usr/bin:/bin}:/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin; export PATH
_works setsid || setsid() { exec "$@"; }
_tested=' ' _lacking=' ' _prelude=
_uses() {
  _index=$1 _required=$2 _refused=
  shift 2
  for _name in $_required "$@"; do
    case $_tested in *" $_name "*) continue ;; esac
    _tested="$_tested$_name "
    _works "$_name" || _replace "$_name"
  done
  for _name in $_required; do
    case $_lacking in *" $_name "*) _refused="$_refused $_name" ;; esac
  done
  [ -n "$_refused" ] || return 0
  echo "$_no_program_text$_refused" >&4
  _code=$_no_program
  _mark "$_index" "$_code"
  return 1
}
_replace() {
  _text=$(_substitute "$1")
  if [ -z "$_text" ]; then
    _lacking="$_lacking$1 "
    _text="command() { case '$_lacking' in *\" \${2:-} \"*) return 1 ;; esac; (unset -f command; command \"\$@\"); }"
  fi
  _prelude="$_prelude$_text
"
}
_rung=0 _rings=0 _clock= _ours=
_kin() { read -r _stat <"$1/stat" && set -- ${_stat##*") "} && _parent=$2 _its=$3; }
if _kin /proc/$$; then _ours=$_its; fi
_signal() {
  if [ -n "$_group" ]; then kill "$1" "-$_group" || kill "$1" "$_group"; return; fi
  _all=
  for _path in /proc/[0-9]*; do
    _kin "$_path" && [ "$_its" = "$_ours" ] || continue
    case "$_all " in
      *" $_parent "*) ;;
      *) [ "$_path $_parent" = "/proc/$_child $$" ] || [ "$_path/fd/8" -ef /proc/$$/stat ] || continue ;;
    esac
    _all="$_all ${_path#/proc/}"
  done
  kill "$1" $_all
}
_stop() {
  _rings=0
  [ -n "$_clock" ] || return 0
  kill -KILL "$_clock"; kill -KILL "-$_clock"; wait "$_clock"
  _clock=
}
_wind() {
  _stop
  setsid sh -c "$_alarm" alarm "$$" "$1" </dev/null >/dev/null 3<&- 4>&- &
  _clock=$! _rings=$((_now + $1)) _end=0
}
_look() { read -r _now _ </proc/uptime; _now=${_now%%.*}; }
trap '_rung=$((_rung + 1))' ALRM
trap : PIPE
trap _stop EXIT
_mark() { printf '%s %s %s
' "$_nonce" "$1" "$2" && printf '%s %s %s
' "$_nonce" "$1" "$2" >&4 || exit 1; }
_run() {
  printf '%s
' "$_prelude$3" | setsid sh 2>&4 4>&- &
  _child=$! _group=$!
  _await "$1" "$2"
}
# After `systemctl stop docker` its socket still listens, and any request would start the daemon with its containers.
_would_start_docker() {
  case ${DOCKER_HOST:-} in '' | unix:///run/docker.sock | unix:///var/run/docker.sock) ;; *) return 1 ;; esac
  if read -r _name <"/proc/$(cat /run/docker.pid)/comm" && [ "$_name" = dockerd ]; then return 1; fi
  case $(systemctl is-active docker.socket docker.service) in
    active?inactive | active?failed) ;;
    # Without D-Bus, only root can query systemd. A daemon that stops removes its pid file, and podman's socket is a link.
    '') [ -S /run/docker.sock ] && [ ! -L /run/docker.sock ] && [ ! -e /run/docker.pid ] || return 1 ;;
    *) return 1 ;;
  esac
  ! pgrep -x dockerd
}
_spare_stopped_docker() {
  case $1 in *docker*) ;; *) return ;; esac
  [ -d /run/systemd/system ] && _would_start_docker </dev/null >/dev/null 2>&1 || return 0
  docker() { echo 'docker.service is stopped' >&2; return 1; }
  export DOCKER_HOST=unix:///run/docker-is-stopped.sock # for a client that is called by its path
}
_ask() {
  if [ -z "$_ours" ]; then _run "$@"; return; fi
  (exec 2>&4 4>&- 8</proc/$$/stat; _spare_stopped_docker "$3"; _text=$_prelude$3; set --; eval "$_text") &
  _child=$! _group=
  _await "$1" "$2"
}
_await() {
  _late=0
  _look
  _end=$((_now + $2 + 1))
  _soon=$(($2 * 3 / 4)); [ "$_soon" -le "$_shared" ] || _soon="$_shared"
  if [ "$_rings" -le $((_now + _soon)) ] || [ "$_rings" -gt "$_end" ]; then _wind "$2"; fi
  while :; do
    _seen=$_rung
    wait "$_child"
    _code=$?
    [ "$_code" -gt 128 ] || break
    if [ "$_seen" = "$_rung" ]; then kill -0 "$_child" || break; continue; fi
    _look
    if [ "$_now" -lt "$_end" ]; then _wind $((_end - _now)); continue; fi
    _end=0 _late=$((_late + 1))
    case $_late in
      1) _signal -TERM ;;
      "$((_grace + 1))") _signal -KILL ;;
      "$((_grace + 2))") break ;;
    esac
  done
  if [ "$_late" != 0 ]; then _signal -KILL; _stop; _code=$_timed_out; fi
  _mark "$1" "$_code"
}
_then() { if [ "$_code" = 0 ]; then "$@"; else _mark "$2" "$_not_run"; fi; }
}
