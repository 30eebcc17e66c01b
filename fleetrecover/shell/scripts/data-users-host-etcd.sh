# Prints each etcd outside any container that has the database open. The fence would not stop it, and one that waits for the
# database's lock would get it then. A container has its own mount namespace, even where its control group does not tell.
for pid in $(grep -lsx etcd /proc/[0-9]*/comm | tr -dc '0-9\n'); do
  if [ "/proc/$pid/ns/mnt" -ef /proc/self/ns/mnt ] && has_file_open "$pid" "$FR_DATA/member/snap/db"; then
    printf 'etcd process etcd (%s) uses it at %s\n' "$pid" "$FR_DATA"
  fi
done
