# The API server may be down with etcd, so its definition counts too. `cp` reads from a stopped container, and needs no root.
# The file is YAML or JSON, where a provider comes before its keys. Only the names leave the host.
option() { tr -d "\"',\r" | sed -n -e 's/^[^#]*--encryption-provider-config=\([^] ]*\).*/\1/p' \
  -e '/--encryption-provider-config$/{n;s/^[- ]*//;p;}' | tail -n 1; }
server=$(host_process kube-apiserver)
if words=$("$cli" inspect --type container -f '{{range .Args}}{{println .}}{{end}}' kube-apiserver 2>/dev/null); then
  file=$(echo "$words" | option)
  show() { "$cli" cp -L "kube-apiserver:$file" - | tar -xOf -; }
elif [ -n "$server" ]; then
  file=$(tr '\0' '\n' <"$server/cmdline" | option)
  show() { cat "$server/root$file"; }
elif [ -r "$FR_MANIFEST" ]; then
  file=$(option <"$FR_MANIFEST")
  show() { cat "$file"; }
else
  exit 0
fi
echo "file=$file"
[ -n "$file" ] || exit 0
text=$(show 2>/dev/null) && [ -n "$text" ] || { echo unreadable=1; exit 0; }
printf '%s\n' "$text" | sed 's/^ *#.*//; s/ #.*//' | tr -d "\"'\r" | tr ',{}[]' '\n\n\n\n\n' | awk '
  { sub(/^[- \t]*/, ""); word = $0; sub(/ *:.*/, "", word) }
  word ~ /^(aescbc|aesgcm|secretbox|kms)$/ { provider = word }
  word == "name" && provider { sub(/^name *: */, ""); sub(/ *$/, ""); print "key=" provider ":" $0 }'
