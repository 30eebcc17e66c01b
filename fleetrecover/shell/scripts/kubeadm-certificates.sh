# Only CERTIFICATE blocks are printed: a kubeconfig and the kubelet's file hold the private key too.
field() { sed -n "s/^ *$1: *//p" "$file" | head -n 1 | tr -d "\"'"; }
pem() {
  case $file in
    *.crt) cat "$file" ;;
    *) field client-certificate-data | base64 -d; cat "$(field client-certificate)" ;;
  esac 2>/dev/null | sed -n '/-BEGIN CERTIFICATE-/,/-END CERTIFICATE-/p' | head -c "$FR_MOST"
}
for file in $FR_FILES; do
  [ ! -r "$file" ] || echo "file $file $(stat -L -c %Y "$file") $(pem | base64 | tr -d '\n')"
done
systemctl is-active --quiet kubelet 2>/dev/null || exit 0
for name in $FR_COMPONENTS; do
  [ -f "/etc/kubernetes/manifests/$name.yaml" ] || continue
  at=$(started "$(printf %.15s "$name")")
  # One that has crashed waits up to 5 minutes for its next start. Its log shows when it last ran.
  [ -n "$at" ] || at=$(stat -L -c %Y /var/log/pods/kube-system_"$name"-*/"$name"/*.log 2>/dev/null | sort -n | tail -n 1)
  [ -z "$at" ] || echo "started $name $at"
done
echo "now $(date +%s)"
