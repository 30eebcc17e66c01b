# Sends the output of `outline`, and moves $skip past the part of the segment that it covers.
if command -v perl >/dev/null && command -v gzip >/dev/null; then
  { reached=$({ outline 2>&6 | gzip -5 -c >&7; } 6>&1); } 7>&1
  case $reached in '' | *[!0-9]*) ;; *) skip=$reached ;; esac
  echo "outlined $skip" >&2
fi
