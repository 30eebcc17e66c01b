# Takes rev, limit, FR_OF_KEYS, and the functions get and next_page.
# Each page is piped through awk, one key to a line, so values reach neither the shell nor the output. The header is left out:
# it differs between members. An argument cannot hold a NUL, so a page starts at the last key of the one before, cut at its
# first NUL; where that is no progress the page grows. Members with equal keys therefore read equal pages.
from= sum=
while :; do
  summary=$({ get --rev="$rev" --limit="$limit" -- "$from" && echo '{complete'; } | tr '{' '\n' | awk '
    /^"key":/ {
      print | "sha256sum"; last = substr($0, 8, index(substr($0, 8), "\"") - 1); more = index($0, "],\"more\":true"); next
    }
    match($0, /"revision":[0-9]+/) { revision = substr($0, RSTART + 11, RLENGTH - 11) }
    /^complete$/ { complete = 1 }
    END { print "" | "sha256sum"; if (close("sha256sum") || !complete) exit 1; print revision, more + 0, last }') || exit 1
  set -- $summary
  [ "${#1}" = 64 ] && [ "$#" -ge 4 ] || { echo "a page of keys could not be hashed" >&2; exit 1; }
  [ "$rev" != 0 ] || rev=$3
  sum=$(printf '%s\n' "$sum$1" | sha256sum) || exit 1
  [ "$4" != 0 ] || break
  last=$5
  next_page
done
sum=$((0x$(printf '%.8s' "$sum")))
printf '[{"HashKV":{"header":{"revision":%s},"hash":%s,"compact_revision":%s}}]\n' "$3" "$sum" "$FR_OF_KEYS"
