# In place of `timeout [-k SECONDS] SECONDS COMMAND`, for whole seconds.
timeout() (
  [ "$1" != -k ] || shift 2
  left=$1; shift
  "$@" &
  while kill -0 $! 2>/dev/null; do
    [ "$left" -gt 0 ] || { kill -KILL $!; wait $! 2>/dev/null; exit 124; }
    left=$((left - 1)); sleep 1
  done
  wait $!
)
