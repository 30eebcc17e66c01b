# Prints the engine, whether the kubelet runs and how many etcds it has. Then a line for each manifest, or for the file $FR_ONLY.
engine_responds || exit 1
containers=$(running_containers)
if kubelet_runs; then has_kubelet=1; else has_kubelet=0; fi
echo "$engine $has_kubelet $(kubelet_etcd_pids | grep -c .)"
for manifest in "$manifests"/* "$fenced_dir"/*; do
  file=${manifest##*/}
  [ -z "$FR_ONLY" ] || [ "$file" = "$FR_ONLY" ] || continue
  if [ -f "$manifest" ] && grep -q etcd "$manifest"; then
    if echo "$containers" | cut -d" " -f1 | grep -qxF "${file%.yaml}"; then is_running=1; else is_running=0; fi
    if [ "${manifest%/*}" = "$manifests" ]; then is_placed=1; else is_placed=0; fi
    text=$(head -c "$FR_MOST" "$manifest" | base64 | tr -d '\n')
    echo "file $is_placed $is_running $(manifest_id "$manifest") $(stat -c %Y "$manifest") $text $file"
  fi
done
