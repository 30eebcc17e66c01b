# Moves kept snapshots back. The file $record has two lines for each: where it was, and where it is. It can be repeated.
# A snapshot above $revision stays, because it may be the only copy of its writes, and its job would overwrite it.
[ -e "$record" ] || exit 0
status=0
while IFS= read -r old && IFS= read -r kept; do
  number=${kept##*/revision-}
  [ "${number%%[.-]*}" -le "$revision" ] || continue
  # The operator may have deleted the file, and its job may have written a new one.
  if [ -f "$kept" ] && [ ! -e "$old" ] && [ ! -L "$old" ]; then mv "$kept" "$old" || status=1; fi
done < "$record"
exit "$status"
