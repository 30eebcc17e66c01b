# Sets $engine to the kubelet's container runtime. Neither has to run, so a fence cannot change the answer.
# The installed programs prove little, since Docker brings containerd and ctr along.
# shellcheck disable=SC2086  # a list with patterns
settings=$(grep -hsv "^ *#" $FR_SETTINGS || true)
case $(echo "$settings" | sed -n "s/.*container-*[Rr]untime-*[Ee]ndpoint[=: ]*\([^ ]*\).*/\1/p" | tail -n 1) in
*crio.sock*) engine=$FR_CRIO ;;
*docker*) engine=$FR_DOCKER ;;
*containerd*) engine=containerd ;;
*)
  # Without an endpoint, a kubelet before 1.24 uses Docker. Only those have --network-plugin.
  case $settings in
  *--container-runtime=remote*) engine=containerd ;;
  *--container-runtime=docker* | *--network-plugin=*) engine=$FR_DOCKER ;;
  *)
    case $(kubelet --version 2>/dev/null) in
    *" v1.1"[0-9].* | *" v1.2"[0-3].*) engine=$FR_DOCKER ;;
    *) engine=containerd ;;
    esac
    ;;
  esac
  if { ! command -v ctr && command -v crio; } >/dev/null; then engine=$FR_CRIO; fi
  ;;
esac
