if [ "$(id -u)" = 0 ]; then echo root=1; exit 0; fi
if ! said=$("$cli" version --format '{{.Server.Version}}' 2>&1); then
  case $said in *[Pp]ermission*denied*) echo problem=denied ;; *) echo problem=engine ;; esac
  exit 0
fi
"$cli" container prune -f --filter "label=$FR_LABEL" --filter until=1h >/dev/null 2>&1 || true
nsenter=$(command -v nsenter) || { echo problem=nsenter; exit 0; }
used=$("$cli" ps --no-trunc --format '{{.Image}}')
for image in $used $("$cli" images -q --no-trunc); do
  if image=$("$cli" inspect --type image -f '{{.Id}}' "$image" 2>/dev/null); then
    printf 'nsenter=%s\nimage=%s\n' "$nsenter" "$image"
    exit 0
  fi
done
echo problem=image
