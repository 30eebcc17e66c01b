# Even `test -e` waits for ever on a mount whose server is off, so these functions stay out of such mounts.
# `find_remote_mounts DIR...` notes the mounts that are no local filesystem, except those that hold one of etcd's DIRs.
find_remote_mounts() {
  remote_mounts=$(USED="$(printf '\n%s/' "$@")" awk '
    { gsub(/\\040/, " ", $5) }
    !/ - (ext[234]|xfs|btrfs|zfs|f2fs|bcachefs|overlay|tmpfs) / && !index(ENVIRON["USED"], "\n" $5 "/") { print $5 }
  ' /proc/self/mountinfo)
}
# `resolve PATH` sets $resolved as `readlink -f` would. At a remote mount it keeps the rest of the path as it is, and fails.
resolve() {
  resolved='' unresolved=$1/ links=0
  while [ -n "$unresolved" ]; do
    step=${unresolved%%/*} unresolved=${unresolved#*/}
    case $step in '' | .) continue ;; ..) resolved=${resolved%/*}; continue ;; esac
    case "
$remote_mounts
" in *"
$resolved/$step
"*) resolved=$resolved/$step/$unresolved; resolved=${resolved%/}; return 1 ;; esac
    if [ "$links" -lt 40 ] && [ -L "$resolved/$step" ]; then
      unresolved=$(readlink "$resolved/$step")/$unresolved links=$((links + 1))
      case $unresolved in /*) resolved='' ;; esac
    else
      resolved=$resolved/$step
    fi
  done
}
