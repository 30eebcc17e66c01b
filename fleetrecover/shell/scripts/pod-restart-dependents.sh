# Stops the containers of the static pods "$@".
usual_grace=$FR_GRACE
for name; do
  # After SIGTERM an API server takes no connection, but serves its watches from its cache for another minute.
  if [ "$name" = kube-apiserver ]; then FR_GRACE=$FR_SHORT_GRACE; else FR_GRACE=$usual_grace; fi
  for pid in $(static_pids "$name"); do stop_process "$pid" & done
done
wait
