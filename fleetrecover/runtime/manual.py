"""Every command that advice prints for another program, and that changes something.

Each public function is one kind of command. A lab test types each kind in a state that prints it, with a sudo password.
`tests/runtime/test_manual.py` fails for a kind without such a test, or for a command that is spelled in a message.
Before adding a kind, consider letting `recover` do the work.

The functions return a line for a shell on the host, unless they say otherwise. `hand` spells the runtime's own verbs.
"""

import posixpath
from collections.abc import Iterable, Mapping, Sequence

from fleetrecover.etcd.membership import hex_id
from fleetrecover.facts import Container, DataDir
from fleetrecover.language import Local
from fleetrecover.runtime.base import ManualCommands
from fleetrecover.runtime.rancher_container import STANDS_IN_FOR
from fleetrecover.shell.causes import KUBEADM_DIRECTORY, TOKEN_SETTINGS
from fleetrecover.shell.paths import DEFAULT_DATA
from fleetrecover.shell.pod_scripts import MANIFESTS
from fleetrecover.shell.pods import manifest_file_name
from fleetrecover.shell.supervisors import MARK
from fleetrecover.shell.syntax import join, quote
from fleetrecover.shell.units import blocking_drop_in_path

_NEW_PKI = "/run/new-pki"
_OFFLINE = "--kubernetes-version $(kubeadm version -o short)"  # otherwise kubeadm looks up the latest release
_BEFORE_ADDRESS = r"//|,|- |(ddress|node-ip|servers|host|ndpoint|value)[=: ]\W*"
"""What precedes an address that is listened on or called. In a node's name, an image or a path, it has to stay."""
RKE_SNAPSHOTS = "/opt/rke/etcd-snapshots"


def _chain_commands(*commands: str) -> str:
    return " && ".join(dict.fromkeys(filter(None, commands)))


def stop_instance_command(manual_commands: ManualCommands, name: str, *, disable_autostart: bool = False) -> str:
    """Stop an instance. With `disable_autostart` it also stays stopped after a reboot."""
    # The stop comes first, because `docker update` fails if a crash-looping container exits meanwhile.
    return _chain_commands(manual_commands.stop(name), manual_commands.no_autostart(name) if disable_autostart else "")


def start_instance_command(manual_commands: ManualCommands, name: str) -> str:
    return manual_commands.start(name)


def set_autostart(manual_commands: ManualCommands, name: str, *, on: bool) -> str:
    """Make an instance start automatically, or keep it from doing so."""
    return manual_commands.autostart(name) if on else manual_commands.no_autostart(name)


def rename_instances_command(manual_commands: ManualCommands, *names: tuple[str, str]) -> str:
    return _chain_commands(*(manual_commands.rename(old, new) for old, new in names))


def drop_packets_to(addresses: Sequence[str]) -> str:
    """Make these addresses silent for the host, until the rules are deleted or the host reboots."""
    return _chain_commands(
        *(
            join(["ip6tables" if ":" in each else "iptables", "-I", "OUTPUT", "-d", each, "-j", "DROP"])
            for each in addresses
        )
    )


def stop_and_rename_command(manual_commands: ManualCommands, name: str, to: str) -> str:
    """Stop a container for good and rename it, so that another can take its place."""
    return _chain_commands(
        stop_instance_command(manual_commands, name, disable_autostart=True), manual_commands.rename(name, to)
    )


def remove_instance_command(manual_commands: ManualCommands, name: str, *, has_autostart: bool = False) -> str:
    """Remove a stopped instance. With `has_autostart`, it first loses its restart policy."""
    return _chain_commands(manual_commands.no_autostart(name) if has_autostart else "", manual_commands.remove(name))


def copy_out(manual_commands: ManualCommands, name: str, path: str, to: str) -> str:
    return manual_commands.copy_out(name, path, to)


def pull_image(manual_commands: ManualCommands, image: str) -> str:
    return manual_commands.get_image(image)


def create_network(cli: str, name: str) -> str:
    return join((cli, "network", "create", name))


def replace_container(manual_commands: ManualCommands, name: str, keep_as: str, create: str) -> str:
    """Keep a container stopped under another name, and `create` one in its place. `recover` starts it, not this command."""
    return _chain_commands(stop_and_rename_command(manual_commands, name, keep_as), create)


def swap_rancher_for_plain_etcd(
    manual_commands: ManualCommands, cli: str, rancher: Container, name: str, image: str
) -> str:
    """Stop Rancher's single container, and create a plain etcd on its data. `recover` starts it, not this command."""
    quota = rancher.config.quota_backend_bytes if rancher.config is not None else 0
    options = ("--name", name, "--label", f"{STANDS_IN_FOR}={rancher.name}", "--restart", "unless-stopped")
    network = () if rancher.network in ("", "default", "bridge") else ("--network", rancher.network)
    etcd = ("--entrypoint", "etcd", image, "--data-dir=/data", *([f"--quota-backend-bytes={quota}"] if quota else []))
    return _chain_commands(
        manual_commands.stop(rancher.name),
        join((cli, "create", *options, *network, "-v", f"{rancher.data_path}:/data", *etcd)),
    )


def switch_back_to_rancher(manual_commands: ManualCommands, name: str, rancher: str) -> str:
    """Remove the etcd that has stood in for Rancher's, and start Rancher."""
    return _chain_commands(manual_commands.stop(name), manual_commands.remove(name), manual_commands.start(rancher))


def rename_data_dir_command(data: DataDir | None, suffix: str, *, after: str = "") -> str:
    """Rename a member's data and a separate WAL directory, `after` the command that stops its etcd."""
    places = [f"{data.real if data is not None else DEFAULT_DATA}/member", *([data.wal] if data and data.wal else [])]
    return _chain_commands(after, *(join(("mv", place, f"{place}.{suffix}")) for place in places))


def move_file(path: str, to: str) -> str:
    """Rename a file or a directory."""
    return join(("mv", path, to))


def end_process(pid: str, *, force: bool = False) -> str:
    """Ask a process to exit, or with `force` kill it."""
    return join(("kill", "-9", pid) if force else ("kill", pid))


def mount(point: str) -> str:
    """Mount a filesystem that /etc/fstab lists."""
    return join(("mount", point))


def unmount(point: str) -> str:
    return join(("umount", point))


def make_directory(path: str) -> str:
    """Create an empty directory."""
    return join(("mkdir", "-p", path))


def change_owner(owner: str, paths: Sequence[str]) -> str:
    """Give files, and directories with their contents, to etcd's user."""
    return join(("chown", "-R", owner, *paths))


def install_staged(work: str, data: str) -> str:
    """Move the data that a reseed has staged in `work` into the empty data directory."""
    return _chain_commands(join(("mv", f"{work}/member", f"{data}/member")), join(("rmdir", work)))


def _format_etcdctl_command(manual_commands: ManualCommands, instance: Container | None, words: str) -> str:
    return manual_commands.etcdctl(instance, words) if instance is not None else f"etcdctl {words}"


def update_peer_urls_command(
    manual_commands: ManualCommands, instance: Container | None, urls: Iterable[tuple[int, Sequence[str]]]
) -> str:
    """Give members, by id, new peer URLs."""
    updates = (f"member update {hex_id(member)} --peer-urls={quote(','.join(new))}" for member, new in urls)
    return _chain_commands(*(_format_etcdctl_command(manual_commands, instance, words) for words in updates))


def cancel_downgrade(manual_commands: ManualCommands, instance: Container | None) -> str:
    return _format_etcdctl_command(manual_commands, instance, "downgrade cancel")


def delete_prefix(manual_commands: ManualCommands, instance: Container | None, prefix: str) -> str:
    """Delete every key with a prefix. That can take longer than etcdctl's default of five seconds."""
    return _format_etcdctl_command(manual_commands, instance, f"--command-timeout=5m del --prefix {quote(prefix)}")


def restart_unit(name: str) -> str:
    """Restart a systemd unit whose settings were edited."""
    return _chain_commands("systemctl daemon-reload", join(("systemctl", "restart", name)))


def start_unit(name: str, *, masked: bool = False, with_kubelet: bool = False) -> str:
    """Start a systemd unit.

    `with_kubelet` is for the kubelet's container engine. The kubelet exits while that is down, and would still count as
    failing until systemd's next attempt.
    """
    unmask = join(("systemctl", "unmask", name)) if masked else ""
    restart = "systemctl restart kubelet" if with_kubelet else ""
    return _chain_commands(unmask, join(("systemctl", "start", name)), restart)


def end_restart_delay(containers: Sequence[str], *, of_kubelet: bool) -> str:
    """Start the control plane components that wait: these containers of Docker, and the kubelet's static pods."""
    docker = join(("docker", "restart", *containers)) if containers else ""
    return _chain_commands(docker, "systemctl restart kubelet" if of_kubelet else "")


def enable_unit(name: str) -> str:
    """Make a systemd unit start at boot."""
    return join(("systemctl", "enable", name))


def disable_unit(name: str) -> str:
    """Stop a systemd unit, and keep it from starting at boot."""
    return join(("systemctl", "disable", "--now", name))


def unblock_unit_command(name: str, *, start: bool) -> str:
    """Remove the drop-in with which a run has blocked a unit."""
    return _chain_commands(
        join(("rm", blocking_drop_in_path(name))), "systemctl daemon-reload", start_unit(name) if start else ""
    )


def toggle_cron_lines(file: str, disable_pattern: str = "") -> str:
    """Comment out the lines of a cron file that match the pattern `disable_pattern`. Without one, restore all such lines."""
    return join(("sed", "-i", f"/{disable_pattern}/s/^/{MARK}/" if disable_pattern else f"s/^{MARK}//", file))


def kubeadm_renew_certificates() -> str:
    """Have kubeadm renew the host's certificates from the same CAs, all but the kubelet's."""
    return "kubeadm certs renew all"


def kubeadm_renew_kubelet(config: str, node: str, address: str) -> str:
    """Have kubeadm write the kubelet a new kubeconfig, for the API server at `address`."""
    write = (
        f"kubeadm init phase kubeconfig kubelet {join(('--node-name', node, '--apiserver-advertise-address', address))}"
    )
    return _chain_commands(move_file(config, f"{config}.expired"), f"{write} {_OFFLINE}", "systemctl restart kubelet")


def kubeadm_reissue_peer_cert(certificate: str, key: str, node: str, address: str) -> str:
    """Have kubeadm issue etcd's peer certificate for an address, which only a configuration can give it.

    `kubeadm certs renew` would keep the names of the old one. The key is beside the certificate.
    """
    return _kubeadm_reissue(posixpath.dirname(certificate or key), node, address, {"peer": ()})


def kubeadm_reissue_etcd_certs(
    directory: str, node: str, address: str, *, server_names: Sequence[str] = (), peer_names: Sequence[str] = ()
) -> str:
    """Have kubeadm issue etcd's server and peer certificates for a new address, and for these further names."""
    return _kubeadm_reissue(directory, node, address, {"server": server_names, "peer": peer_names})


def _kubeadm_reissue(directory: str, node: str, address: str, names: Mapping[str, Sequence[str]]) -> str:
    """Issue certificates in a directory of their own, and only then copy them over the old ones, which get a suffix.

    The line has no `$`, `"` or backslash, so that it can be printed in double quotes.
    """
    new, config = f"{_NEW_PKI}/etcd", f"{_NEW_PKI}/config"
    edits = [f"s/1.2.3.4/{address}/", f"s/ name: .*/ name: {node}/", f"s,/etc/kubernetes/pki,{_NEW_PKI},"]
    if extra := ", ".join(f"{kind}CertSANs: [{', '.join(more)}]" for kind, more in names.items() if more):
        edits += [f"s/ local:/& {{{extra}}}/", "/dataDir:/d"]
    return _chain_commands(
        make_directory(new),
        join(("ln", "-sf", f"{directory}/ca.crt", f"{directory}/ca.key", new)),
        f"kubeadm config print init-defaults >{config}",
        join(("sed", "-i", "; ".join(edits), config)),
        *(f"kubeadm init phase certs etcd-{kind} --config {config}" for kind in names),
        f"cp --backup=numbered {' '.join(f'{new}/{kind}.*' for kind in names)} {quote(directory)}",
        f"rm -r {_NEW_PKI}",
    )


def kubeadm_reissue_api_server_cert(address: str, names: Sequence[str]) -> str:
    """Have kubeadm issue the API server's certificate for an address and these names, which need no escape in double quotes.

    In its own directory kubeadm would keep the old certificate, and exit with 0.
    """
    pki = f"{KUBEADM_DIRECTORY}pki"
    return _chain_commands(
        make_directory(_NEW_PKI),
        f"ln -sf {pki}/ca.crt {pki}/ca.key {_NEW_PKI}",
        f"kubeadm init phase certs apiserver --cert-dir {_NEW_PKI} {_OFFLINE} "
        f'--apiserver-advertise-address {quote(address)} --apiserver-cert-extra-sans "{",".join(names)}"',
        f"cp --backup=numbered {_NEW_PKI}/apiserver.crt {_NEW_PKI}/apiserver.key {pki}",
        f"rm -r {_NEW_PKI}",
    )


def change_addresses_on_node(files: Sequence[str], addresses: Mapping[str, str], lost: str) -> str:
    """Replace addresses in a Kubernetes node's files. The copies go outside the kubelet's directory, or they would run too."""
    return _chain_commands(*_back_up_and_replace(join(files), addresses, lost), "systemctl restart kubelet")


def change_addresses_in_config_maps(addresses: Mapping[str, str], lost: str) -> str:
    """Replace addresses in the ConfigMaps that kube-proxy, joins and upgrades read, and have kube-proxy read its own."""
    kubectl, file = f"kubectl --kubeconfig {KUBEADM_DIRECTORY}admin.conf", "/root/config-maps.yaml"
    get = f"{kubectl} get configmap --ignore-not-found -o yaml"
    read = f"{get} -n kube-system kube-proxy kubeadm-config && echo --- && {get} -n kube-public cluster-info"
    return _chain_commands(
        f'sh -c "({read}) >{file}"',
        *_back_up_and_replace(file, addresses, lost),
        f"{kubectl} replace --validate=false -f {file}",
        f"rm {file}",
        # Unlike a restart of the DaemonSet, this also succeeds in a cluster without kube-proxy.
        f"{kubectl} delete pod -n kube-system -l k8s-app=kube-proxy --wait=false",
    )


def _back_up_and_replace(files: str, addresses: Mapping[str, str], lost: str) -> list[str]:
    """Return the commands that copy files to a directory named after the `lost` address, and then replace whole addresses.

    A repetition numbers the earlier copies. A setting for tokens keeps its address, which kubeadm's configuration has
    on the line after its name. The script is in double quotes, so that the whole line can be printed in single ones.
    """
    backup = quote(f"/root/before-{lost}")
    edits = [f"/name:.*({TOKEN_SETTINGS})/N", f"/{TOKEN_SETTINGS}/b"]
    for old, new in addresses.items():  # before `=`, it is a member's name
        edits.append(rf"s@({_BEFORE_ADDRESS}){old.replace('.', '[.]')}([^0-9=]|$)@\1{new}\3@g")
    return [
        f"mkdir -p -m 700 {backup}",
        f"cp -p --backup=numbered {files} {backup}",
        f'sed -Ei "{"; ".join(edits)}" {files}',
    ]


def change_address_in_manifest(name: str, old: str, new: str) -> str:
    """Replace an address in a static pod's URLs. The copy goes outside the kubelet's directory, or it would run too."""
    file = manifest_file_name(name)
    return _copy_and_change_address(f"{MANIFESTS}/{file}", f"{posixpath.dirname(MANIFESTS)}/{file}.{old}", old, new)


def change_address_in_settings(path: str, unit: str, old: str, new: str) -> str:
    """Replace an address in a service's URLs, and stop it. A restart would hang until there is a quorum."""
    return _chain_commands(_copy_and_change_address(path, f"{path}.{old}", old, new), join(("systemctl", "stop", unit)))


def _copy_and_change_address(path: str, copy: str, old: str, new: str) -> str:
    return _chain_commands(join(("cp", "-pn", path, copy)), join(("sed", "-i", f"s,//{old}:,//{new}:,g", path)))


def restore_server_snapshot(program: str, unit: str, data_dir: str, snapshot: str) -> str:
    """Restore a snapshot with k3s or RKE2 itself, which also replaces the server's certificates."""
    reset = (program, "server", f"--data-dir={data_dir}", "--cluster-reset", f"--cluster-reset-restore-path={snapshot}")
    return _chain_commands(join(("systemctl", "stop", unit)), join(reset), start_unit(unit))


def kubeadm_prepare_join() -> str:
    """Have kubeadm upload the control plane's certificates, and print their key and a join command with a new token."""
    # Without a configuration, this phase looks up the latest release, and fails on a host without a default route.
    upload = "kubeadm init phase upload-certs --upload-certs --config /dev/stdin"
    # Given admin.conf's default path, a kubeadm with kubernetes#138449 calls that configuration's placeholder, 1.2.3.4.
    # Under any other spelling, every version calls the server in the file, as `token create` does.
    with_option = f"{upload} --kubeconfig /etc/kubernetes/./admin.conf"
    has_option = "kubeadm init phase upload-certs -h | grep -q kubeconfig"  # from 1.20 on
    return _chain_commands(
        f"kubeadm config print init-defaults | if {has_option}; then {with_option}; else {upload}; fi",
        "kubeadm token create --print-join-command",
    )


def kubeadm_join_options(address: str) -> str:
    """Return the options that make that join command add a control plane node, whose etcd is at `address`."""
    return join(("--control-plane", "--certificate-key", "KEY", "--apiserver-advertise-address", address))


def rke_rotate_certificates() -> Local:
    """Have RKE issue new certificates from the same CA; typed where cluster.yml is."""
    return Local("rke cert rotate")


def rke_up() -> Local:
    """Reconcile an RKE cluster with cluster.yml; typed where that file is.

    Print it only while a quorum of the listed hosts has data. RKE starts a listed host that has none with
    `--initial-cluster-state=new`, and a majority of such hosts forms an empty cluster. It knows a host by its address,
    and replaces one whose address has changed, for which the others need a quorum.
    """
    return Local("rke up")


def rke_restore_snapshot(name: str) -> Local:
    """Have RKE restore `NAME.zip` and rebuild the cluster; typed where cluster.yml is. It accepts hosts at new addresses."""
    return Local(join(("rke", "etcd", "snapshot-restore", "--name", name)))


def receive_private_file(file_name: str) -> str:
    """Write the standard input to a file in the login's home directory, which only its owner may read."""
    return f"umask 077; cat >{quote(file_name)}"


def install_program(name: str) -> str:
    """Install a program from the login's home directory."""
    return _chain_commands(join(("install", "-m", "755", name, f"/usr/local/bin/{name}")), join(("rm", name)))


def place_rke_snapshot(file_name: str) -> str:
    """Move a zip from the login's home directory to where RKE looks for it."""
    return _chain_commands(make_directory(RKE_SNAPSHOTS), join(("mv", "-n", file_name, RKE_SNAPSHOTS)))


RKE_STATE_FILE = "cluster.rkestate"


def rename_rke_state() -> Local:
    """Give RKE's state file in the current directory a name that no file has, however often this is typed."""
    return Local(f'mv {RKE_STATE_FILE} "$(mktemp {RKE_STATE_FILE}.before-XXXXXX)"')


def extract_rke_state(archive: str) -> Local:
    """Write RKE's state file from a zip into the current directory, with its stored mode, unless one is there."""
    return Local(join(("unzip", "-n", archive, RKE_STATE_FILE)))
