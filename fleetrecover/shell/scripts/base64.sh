# In place of base64, with -d or a file. Not every awk can print a NUL byte, so printf does that.
base64() (
  digits=ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/
  if [ "${1:-}" = -d ]; then
    # shellcheck disable=SC2059  # the line holds octal escapes only
    awk -v digits="$digits" '{
      for (i = 1; i <= length($0); i++) {
        if (!(digit = index(digits, substr($0, i, 1)))) continue
        held = held * 64 + digit - 1; scale = (scale ? scale : 1) * 64
        if (scale >= 256) { scale /= 256; printf "\\%03o", int(held / scale); held %= scale }
      }
      print ""
    }' | while read -r escapes; do printf "$escapes"; done
    exit
  fi
  od -An -v -tu1 "$@" | awk -v digits="$digits" '
    function put(digit) { printf "%s", substr(digits, digit + 1, 1); if (++sent % 76 == 0) print "" }
    BEGIN { scale = 1 }
    { for (i = 1; i <= NF; i++) {
        held = held * 256 + $i; scale *= 256
        while (scale >= 64) { scale /= 64; put(int(held / scale)); held %= scale }
    } }
    END {
      if (scale > 1) put(held * 64 / scale)
      if (sent % 76) print substr("==", 1, (4 - sent % 4) % 4)
    }'
)
