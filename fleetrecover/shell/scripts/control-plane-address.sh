# Prints nothing while the host has the address that kubeadm's API server advertises.
# Of the files only IPv4 addresses are printed, because a kubeconfig holds a private key too.
flag() { sed -n "s/^[^#]*--$1=\([0-9.]*\).*/\1/p" "$FR_HOME/manifests/kube-apiserver.yaml" 2>/dev/null | tail -n 1; }
address=$(flag advertise-address)
[ -n "$address" ] || exit 0
if grep -B 1 '32 host LOCAL' /proc/net/fib_trie | grep -qwF "$address"; then exit 0; fi
echo "address $address"
echo "port $(flag secure-port)"
if grep -F ' host: ' "$FR_HOME/manifests/kube-apiserver.yaml" | grep -qwF "$address"; then echo probed; fi
sed -n 's,^ *server: *https://\([^:/]*\).*,endpoint \1,p' "$FR_HOME/admin.conf" 2>/dev/null | head -n 1
for key in pki/ca.key pki/etcd/ca.key; do [ -s "$FR_HOME/$key" ] || echo "missing $FR_HOME/$key"; done
# Other manifests, such as kube-vip's, are the operator's own.
for file in "$FR_HOME"/*.conf $FR_KUBELET_FLAGS "$FR_HOME/manifests/etcd.yaml" "$FR_HOME/manifests/kube-apiserver.yaml" \
  "$FR_HOME/manifests/kube-controller-manager.yaml" "$FR_HOME/manifests/kube-scheduler.yaml"; do
  [ -f "$file" ] || continue
  for found in $(grep -Ev "$FR_KEPT" "$file" | grep -Eow '[0-9]+([.][0-9]+){3}' | sort -u); do
    echo "file $file $found"
  done
done
