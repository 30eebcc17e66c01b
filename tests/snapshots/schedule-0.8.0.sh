#!/bin/sh
# Written by fleetrecover; changes are lost.
ctl() {
"$cli" exec -e ETCDCTL_ENDPOINTS=https://127.0.0.1:2379 -e ETCDCTL_API=3 -e ETCDCTL_CACERT= -e ETCDCTL_CERT= -e ETCDCTL_KEY= "$container" etcdctl "$@"
}
etcd_image() {
"$cli" inspect --type container -f "{{.Config.Image}}" "$container"
}
free_kib() {
df -Pk "$1" | awk 'END { for (i = 2; i + 3 <= NF; i++) if ($i ~ /^[0-9]+$/ && $(i+1) ~ /^[0-9]+$/ && $(i+2) ~ /^-?[0-9]+$/ && $(i+3) ~ /^([0-9]+%|-)$/) { print ($(i+2) < 0 ? 0 : $(i+2)); exit } }'
}
flush() {
sync -d "$1" 2>/dev/null || dd if=/dev/null conv=fsync 2>/dev/null 1<"$1" || [ ! -e "$1" ] || sync
}
cli=docker container=etcd every=3600 keep=8 max_age=86400 dir=/proc/self/fd/7/rke/snapshots home=/proc/self/fd/7/rke/fleetrecover inside=/var/lib/rancher/etcd/.fleetrecover-scheduled onhost=/proc/self/fd/7/data/etcd/.fleetrecover-scheduled prefix=fleetrecover-r_ sidecar=.members.json step=10000000 tick=60
# Takes a snapshot of this node's etcd and keeps the newest ones.
# What it never does: remove a snapshot unless a new one has just been written and checked and the cluster has quorum;
# remove a snapshot that it did not write itself; remove the one that it has just written, whatever the clock did; remove
# any while the cluster has fewer revisions than were saved before: it was wiped or restored, and these are what is left.
umask 077
state=$home/state; lock=$home/lock
LC_ALL=C; export LC_ALL
export PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin:/opt/bin
sha() { if command -v openssl >/dev/null 2>&1; then openssl dgst -sha256 -r; else sha256sum; fi | cut -d' ' -f1; }
born() { sed -e 's/.*) //' "/proc/$1/stat" 2>/dev/null | cut -d' ' -f20; }
value() { sed -n "s/^$1=//p" "$state" 2>/dev/null | head -n 1; }

allow_for_bump() { # a bump is no write: it moves `most` along, and its undo moves `most` back
  if [ "$((revision - most))" -gt "$((50 * step))" ]; then
    unbumped=$most; most=$((most + (revision - most + step / 2) / step * step))
  elif [ "$((most - revision))" -gt "$((50 * step))" ]; then
    if [ -n "$unbumped" ] && [ "$revision" -ge "$unbumped" ]; then most=$unbumped; fi
    unbumped=
  fi
}
note() { # outcome, message: what `fleetrecover snapshot status` shows
  good=$(value good); name=$(value name); count=$(value failures); failures=$((${count:-0} + 1))
  most=$(value most); unbumped=$(value unbumped)
  if [ "$1" = saved ]; then
    good=$now; name=$file; failures=0
    if [ -n "$revision" ] && [ -n "$most" ]; then allow_for_bump; fi
    if [ "${revision:-0}" -gt "${most:-0}" ]; then most=$revision; fi
  fi
  printf 'last=%s\noutcome=%s\nmessage=%s\ngood=%s\nname=%s\nfailures=%s\nrevision=%s\nmost=%s\nunbumped=%s\n' "$now" \
    "$1" "$2" "$good" "$name" "$failures" "$revision" "$most" "$unbumped" > "$state.new" && mv "$state.new" "$state"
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

once() {
  now=$(date +%s)
  last=$(value last)
  if [ "$1" = due ] && [ -n "$last" ] && [ $((now - last)) -lt "$(interval)" ] && [ "$last" -le "$now" ]; then exit 0; fi
  if ! mkdir "$lock" 2>/dev/null; then
    other=$(cat "$lock/pid" 2>/dev/null)
    if [ -n "$other" ] && [ "$(born "${other%%-*}")" = "${other##*-}" ]; then exit 0; fi
    rm -rf "$lock"; mkdir "$lock" 2>/dev/null || exit 0
  fi
  echo "$$-$(born $$)" > "$lock/pid"
  trap 'rm -rf "$lock"; rm -f "$onhost" "$onhost.part" "$dir/.$prefix.part"' EXIT
  file=$prefix$(date -u +%Y-%m-%dT%H:%M:%SZ)
  tries=0
  while [ -e "$dir/$file" ]; do # an older one has that name: a clock that went back has come to that second again
    tries=$((tries + 1)); [ "$tries" -le 5 ] || fail "there is a snapshot called $file already: the clock is not advancing"
    sleep 1; file=$prefix$(date -u +%Y-%m-%dT%H:%M:%SZ)
  done
  ctl --command-timeout=10s get health --keys-only -w fields >"$home/told" 2>"$home/said" \
    || grep -q 'permission denied' "$home/said" || fail "no quorum: $(tail -c 200 "$home/said" | tr '\n' ' ')"
  revision=$(sed -n 's/^"Revision" : \([0-9]*\)$/\1/p' "$home/told") # none where etcd asks who we are
  size=$(stat -c %s "${onhost%/*}/member/snap/db" 2>/dev/null || echo 0)
  for d in "$dir" "${onhost%/*}"; do
    free=$(free_kib "$d")
    [ "${free:-0}" -gt $((size / 512 + 4096)) ] || fail "only $free KiB free in $d"
  done
  ctl snapshot save "$inside" >/dev/null 2>"$home/said" || fail "etcdctl: $(tail -c 200 "$home/said" | tr '\n' ' ')"
  whole "$onhost" || fail "what etcdctl wrote has a wrong checksum"
  mv "$onhost" "$dir/.$prefix.part" && chmod 600 "$dir/.$prefix.part" || fail "cannot write to $dir"
  flush "$dir/.$prefix.part"
  whole "$dir/.$prefix.part" || fail "it did not read back as it was written"
  if [ -s "$home/members.json" ]; then # the image is read now: it may have been upgraded since the schedule was installed
    image=$(etcd_image 2>/dev/null) || image=
    { printf '{"image":"%s",' "$image"; tail -c +2 "$home/members.json"; } > "$dir/.$file$sidecar" \
      || { rm -f "$dir/.$file$sidecar"; fail "cannot write to $dir"; }
  fi
  mv "$dir/.$prefix.part" "$dir/$file" || fail "cannot write to $dir"
  [ ! -e "$dir/.$file$sidecar" ] || flush "$dir/.$file$sidecar"
  flush "$dir"
  note saved "$(stat -c %s "$dir/$file") bytes"
  if [ -z "$revision" ] || [ "$revision" -ge "${most:-0}" ]; then prune; fi
}

others() { # ours but for the new one, the newest first; a name or a time that is yet to come was given by a wrong clock: oldest
  # shellcheck disable=SC2010  # only names of one plain form pass
  ls -1 "$dir" | grep -E "^${prefix}[0-9]{4}-[0-9]{2}-[0-9]{2}T[0-9:]{8}Z\$" | while read -r f; do
    [ "$f" != "$file" ] || continue
    at=$(stat -c %Y "$dir/$f" 2>/dev/null) || continue
    rank=1
    if [ "$at" -gt "$((now + 1))" ] || [ "$(printf '%s\n%s\n' "$f" "$file" | sort | tail -n 1)" = "$f" ]; then rank=0; fi
    echo "$rank $f $at"
  done | sort -r
}

prune() { # only ever after a good one, which counts as the first
  n=1
  # after a jump of the clock no age means anything: then only the number counts, until the next time
  if [ -n "$last" ] && { [ "$last" -gt "$now" ] || [ "$((now - last))" -gt "$((max_age + every))" ]; }; then max_age=0; fi
  others | while read -r rank f at; do
    n=$((n + 1))
    age=$((now - at))
    if [ "$n" -gt "$keep" ] || { [ "$max_age" -gt 0 ] && [ "$age" -gt "$max_age" ]; }; then rm -f -- "$dir/$f" "$dir/.$f$sidecar"; fi
  done
}

case "${1:-now}" in
  due) once due ;;
  loop) while :; do sh "$0" due; sleep "$tick"; done ;;
  *) once now ;;
esac
