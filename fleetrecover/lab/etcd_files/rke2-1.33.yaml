# RKE2 1.33 before 1.33.13+rke2r3, for etcd 3.5 and 3.6. Source: k3s-1.33.yaml, because RKE2 writes the file with k3s's code
# (ETCD in pkg/executor/staticpod/staticpod.go). It was not compared with a real RKE2.
advertise-client-urls: https://@ADDRESS@:2379
client-transport-security:
  cert-file: $tls/server-client.crt
  client-cert-auth: true
  key-file: $tls/server-client.key
  trusted-ca-file: $tls/server-ca.crt
data-dir: $db/etcd
election-timeout: @ELECTION@
experimental-initial-corrupt-check: true
experimental-watch-progress-notify-interval: 5000000000
heartbeat-interval: @HEARTBEAT@
listen-client-http-urls: https://127.0.0.1:@GATEWAY@,https://@ADDRESS@:@GATEWAY@
listen-client-urls: https://127.0.0.1:2379,https://@ADDRESS@:2379
listen-metrics-urls: http://127.0.0.1:2381
listen-peer-urls: https://127.0.0.1:2380,https://@ADDRESS@:2380
log-outputs:
- stderr
logger: zap
name: $name
peer-transport-security:
  cert-file: $tls/peer-server-client.crt
  client-cert-auth: true
  key-file: $tls/peer-server-client.key
  trusted-ca-file: $tls/peer-ca.crt
snapshot-count: 10000
socket-options:
  reuse-address: true
  reuse-port: true
