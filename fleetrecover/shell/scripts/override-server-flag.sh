# A --server flag overrides every configuration file, and may name a server that is dead. Of several flags the last one counts.
# The command may hold the token, so it stays on this host and passes only through pipes and the shell's own printf.
: "${unit:?}" "${url:?}" "${override:?}"
files=$(systemctl cat -- "$unit")
start=$(printf '%s\n\n' "$files" |
  sed '/^[[:space:]]*[#;]/d' |
  sed -e :more -e '/\\$/{N;s/\\\n/ /;bmore' -e '}' |
  sed -n 's/^[[:space:]]*ExecStart[[:space:]]*=//p' |
  tail -n 1 |
  sed -E "s/([[:space:]]['\"]?)-s(['\"=[:space:]])/\\1--server\\2/g")  # one flag must not be spelled in two ways
case $start in
  *--server* | *\$*)  # a variable may hold the flag
    mkdir -p "${override%/*}"
    printf '[Service]\nExecStart=\nExecStart=%s --server %s\n' "$start" "$url" >"$override.new"
    mv -f "$override.new" "$override"
    systemctl daemon-reload
    ;;
esac
