# Sends the file $f without its first $skip bytes and its preallocated zeros.
size=$(stat -c %s "$f")
only_zeros() {
  if command -v cmp >/dev/null; then
    cmp -s -n "$2" "$f" /dev/zero "$1" 0 2>/dev/null
    case $? in
      0) return 0 ;;
      1) return 1 ;;
    esac
  fi
  # a read that fails must not pass for zeros
  [ "$({ tail -c +$(($1 + 1)) "$f" || echo unread; } 2>/dev/null | head -c "$2" | tr -d '\000' | head -c 1 | wc -c)" -eq 0 ]
}
written=$(LC_ALL=C filefrag -s -v "$f" 2>/dev/null | awk '
  / blocks? of [0-9]+ bytes\)$/ { unit = $(NF - 1) }
  /^ *[0-9]+: *[0-9]+\.\. *[0-9]+:/ && !/unwritten/ { split($0, part, ":"); split(part[2], at, "[.][.]"); last = at[2] + 1 }
  / extents? found$/ && unit { printf "%.0f", last * unit }')
case $written in '' | *[!0-9]*) written=$size ;; esac
[ "$written" -le "$size" ] || written=$size
end=1048576
if [ "$written" -le $end ]; then
  end=$written
elif ! only_zeros $end $((written - end)); then
  block=65536
  lo=0
  hi=$(( (written + block - 1) / block ))
  while [ $((hi - lo)) -gt 0 ]; do
    mid=$(( (lo + hi) / 2 ))
    from=$((mid * block))
    much=$((written - from))
    [ $much -le $block ] || much=$block
    if only_zeros $from $much; then hi=$mid; else lo=$((mid + 1)); fi
  done
  end=$((lo * block))
  [ "$end" -le "$written" ] || end=$written
  [ $end -eq "$written" ] || only_zeros $end $((written - end)) || end=$written
fi
end=$((end + FR_ZEROS))
[ "$end" -le "$size" ] || end=$size
[ "$skip" -le "$end" ] || skip=$end
content() {
  if [ "$skip" = 0 ]; then head -c "$1" "$f"; else tail -c +$((skip + 1)) "$f" | head -c "$1"; fi
}
much=$((end - skip))
packs() {
  [ "$much" -gt 65536 ] && command -v gzip >/dev/null || return 1
  [ "$much" -gt 1048576 ] || return 0
  sample=$(tail -c +$((skip + much / 2)) "$f" 2>/dev/null | head -c 262144 | gzip -1 -c | wc -c)
  [ "$sample" -lt 131072 ] && echo "sending $((much / 262144 * sample))" >&2
}
if packs; then
  content "$much" | gzip -1 -c && echo "$size $end gzip" >&2
else
  [ "$much" -le 1048576 ] || echo "sending $much" >&2
  content "$much" && echo "$size $end raw" >&2
fi
