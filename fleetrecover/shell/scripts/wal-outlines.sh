# Runs `first` and `second` at once, and sends their outputs in that order. perl holds the second until the first is sent.
outlined() {
  { reached=$({ "$1" 2>&6 | gzip -5 -c >&7; } 6>&1); } 7>&1
  echo "$1 $reached" >&2
}
if command -v perl >/dev/null && command -v gzip >/dev/null; then
  outlined second | perl -C0 -0777 -pe 1 | { outlined first </dev/null && cat; }
fi
