=== record_containers
record-containers: at most 60.0 s, 8388608 bytes, exit codes 0
set -eu
umask 077
umask 077
[ ! -s /d.keep/r1/containers.json ] || exit 0
docker inspect --type container c1 c2 > /d.keep/r1/containers.json.new
if [ -e /d/member ]; then rm -f /d.keep/r1/no-data; else : > /d.keep/r1/no-data; fi
mv /d.keep/r1/containers.json.new /d.keep/r1/containers.json
sync -f /d.keep/r1 2>/dev/null || { dirname /d.keep/r1; find -H /d.keep/r1 -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
undo: nothing to undo

=== record_containers wal apart
record-containers: at most 60.0 s, 8388608 bytes, exit codes 0
set -eu
umask 077
umask 077
[ ! -s /d.keep/r1/containers.json ] || exit 0
docker inspect --type container c1 c2 > /d.keep/r1/containers.json.new
if { [ -e /d/member ] || [ -n "$(ls -A /fast/wal 2>/dev/null)" ]; }; then rm -f /d.keep/r1/no-data; else : > /d.keep/r1/no-data; fi
mv /d.keep/r1/containers.json.new /d.keep/r1/containers.json
sync -f /d.keep/r1 2>/dev/null || { dirname /d.keep/r1; find -H /d.keep/r1 -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
undo: nothing to undo

=== data_users
data-users: at most 40.0 s, 8388608 bytes, exit codes 0,71
# find_data_users: print the containers or processes that use '/d'
find_data_users() (
set +e
FR_DATA=/d FR_WAL=/fast/wal
… data-users.sh
… data-users-host-etcd.sh
… local-paths.sh
cli=docker FR_TEMPLATE='is={{json .Path}} {{json .Args}} {{println .Config.Image}}{{range .Mounts}}{{println .RW .Source}}{{end}}'
… data-users-containers.sh
)
data_users=$(find_data_users) || exit 1
[ -z "$data_users" ] || { printf '%s\n' "$data_users" | sort -u; exit 71; }

=== fence
fence: at most 90.0 s, 8388608 bytes, exit codes 0
shown: docker update --restart=no c1 >/dev/null
said=$(docker inspect -f '{{.RestartCount}} {{.State.Status}} {{.Name}}' c1)
set -- $said
[ "$1" = 0 ] || sleep 0.3 2>/dev/null || sleep 1
# unseen: kill processes of a container that its runtime reports as stopped
[ "$1 $2" = "0 exited" ] || docker stop -t 30 c1 >/dev/null
unseen docker c1 || :
[ "${3#/}" = etcd.kept ] || docker rename c1 etcd.kept
set -eu
umask 077
export GOMAXPROCS=1
docker update --restart=no c1 >/dev/null
said=$(docker inspect -f '{{.RestartCount}} {{.State.Status}} {{.Name}}' c1)
set -- $said
[ "$1" = 0 ] || sleep 0.3 2>/dev/null || sleep 1
unseen() {
  id=$2
  [ "${#id}" = 64 ] || id=$("$1" inspect --type container -f '{{.Id}}' "$2" 2>/dev/null) || return 1
  [ "${#id}" = 64 ] && [ -n "$(theirs)" ] || return 1
  # shellcheck disable=SC2046  # several numbers
  kill $(theirs) 2>/dev/null || :
  n=0
  while [ -n "$(theirs)" ]; do
    n=$((n + 1))
    # shellcheck disable=SC2046
    [ "$n" != 30 ] || kill -9 $(theirs) 2>/dev/null || :
    [ "$n" -lt 35 ] || return 1
    sleep 1
  done
}
theirs() { grep -lsE "/(docker-|libpod-)?$id(\.scope)?(/|\$)" /proc/[0-9]*/cgroup | tr -dc '0-9\n'; }
[ "$1 $2" = "0 exited" ] || docker stop -t 30 c1 >/dev/null
unseen docker c1 || :
[ "${3#/}" = etcd.kept ] || docker rename c1 etcd.kept
undo: docker rename etcd.kept etcd, restore its restart policy, and start it if it was running

=== fence paused
fence: at most 90.0 s, 8388608 bytes, exit codes 0
shown: docker update --restart=no c1 >/dev/null
docker unpause c1 >/dev/null
said=$(docker inspect -f '{{.RestartCount}} {{.State.Status}} {{.Name}}' c1)
set -- $said
[ "$1" = 0 ] || sleep 0.3 2>/dev/null || sleep 1
# unseen: kill processes of a container that its runtime reports as stopped
[ "$1 $2" = "0 exited" ] || docker stop -t 30 c1 >/dev/null
unseen docker c1 || :
[ "${3#/}" = etcd.kept ] || docker rename c1 etcd.kept
set -eu
umask 077
export GOMAXPROCS=1
docker update --restart=no c1 >/dev/null
docker unpause c1 >/dev/null
said=$(docker inspect -f '{{.RestartCount}} {{.State.Status}} {{.Name}}' c1)
set -- $said
[ "$1" = 0 ] || sleep 0.3 2>/dev/null || sleep 1
unseen() {
  id=$2
  [ "${#id}" = 64 ] || id=$("$1" inspect --type container -f '{{.Id}}' "$2" 2>/dev/null) || return 1
  [ "${#id}" = 64 ] && [ -n "$(theirs)" ] || return 1
  # shellcheck disable=SC2046  # several numbers
  kill $(theirs) 2>/dev/null || :
  n=0
  while [ -n "$(theirs)" ]; do
    n=$((n + 1))
    # shellcheck disable=SC2046
    [ "$n" != 30 ] || kill -9 $(theirs) 2>/dev/null || :
    [ "$n" -lt 35 ] || return 1
    sleep 1
  done
}
theirs() { grep -lsE "/(docker-|libpod-)?$id(\.scope)?(/|\$)" /proc/[0-9]*/cgroup | tr -dc '0-9\n'; }
[ "$1 $2" = "0 exited" ] || docker stop -t 30 c1 >/dev/null
unseen docker c1 || :
[ "${3#/}" = etcd.kept ] || docker rename c1 etcd.kept
undo: docker rename etcd.kept etcd, restore its restart policy, and start it if it was running

=== give_name_back
give-name-back: at most 60.0 s, 8388608 bytes, exit codes 0
set -eu
umask 077
said=$(docker inspect --type container -f '{{.Id}} {{.Name}} {{.State.Paused}} {{.State.Restarting}}' c1 etcd 2>/dev/null) || true
set -- $said
for holder in ${1:-} ${5:-}; do [ "$holder" = c1 ] || exit 68; done
called=${2:-}
[ "${called#/}" = etcd ] || docker rename c1 etcd
undo: docker rename etcd etcd.kept

=== load_image
image-load: at most 3600.0 s, 8388608 bytes, exit codes 0
set -eu
umask 077
docker load >/dev/null
docker inspect --type image reg/etcd:v3 >/dev/null 2>&1 || docker tag sha256:1 reg/etcd:v3
docker inspect --type image reg/etcd:v3 >/dev/null
undo: the image stays

=== load_image by digest
image-load: at most 3600.0 s, 8388608 bytes, exit codes 0
set -eu
umask 077
docker load >/dev/null
docker inspect --type image reg/etcd@sha256:2 >/dev/null
undo: the image stays

=== load_image by its id
image-load: at most 3600.0 s, 8388608 bytes, exit codes 0
set -eu
umask 077
docker load >/dev/null
docker inspect --type image sha256:1 >/dev/null
undo: the image stays

=== load_image nothing known
image-load: at most 3600.0 s, 8388608 bytes, exit codes 0
set -eu
umask 077
docker load >/dev/null
docker inspect --type image reg/etcd:v3 >/dev/null
undo: the image stays

=== put_container_back
put-container-back: at most 90.0 s, 8388608 bytes, exit codes 0
shown: said=$(docker inspect --type container -f '{{.Id}} {{.Name}} {{.State.Paused}} {{.State.Restarting}}' c1 etcd 2>/dev/null) || true
set -- $said
for holder in ${1:-} ${5:-}; do [ "$holder" = c1 ] || exit 68; done
called=${2:-}
[ "${called#/}" = etcd ] || docker rename c1 etcd
docker update --restart=always c1 >/dev/null
# unseen: kill processes of a container that its runtime reports as stopped
{ docker start c1 >/dev/null || { unseen docker c1 && docker start c1 >/dev/null; }; }
set -eu
umask 077
export GOMAXPROCS=1
said=$(docker inspect --type container -f '{{.Id}} {{.Name}} {{.State.Paused}} {{.State.Restarting}}' c1 etcd 2>/dev/null) || true
set -- $said
for holder in ${1:-} ${5:-}; do [ "$holder" = c1 ] || exit 68; done
called=${2:-}
[ "${called#/}" = etcd ] || docker rename c1 etcd
docker update --restart=always c1 >/dev/null
unseen() {
  id=$2
  [ "${#id}" = 64 ] || id=$("$1" inspect --type container -f '{{.Id}}' "$2" 2>/dev/null) || return 1
  [ "${#id}" = 64 ] && [ -n "$(theirs)" ] || return 1
  # shellcheck disable=SC2046  # several numbers
  kill $(theirs) 2>/dev/null || :
  n=0
  while [ -n "$(theirs)" ]; do
    n=$((n + 1))
    # shellcheck disable=SC2046
    [ "$n" != 30 ] || kill -9 $(theirs) 2>/dev/null || :
    [ "$n" -lt 35 ] || return 1
    sleep 1
  done
}
theirs() { grep -lsE "/(docker-|libpod-)?$id(\.scope)?(/|\$)" /proc/[0-9]*/cgroup | tr -dc '0-9\n'; }
{ docker start c1 >/dev/null || { unseen docker c1 && docker start c1 >/dev/null; }; }
undo: -

=== put_container_back stays stopped
put-container-back: at most 90.0 s, 8388608 bytes, exit codes 0
set -eu
umask 077
export GOMAXPROCS=1
said=$(docker inspect --type container -f '{{.Id}} {{.Name}} {{.State.Paused}} {{.State.Restarting}}' c1 etcd 2>/dev/null) || true
set -- $said
for holder in ${1:-} ${5:-}; do [ "$holder" = c1 ] || exit 68; done
called=${2:-}
[ "${called#/}" = etcd ] || docker rename c1 etcd
docker update --restart=no c1 >/dev/null
undo: -

=== record_containers none
record-containers: at most 60.0 s, 8388608 bytes, exit codes 0
set -eu
umask 077
umask 077
[ ! -s /d.keep/r1/containers.json ] || exit 0
echo '[]' > /d.keep/r1/containers.json.new
if [ -e /d/member ]; then rm -f /d.keep/r1/no-data; else : > /d.keep/r1/no-data; fi
mv /d.keep/r1/containers.json.new /d.keep/r1/containers.json
sync -f /d.keep/r1 2>/dev/null || { dirname /d.keep/r1; find -H /d.keep/r1 -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
undo: nothing to undo

=== remove_container
remove-container: at most 90.0 s, 8388608 bytes, exit codes 0
shown: said=$(docker inspect --type container -f '{{.Id}} {{.HostConfig.RestartPolicy.Name}} {{index .Config.Labels "fleetrecover.run"}}' etcd-q 2>/dev/null) || exit 0
its=${said%% *} said=${said#* }
[ "${said#* }" = r1 ] || exit 68
case ${said%% *} in no|"") ;; *) docker update --restart=no "$its" >/dev/null ;; esac
# unseen: kill processes of a container that its runtime reports as stopped
docker stop -t 30 "$its" >/dev/null
unseen docker "$its" || :
docker rm "$its" >/dev/null
set -eu
umask 077
export GOMAXPROCS=1
said=$(docker inspect --type container -f '{{.Id}} {{.HostConfig.RestartPolicy.Name}} {{index .Config.Labels "fleetrecover.run"}}' etcd-q 2>/dev/null) || exit 0
its=${said%% *} said=${said#* }
[ "${said#* }" = r1 ] || exit 68
case ${said%% *} in no|"") ;; *) docker update --restart=no "$its" >/dev/null ;; esac
unseen() {
  id=$2
  [ "${#id}" = 64 ] || id=$("$1" inspect --type container -f '{{.Id}}' "$2" 2>/dev/null) || return 1
  [ "${#id}" = 64 ] && [ -n "$(theirs)" ] || return 1
  # shellcheck disable=SC2046  # several numbers
  kill $(theirs) 2>/dev/null || :
  n=0
  while [ -n "$(theirs)" ]; do
    n=$((n + 1))
    # shellcheck disable=SC2046
    [ "$n" != 30 ] || kill -9 $(theirs) 2>/dev/null || :
    [ "$n" -lt 35 ] || return 1
    sleep 1
  done
}
theirs() { grep -lsE "/(docker-|libpod-)?$id(\.scope)?(/|\$)" /proc/[0-9]*/cgroup | tr -dc '0-9\n'; }
docker stop -t 30 "$its" >/dev/null
unseen docker "$its" || :
docker rm "$its" >/dev/null
undo: the run created this container and can create it again

=== remove_kept_container
remove-kept-container: at most 60.0 s, 8388608 bytes, exit codes 0
set -eu
umask 077
docker inspect --type container c1 >/dev/null 2>&1 || exit 0
said=$(docker inspect --type container -f '{{.Name}} {{.State.Running}}' c1)
[ "${said#/}" = 'etcd.kept false' ] || exit 71
docker rm c1 >/dev/null
undo: cannot be undone

=== restart_container
restart: at most 90.0 s, 8388608 bytes, exit codes 0
shown: # unseen: kill processes of a container that its runtime reports as stopped
{ docker restart -t 30 etcd >/dev/null || { unseen docker etcd && docker start etcd >/dev/null; }; }
set -eu
umask 077
export GOMAXPROCS=1
unseen() {
  id=$2
  [ "${#id}" = 64 ] || id=$("$1" inspect --type container -f '{{.Id}}' "$2" 2>/dev/null) || return 1
  [ "${#id}" = 64 ] && [ -n "$(theirs)" ] || return 1
  # shellcheck disable=SC2046  # several numbers
  kill $(theirs) 2>/dev/null || :
  n=0
  while [ -n "$(theirs)" ]; do
    n=$((n + 1))
    # shellcheck disable=SC2046
    [ "$n" != 30 ] || kill -9 $(theirs) 2>/dev/null || :
    [ "$n" -lt 35 ] || return 1
    sleep 1
  done
}
theirs() { grep -lsE "/(docker-|libpod-)?$id(\.scope)?(/|\$)" /proc/[0-9]*/cgroup | tr -dc '0-9\n'; }
{ docker restart -t 30 etcd >/dev/null || { unseen docker etcd && docker start etcd >/dev/null; }; }
undo: -

=== make_container
etcd: at most 120.0 s, 8388608 bytes, exit codes 0
shown: docker run '*'
set -eu
printf '%s\n' A=secret B=2 | docker run 'it'"'"'s $HOME; a b' >/dev/null
undo: the container is removed

=== make_container no environment
etcd: at most 120.0 s, 8388608 bytes, exit codes 0
set -eu
docker run >/dev/null </dev/null
undo: the container is removed

=== unless_there
etcd: at most 120.0 s, 8388608 bytes, exit codes 0
set -eu
if docker inspect --type container etcd >/dev/null 2>&1; then exit 0; fi
docker create >/dev/null </dev/null
undo: the container is removed

=== save_image
image-save: at most 3600.0 s, 17179869184 bytes, exit codes 0
docker save reg/etcd:v3

=== set_restart_policy
restart-policy: at most 60.0 s, 8388608 bytes, exit codes 0
set -eu
umask 077
docker update --restart=on-failure:5 etcd >/dev/null
undo: -

=== start_existing
start: at most 90.0 s, 8388608 bytes, exit codes 0
shown: # unseen: kill processes of a container that its runtime reports as stopped
{ docker start etcd >/dev/null || { unseen docker etcd && docker start etcd >/dev/null; }; }
set -eu
umask 077
export GOMAXPROCS=1
unseen() {
  id=$2
  [ "${#id}" = 64 ] || id=$("$1" inspect --type container -f '{{.Id}}' "$2" 2>/dev/null) || return 1
  [ "${#id}" = 64 ] && [ -n "$(theirs)" ] || return 1
  # shellcheck disable=SC2046  # several numbers
  kill $(theirs) 2>/dev/null || :
  n=0
  while [ -n "$(theirs)" ]; do
    n=$((n + 1))
    # shellcheck disable=SC2046
    [ "$n" != 30 ] || kill -9 $(theirs) 2>/dev/null || :
    [ "$n" -lt 35 ] || return 1
    sleep 1
  done
}
theirs() { grep -lsE "/(docker-|libpod-)?$id(\.scope)?(/|\$)" /proc/[0-9]*/cgroup | tr -dc '0-9\n'; }
{ docker start etcd >/dev/null || { unseen docker etcd && docker start etcd >/dev/null; }; }
undo: -

=== start_original
start: at most 120.0 s, 8388608 bytes, exit codes 0
shown: said=$(docker inspect --type container -f '{{.Id}} {{.Name}} {{.State.Paused}} {{.State.Restarting}}' c1 etcd 2>/dev/null) || true
set -- $said
for holder in ${1:-} ${5:-}; do [ "$holder" = c1 ] || exit 68; done
called=${2:-}
[ "${called#/}" = etcd ] || docker rename c1 etcd
docker update --restart=always c1 >/dev/null
[ "$3" != true ] || docker unpause c1 >/dev/null
# unseen: kill processes of a container that its runtime reports as stopped
if [ "$4" = true ]; then docker restart -t 30 c1 >/dev/null; else { docker start c1 >/dev/null || { unseen docker c1 && docker start c1 >/dev/null; }; }; fi
set -eu
umask 077
export GOMAXPROCS=1
said=$(docker inspect --type container -f '{{.Id}} {{.Name}} {{.State.Paused}} {{.State.Restarting}}' c1 etcd 2>/dev/null) || true
set -- $said
for holder in ${1:-} ${5:-}; do [ "$holder" = c1 ] || exit 68; done
called=${2:-}
[ "${called#/}" = etcd ] || docker rename c1 etcd
docker update --restart=always c1 >/dev/null
[ "$3" != true ] || docker unpause c1 >/dev/null
unseen() {
  id=$2
  [ "${#id}" = 64 ] || id=$("$1" inspect --type container -f '{{.Id}}' "$2" 2>/dev/null) || return 1
  [ "${#id}" = 64 ] && [ -n "$(theirs)" ] || return 1
  # shellcheck disable=SC2046  # several numbers
  kill $(theirs) 2>/dev/null || :
  n=0
  while [ -n "$(theirs)" ]; do
    n=$((n + 1))
    # shellcheck disable=SC2046
    [ "$n" != 30 ] || kill -9 $(theirs) 2>/dev/null || :
    [ "$n" -lt 35 ] || return 1
    sleep 1
  done
}
theirs() { grep -lsE "/(docker-|libpod-)?$id(\.scope)?(/|\$)" /proc/[0-9]*/cgroup | tr -dc '0-9\n'; }
if [ "$4" = true ]; then docker restart -t 30 c1 >/dev/null; else { docker start c1 >/dev/null || { unseen docker c1 && docker start c1 >/dev/null; }; }; fi
undo: stop and rename the container again

=== stop_container
stop: at most 90.0 s, 8388608 bytes, exit codes 0
shown: # unseen: kill processes of a container that its runtime reports as stopped
docker stop -t 30 etcd >/dev/null
unseen docker etcd || :
set -eu
umask 077
export GOMAXPROCS=1
unseen() {
  id=$2
  [ "${#id}" = 64 ] || id=$("$1" inspect --type container -f '{{.Id}}' "$2" 2>/dev/null) || return 1
  [ "${#id}" = 64 ] && [ -n "$(theirs)" ] || return 1
  # shellcheck disable=SC2046  # several numbers
  kill $(theirs) 2>/dev/null || :
  n=0
  while [ -n "$(theirs)" ]; do
    n=$((n + 1))
    # shellcheck disable=SC2046
    [ "$n" != 30 ] || kill -9 $(theirs) 2>/dev/null || :
    [ "$n" -lt 35 ] || return 1
    sleep 1
  done
}
theirs() { grep -lsE "/(docker-|libpod-)?$id(\.scope)?(/|\$)" /proc/[0-9]*/cgroup | tr -dc '0-9\n'; }
docker stop -t 30 etcd >/dev/null
unseen docker etcd || :
undo: -

=== cli_version
cli-version: at most 20.0 s, 8388608 bytes, exit codes 0
GOMAXPROCS=1 docker version --format '{{.Server.Version}}'

=== cli_version of podman
cli-version: at most 20.0 s, 8388608 bytes, exit codes 0
GOMAXPROCS=1 /usr/bin/podman version --format '{{.Client.Version}}'

=== container_logs
container-logs: at most 20.0 s, 8388608 bytes, exit codes 0,1,125
docker logs --tail 15 --timestamps etcd 2>&1

=== etcd_process
etcd-process: at most 20.0 s, 8388608 bytes, exit codes 0
for p in $(pgrep -x etcd 2>/dev/null); do
  grep -qsF cccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccc "/proc/$p/cgroup" || continue
  readlink "/proc/$p/cwd" || continue
  tr '\n\0' ' \n' <"/proc/$p/cmdline" | sed 's/^/argument /'
  tr '\n\0' ' \n' <"/proc/$p/environ" | sed -n '/^[^=]*PASSWORD/d; s/^ETCD_/variable &/p'
  break
done
true

=== container_state
container-state: at most 30.0 s, 8388608 bytes, exit codes 0,1,125
docker inspect --type container etcd

=== containers
containers: at most 40.0 s, 8388608 bytes, exit codes 0,1,125
export GOMAXPROCS=1
listed=$(docker ps -a --no-trunc --format '{{.ID}} {{.Image}} {{.Names}} {{.Command}} {{.Labels}}') || exit 1
ids=$(printf '%s\n' "$listed" | grep -i -F -e etcd -e etcd -e fleetrecover.run -e /rancher: -e ' "entrypoint.sh' | NAME=etcd awk '$1 ~ /^[0-9a-f]+$/ && ($0 !~ /io\.kubernetes\.pod\.uid[=:][0-9a-f]+-/ || $3 == ENVIRON["NAME"] || index($3, ENVIRON["NAME"] ".") == 1) { print $1 }')
[ -n "$ids" ] || { echo '[]'; exit 0; }
docker inspect --type container $ids && code=0 || code=$?
patterns=$(printf -- '-e %s ' $ids)
runs=$(grep -hsF $patterns /proc/[0-9]*/cgroup | grep -oE '(/|docker-|libpod-)[0-9a-f]{64}' | sort -u) || :
printf '%s\n' "runs: $runs"
exit "$code"

=== engine_info
engine-info: at most 30.0 s, 8388608 bytes, exit codes 0,1
docker info --format '{{json .}}' 2>/dev/null

=== has_image
has-image: at most 30.0 s, 8388608 bytes, exit codes 0,1,125
docker inspect --type image reg/etcd:v3

=== etcd_images
etcd-images: at most 40.0 s, 8388608 bytes, exit codes 0
docker images --format '{{.Repository}}:{{.Tag}}'

=== missing_networks
missing-networks: at most 40.0 s, 8388608 bytes, exit codes 0
docker network ls >/dev/null || exit 1
[ "$(docker info -f '{{.Swarm.LocalNodeState}}' 2>/dev/null)" != active ] || exit 0
for name in shop 'it'"'"'s $HOME; a b'; do docker network inspect "$name" >/dev/null 2>&1 || echo "$name"; done

=== images
images: at most 30.0 s, 8388608 bytes, exit codes 0,1,125
GOMAXPROCS=1 docker inspect --type image sha256:1 sha256:2

=== images none
images: at most 30.0 s, 8388608 bytes, exit codes 0,1,125
echo '[]'

=== refuse_running
# find_data_users: print the containers or processes that use '/d'
find_data_users() (
set +e
FR_DATA=/d FR_WAL=''
… data-users.sh
… data-users-host-etcd.sh
… local-paths.sh
cli=docker FR_TEMPLATE='is={{json .Path}} {{json .Args}} {{println .Config.Image}}{{range .Mounts}}{{println .RW .Source}}{{end}}'
… data-users-containers.sh
)
data_users=$(find_data_users) || exit 1
[ -z "$data_users" ] || { printf '%s\n' "$data_users" | sort -u; exit 71; }

=== refuse_running wal apart
# find_data_users: print the containers or processes that use '/d'
find_data_users() (
set +e
FR_DATA=/d FR_WAL=/fast/wal
… data-users.sh
… data-users-host-etcd.sh
… local-paths.sh
cli=docker FR_TEMPLATE='is={{json .Path}} {{json .Args}} {{println .Config.Image}}{{range .Mounts}}{{println .RW .Source}}{{end}}'
… data-users-containers.sh
)
data_users=$(find_data_users) || exit 1
[ -z "$data_users" ] || { printf '%s\n' "$data_users" | sort -u; exit 71; }

