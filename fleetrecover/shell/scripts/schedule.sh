# Takes a snapshot of this node's etcd and keeps the newest ones.
# What it never does: remove a snapshot unless a new one has just been written and checked and the cluster has quorum;
# remove a snapshot that it did not write itself; remove the one that it has just written, whatever the clock did; remove
# one that is marked as ahead of the cluster (snapshot-marks.sh).
umask 077
state=$home/state; lock=$home/lock
LC_ALL=C; export LC_ALL
export PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin:/opt/bin
sha() { if command -v openssl >/dev/null 2>&1; then openssl dgst -sha256 -r; else sha256sum; fi | cut -d' ' -f1; }
born() { sed -e 's/.*) //' "/proc/$1/stat" 2>/dev/null | cut -d' ' -f20; }
value() { sed -n "s/^$1=//p" "$state" 2>/dev/null | head -n 1; }

ask() { ctl --command-timeout=10s get health --keys-only -w fields >"$home/told" 2>"$home/said"; }
told() { sed -n "s/^\"$1\" : \([0-9]*\)\$/\1/p" "$home/told"; }

note() { # outcome, message: what `fleetrecover snapshot status` shows
  good=$(value good); name=$(value name); count=$(value failures); failures=$((${count:-0} + 1))
  if [ "$1" = saved ]; then good=$now; name=$file; failures=0; fi
  printf 'last=%s\noutcome=%s\nmessage=%s\ngood=%s\nname=%s\nfailures=%s\nrevision=%s\nmost=%s\ncluster=%s\n' "$now" \
    "$1" "$2" "$good" "$name" "$failures" "$revision" "$most" "$cluster" > "$state.new" \
    && printf 'member=%s\nterm=%s\n' "$member" "$term" >> "$state.new" \
    && flush "$state.new" && mv "$state.new" "$state"
}
fail() { note failed "$1"; echo "fleetrecover snapshot: $1; nothing was removed" >&2; exit 1; }

whole() { # the last 32 bytes are the SHA-256 of all before
  size=$(stat -c %s "$1") || return 1
  [ "$((size % 512))" -eq 32 ] || return 1
  [ "$(head -c $((size - 32)) "$1" | sha)" = "$(tail -c 32 "$1" | od -An -v -tx1 | tr -d ' \n')" ]
}

interval() { # seconds between two tries. A failure may pass, as during a boot, but a try can cost a whole snapshot.
  count=$(value failures); retry=$((30 * ${count:-0}))
  [ "$retry" -le 300 ] || retry=300
  if [ "$retry" -gt 0 ] && [ "$retry" -lt "$every" ]; then echo "$retry"; else echo "$every"; fi
}

has_lost_data() { # since the last attempt, which saw the revision $most and the cluster ID $cluster
  [ "$revision" -ge "${most:-0}" ] || return 0
  # A restore raises the revision, but changes the ID. If it has reached this host, it has marked the last snapshot.
  [ -n "$cluster" ] && [ "$(told ClusterID)" != "$cluster" ] && ! grep -qs " $(value name)\$" "$home/ahead"
}

data_identity() { stat -L -c "$identity_format" "${onhost%/*}/member/snap" 2>/dev/null; }

# A wiped cluster gets its old IDs again, and new writes can pass its old revision. A replaced member has another ID, and a
# recovery updates the file `data`. test_a_wipe_is_seen_although_new_writes_have_passed_the_old_revision
was_wiped() { # since the last attempt, which saw the member ID $member and the Raft term $term
  [ -n "$member" ] && [ "$(told MemberID)" = "$member" ] || return 1
  [ "$(told RaftTerm)" -ge "$term" ] || return 0
  # Not every stat knows birth times. Inodes are second best, because they are used again.
  { cat "$home/data" 2>/dev/null; data_identity; } | awk '
    { inode[NR] = $1; birth[NR] = $2 + 0 }
    END { exit !(NR == 2 && (birth[1] && birth[2] ? birth[1] != birth[2] : inode[1] "" != inode[2] "")) }
  '
}

mark_all() { mark 0 "$any_revision" -1 || fail "cannot write to $home"; }

take_lock() {
  mkdir "$lock" 2>/dev/null && return 0
  other=$(cat "$lock/pid" 2>/dev/null)
  if [ -n "$other" ] && [ "$(born "${other%%-*}")" = "${other##*-}" ]; then return 1; fi
  rm -rf "$lock"; mkdir "$lock" || exit 1
}

once() { # `due`, `now`, or `first`: the snapshot of an installation, which waits for its turn and removes nothing
  now=$(date +%s)
  last=$(value last)
  if [ "$1" = due ] && [ -n "$last" ] && [ $((now - last)) -lt "$(interval)" ] && [ "$last" -le "$now" ]; then exit 0; fi
  until take_lock; do [ "$1" = first ] || exit 0; sleep 1; done
  echo "$$-$(born $$)" > "$lock/pid"
  trap 'rm -rf "$lock"; rm -f "$onhost" "$onhost.part" "$dir/.$prefix.part"' EXIT
  [ -f "$home/snapshot.sh" ] || exit 0 # it was unscheduled a moment ago
  most=$(value most); cluster=$(value cluster); member=$(value member); term=$(value term)
  file=$prefix$(date -u +%Y-%m-%dT%H:%M:%SZ)
  tries=0
  while [ -e "$dir/$file" ]; do # an older one has that name: a clock that went back has come to that second again
    tries=$((tries + 1)); [ "$tries" -le 5 ] || fail "there is a snapshot called $file already: the clock is not advancing"
    sleep 1; file=$prefix$(date -u +%Y-%m-%dT%H:%M:%SZ)
  done
  ask || grep -q 'permission denied' "$home/said" || fail "no quorum: $(tail -c 200 "$home/said" | tr '\n' ' ')"
  revision=$(told Revision) # none where etcd asks who we are
  if [ -n "$revision" ]; then
    if has_lost_data; then mark_all; fi
    most=$revision; cluster=$(told ClusterID)
    if ! is_retention_paused; then # an open run may have replaced the directory, and updates `data` only at its end
      if was_wiped; then mark_all; fi
      member=$(told MemberID); term=$(told RaftTerm)
      data_identity > "$home/data"
    fi
  fi
  size=$(stat -c %s "${onhost%/*}/member/snap/db" 2>/dev/null || echo 0)
  for d in "$dir" "${onhost%/*}"; do
    free=$(free_kib "$d")
    [ "${free:-0}" -gt $((size / 512 + 4096)) ] || fail "only $free KiB free in $d"
  done
  ctl snapshot save "$inside" >/dev/null 2>"$home/said" || fail "etcdctl: $(tail -c 200 "$home/said" | tr '\n' ' ')"
  ask; after=$(told Revision)
  whole "$onhost" || fail "what etcdctl wrote has a wrong checksum"
  mv "$onhost" "$dir/.$prefix.part" && chmod 600 "$dir/.$prefix.part" || fail "cannot write to $dir"
  flush "$dir/.$prefix.part"
  whole "$dir/.$prefix.part" || fail "it did not read back as it was written"
  if [ -s "$home/members.json" ]; then # the image is read now: it may have been upgraded since the schedule was installed
    image=$(etcd_image 2>/dev/null) || image=
    { printf '{"image":"%s",' "$image"; tail -c +2 "$home/members.json"; } > "$dir/.$file$sidecar" \
      || { rm -f "$dir/.$file$sidecar"; fail "cannot write to $dir"; }
  fi
  echo "${revision:-0} ${after:-0} $file" >> "$home/taken" || fail "cannot write to $home"
  flush "$home/taken"
  mv "$dir/.$prefix.part" "$dir/$file" || fail "cannot write to $dir"
  [ ! -e "$dir/.$file$sidecar" ] || flush "$dir/.$file$sidecar"
  flush "$dir"
  note saved "$(stat -c %s "$dir/$file") bytes"
  [ "$1" = first ] || is_retention_paused || prune
}

# A recovery marks snapshots at its end, and the quorum is back before that. A run that has stopped nothing and moved no data
# has lost none. `find_run_pausing_retention` tells `snapshot status` the same.
is_retention_paused() {
  data=$(readlink -f "${onhost%/*}")
  latest= # ids sort by time. An earlier run stays unfinished on a host that it has left out.
  for run in "$data.fleetrecover"/r* "$data/.fleetrecover"/r*; do
    if [ -e "$run/run.json" ]; then latest=$run; fi
  done
  if [ -z "$latest" ] || [ -e "$latest/finished" ] || [ -e "$latest/undone" ]; then return 1; fi
  for part in "$latest/stopped" "$latest/original" "$latest/no-data" "$latest"/discarded-*; do
    [ ! -e "$part" ] || return 0
  done
  return 1
}

others() { # those that count, but for the new one, the newest first
  # `taken` gives the order, whatever the clock did. Earlier releases' files come last, and among them those from the future.
  scheduled | awk -v new="$file" -v now="$now" '
    $2 != new && !$4 { print $1, ($2 < new && $3 <= now + 1), $2, $3 }
  ' | sort -k1,1nr -k2,3r
}

is_expired() { # its number from the newest, and its age
  if [ "$max_age" -gt 0 ]; then
    [ "$2" -le "$max_age" ] || return 0
    [ "$default_keep" = 0 ] || return 1 # a default never shortens the time that the operator chose
  fi
  [ "$1" -gt "$keep" ]
}

prune() { # only ever after a good one, which counts as the first
  n=1; age=0; later=$now
  others | while read -r _ _ f at; do
    # Time without snapshots does not count, so neither an outage nor a jump of the clock ages the others.
    gap=$((later - at)); later=$at
    [ "$gap" -le "$every" ] || gap=$every
    [ "$gap" -ge 0 ] || gap=0
    n=$((n + 1)); age=$((age + gap))
    if is_expired "$n" "$age"; then rm -f -- "$dir/$f" "$dir/.$f$sidecar"; fi
  done
  while read -r line; do [ ! -e "$dir/${line##* }" ] || echo "$line"; done < "$home/taken" > "$home/taken.new" \
    && flush "$home/taken.new" && mv "$home/taken.new" "$home/taken"
}

case "${1:-now}" in
  due | first) once "$1" ;;
  loop) while :; do sh "$0" due; sleep "$tick"; done ;;
  *) once now ;;
esac
