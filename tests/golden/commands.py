"""Every command that is ever sent to a node, with arguments of every kind: its script, and how long and how much it may take.

Whether a script does what it should is judged by running it (tests/shell, tests/snapshots); here it is held as it is, so
that a change of one of them, or of a limit, is seen by whoever reads the difference.
"""

from collections.abc import Callable, Iterator
from dataclasses import replace
from itertools import takewhile
from pathlib import Path
from typing import Any

from fleetrecover.etcd.bump import Patch
from fleetrecover.etcd.log import Append, HardState
from fleetrecover.etcd.pages import MetaPage
from fleetrecover.etcd.pair import Base, BaseKind, DataPair
from fleetrecover.etcd.seed import Piece
from fleetrecover.model import Command
from fleetrecover.runtime.containers import Containers
from fleetrecover.runtime.systemd import Systemd
from fleetrecover.shell import (
    actions,
    activity,
    bump,
    busy,
    causes,
    containers,
    data_users,
    distributions,
    election,
    etcdctl,
    evidence,
    history,
    inspect,
    kept,
    kubelet,
    kubernetes,
    login_shell,
    node_programs,
    packed,
    peer_copy,
    peer_port,
    pods,
    probes,
    programs,
    rancher,
    restore,
    salvage,
    schedule,
    search,
    seed,
    services,
    snapshots,
    space,
    supervisors,
    symptoms,
    syntax,
    trial,
    units,
    wal_dir,
)
from fleetrecover.shell.base import Action, Probe
from fleetrecover.shell.paths import RunPaths
from fleetrecover.shell.probes import read_file_part
from fleetrecover.shell.restore import RestoredIdentity
from fleetrecover.shell.schedule import SchedulePaths
from fleetrecover.systemd.unit import UnitSpec
from tests.fakes.nodes import make_container
from tests.golden.texts import readable

PLAIN = RunPaths("/d.keep", "r1")
APART = RunPaths("/d.keep", "r1", "/fast/wal")
PLACES = (("", PLAIN), (" wal apart", APART))
CTL = etcdctl.Etcdctl(Containers(), "etcd", "https://127.0.0.1:2379", ("/ca.pem", "/cert.pem", "/key.pem"))
BARE = etcdctl.Etcdctl(Containers("podman"), "etcd-1", "http://127.0.0.1:2379")
WHERE = SchedulePaths("/opt/rke/etcd-snapshots")
ONE = RestoredIdentity("n1", ("https://a:2380", "https://b:2380"), (("n1", ("https://a:2380",)), ("n2", ("u",))), "t")
APPEND = Append("0.wal", 512, b"\0record", True, HardState(2, 1, 9))
SHELL_ODD = "it's $HOME; a b"
"""A word that must be quoted wherever it stands."""

FILES = sorted(Path(syntax.__file__).with_name("scripts").iterdir())

Made = tuple[str, Any]


def _actions() -> Iterator[Made]:
    a = actions
    for odd, paths in PLACES:
        yield f"adopt{odd}", a.install_verified_copy(paths, "/d")
        yield f"copy_original{odd}", a.make_working_copy(paths, "/d", need=5000)
        yield (
            f"keep_elsewhere{odd}",
            a.back_up_to_work_dir(Containers("docker").in_use_guard, paths, "/d", work_dir="/w", need=5000),
        )
        yield f"move_aside{odd}", a.move_data_to_backup(Containers("docker").in_use_guard, paths, "/d")
        yield f"put_data_back{odd}", a.restore_original_data(Containers("docker").in_use_guard, paths, "/d")
        yield f"reunite{odd}", a.restore_separated_wal(Containers("docker").in_use_guard, paths, "/d")
        yield f"remove_run{odd}", a.remove_run(paths)
        yield f"ensure_data_dir{odd}", a.ensure_data_dir("/d", "1000:1000", "0700", "system_u:object_r:x", paths)
        yield f"append_to_wal{odd}", a.append_to_wal(paths, APPEND)
    yield "adopt another part", a.install_verified_copy(PLAIN, SHELL_ODD, "restored")
    yield "move_aside another part", a.move_data_to_backup(Containers("podman").in_use_guard, APART, "/d", "withdrawn")
    yield "as_data", a.copy_data_dir_access("/d", "/x")
    yield "beat", a.write_lock_heartbeat(PLAIN, "token", 3)
    yield "break_hold", a.break_lock(PLAIN, "dead")
    yield "copy_original reflink", a.make_working_copy(PLAIN, "/d", need=5000, reflink=True)
    yield "enough", a.require_free_space("/d.keep", 5000)
    yield "install_received", a.install_received_database(SHELL_ODD, 87)
    yield "ensure_data_dir nothing known", a.ensure_data_dir("/d", None, None)
    yield "install_file", a.install_file(f"/ssl/{SHELL_ODD}", "52034:52034")
    yield "bring_record", a.move_run_dir_to_data_disk(PLAIN, "/spare/r1")
    yield "mark", a.mark_run_state(PLAIN, "finished")
    yield "mark undone", a.mark_run_state(PLAIN, "undone")
    yield "mark undoing", a.mark_undo_open(PLAIN, "raise")
    yield "unmark undoing", a.remove_undo_mark(PLAIN)
    yield "inherit_stopped", a.inherit_stopped_dependents(PLAIN, replace(PLAIN, run="r0"))
    yield "open_run", a.create_run_dir(PLAIN, {"run": "r1", "survivor": "n1"})
    yield "probe_reflink", a.probe_reflink(PLAIN)
    yield "release_hold", a.release_lock(PLAIN, "token")
    yield "rename_part", a.rename_run_subdir(PLAIN, "partial", "work")
    yield "still_held", a.check_lock_held()
    yield "take_hold", a.acquire_lock(PLAIN, {"run": "r1"}, "token")
    yield "write_proof", a.write_proof(PLAIN, {"revision": 30})
    yield "guarded", a.mark_run_state(PLAIN, "finished").guard_with_lock(PLAIN.lock_dir, "token")
    yield "guarded ends alone", a.make_working_copy(PLAIN, "/d", need=5000).guard_with_lock(PLAIN.lock_dir, "token")


def _containers() -> Iterator[Made]:
    c = containers
    for odd, paths in PLACES:
        yield f"record_containers{odd}", c.record_containers("docker", paths, ["c1", "c2"], "/d")
    yield "data_users", data_users.find_data_users(data_users.refuse_containers_on_data("docker", "/d", "/fast/wal"))
    yield "fence", c.fence_container("docker", "c1", "etcd", "etcd.kept")
    yield "fence paused", c.fence_container("docker", "c1", "etcd", "etcd.kept", paused=True)
    yield "give_name_back", c.restore_container_name("docker", "c1", "etcd.kept", "etcd")
    yield "load_image", c.load_image("docker", "reg/etcd:v3", "sha256:1")
    yield "load_image by digest", c.load_image("docker", "reg/etcd@sha256:2", "sha256:1")
    yield "load_image by its id", c.load_image("docker", "sha256:1", "sha256:1")
    yield "load_image nothing known", c.load_image("docker", "reg/etcd:v3", "")
    yield "put_container_back", c.restore_container("docker", "c1", "etcd", "always", start=True)
    yield "put_container_back stays stopped", c.restore_container("docker", "c1", "etcd", "no", start=False)
    yield "record_containers none", c.record_containers("docker", PLAIN, [], "/d")
    yield "remove_container", c.remove_container("docker", "etcd-q", "fleetrecover.run", "r1")
    yield "remove_kept_container", c.remove_backup_container("docker", "c1", "etcd.kept")
    yield "restart_container", c.restart_container("docker", "etcd")
    yield (
        "make_container",
        c.create_container_from_argv("etcd", ["docker", "run", SHELL_ODD], ["A=secret", "B=2"], ["docker", "run", "*"]),
    )
    yield (
        "make_container no environment",
        c.create_container_from_argv("etcd", ["docker", "run"], [], ["docker", "run"]),
    )
    yield (
        "unless_there",
        c.skip_if_container_exists(
            "docker", "etcd", c.create_container_from_argv("etcd", ["docker", "create"], [], [])
        ),
    )
    yield "save_image", c.save_image("docker", "reg/etcd:v3")
    yield "set_restart_policy", c.set_restart_policy("docker", "etcd", "on-failure:5")
    yield "start_existing", c.start_container("docker", "etcd")
    yield "start_original", c.start_original_container("docker", "c1", "etcd", "always")
    yield "stop_container", c.stop_container("docker", "etcd")
    yield "cli_version", c.read_runtime_version("docker")
    yield "cli_version of podman", c.read_runtime_version("/usr/bin/podman")
    yield "container_logs", c.read_container_logs("docker", "etcd")
    yield "etcd_process", c.read_etcd_process("c" * 64)
    yield "container_state", c.inspect_container("docker", "etcd")
    yield "containers", c.inspect_etcd_containers("docker", "etcd")
    yield "engine_info", c.read_engine_info("docker")
    yield "has_image", c.read_image_id("docker", "reg/etcd:v3")
    yield "etcd_images", c.list_etcd_images("docker")
    yield "missing_networks", c.find_missing_networks("docker", ["shop", SHELL_ODD])
    yield "images", c.inspect_images("docker", ["sha256:1", "sha256:2"])
    yield "images none", c.inspect_images("docker", [])
    yield "refuse_running", c.refuse_data_in_use("docker", "/d")
    yield "refuse_running wal apart", c.refuse_data_in_use("docker", "/d", "/fast/wal")


def _busy() -> Iterator[Made]:
    yield "claim", busy.claim_busy_marker("/d.keep/hold", "fence", 60.0, refusal_code=98)
    yield (
        "claim odd names",
        [
            line
            for name in ("", "a b/ä_.-" + "x" * 80)
            for line in busy.claim_busy_marker("/h", name, 7.0, refusal_code=98)
        ],
    )
    yield "clear_stale", busy.clear_stale_marker("/d.keep", "/d.keep/hold")
    yield "mark_of", busy.busy_marker_path("/d.keep/hold")
    yield "old_mark_of", busy.legacy_busy_marker_path("/d.keep/hold")


def _etcdctl() -> Iterator[Made]:
    for odd, ctl in (("", CTL), (" plain", BARE)):
        yield f"Etcdctl.question{odd}", ctl.build_query("get", ["get", SHELL_ODD])
        yield f"Etcdctl.question no json{odd}", ctl.build_query("get", ["get", "k"], timeout=7, json=False)
        yield f"Etcdctl.status{odd}", ctl.query_status()
        yield f"Etcdctl.health{odd}", ctl.query_health()
    yield "Etcdctl.status patient", CTL.query_status(9)
    yield "Etcdctl.health patient", CTL.query_health(9)
    yield "insisting", etcdctl.with_retries_on_node(CTL.query_health().command, final_error=etcdctl.ALARMED)
    yield "Etcdctl.members", CTL.list_members()
    yield "Etcdctl.alarms", CTL.list_alarms()
    yield "Etcdctl.hashkv", CTL.hashkv(30)
    yield "Etcdctl.hash_keys", CTL.hash_keys(30)
    yield "Etcdctl.key_count", CTL.count_keys()
    yield "Etcdctl.add", CTL.add_member("n2", ["https://b:2380", "https://c:2380"], learner=False)
    yield "Etcdctl.add learner", CTL.add_member("n2", ["https://b:2380"], learner=True)
    yield "Etcdctl.remove", CTL.remove_member(0xBEEF)
    yield "Etcdctl.update", CTL.update_peer_urls(0xBEEF, ["https://b:2380", "https://c:2380"])
    yield "Etcdctl.promote", CTL.promote_learner(0xBEEF)
    yield "Etcdctl.revision", CTL.query_revision()
    yield "Etcdctl.keys_from", CTL.list_keys_from(b"/registry/", 100)
    yield "Etcdctl.values_from", CTL.read_values_from(b"/registry/", 100, 500)
    yield "Etcdctl.disarm", CTL.disarm_alarms()
    yield "transaction", history.build_txn_command(CTL, "read-keys")
    yield "create_keys", history.create_keys(CTL)


def _evidence() -> Iterator[Made]:
    files = evidence.CertificateFiles("/c.pem", "/k.pem", "/ca.pem")
    yield "certificates", evidence.read_certificate_files([files])
    yield "notable_lines", symptoms.read_notable_log_lines(containers.read_container_logs("docker", "etcd").command)
    log = containers.read_container_logs("docker", "etcd").command
    yield "with_log_file", symptoms.read_log_and_file(log, SHELL_ODD, 50)
    yield "with_last_cleaned_run", symptoms.read_log_and_last_clean_time(log)
    yield "flush_times", symptoms.query_flush_times("https://127.0.0.1:2379", files)
    yield "peer_callers", symptoms.find_peer_port_callers(2380, on_host_network=False)
    yield "stoppers", symptoms.find_what_stops_etcd()
    yield "last_exit", symptoms.read_last_unit_exit("k3s")
    yield "pod_stops", symptoms.read_pod_stop_causes()
    yield "leads_nowhere", causes.probe_address_unreachable("10.0.0.9", 2380)
    service = replace(make_container(1, 3), state="exited", spec=UnitSpec("etcd", ("etcd",), user=SHELL_ODD))
    yield "missing_user", causes.find_missing_user(service)
    yield "leased_keys", history.list_leased_keys("/var/lib/etcd/member/snap/db", 1 << 20)
    yield "listen", peer_port.listen_on_port(2380, 2)
    peer_files = evidence.CertificateFiles("/peer.pem", "/peer-key.pem", "/ca.pem")
    yield "query_port", peer_port.query_port("10.0.0.2", 2380, "/members", peer_files, needs_tls=True)
    yield "foreign_files", symptoms.find_files_not_owned_by("etcd", [SHELL_ODD], ["/key.pem"])
    for odd, wal in (("", ""), (" wal apart", "/fast/wal")):
        yield f"kept_files{odd}", evidence.list_backup_files("/d/member", wal)
        yield f"made{odd}", evidence.read_wal_creation_time("/d/member", wal)
        yield f"signs{odd}", evidence.read_last_write_times("/d/member", wal)
    yield "launcher", causes.read_launcher_state(["crio", "containerd"])
    yield "kubelet_error", causes.read_rke2_kubelet_error("/var/lib/rancher/rke2/server")
    yield "pod_setup", causes.read_pod_setup()
    yield "traces", search.find_etcd_processes_and_units()
    yield "rancher etcd_on", rancher.read_rancher_etcd_process(SHELL_ODD, {})
    yield "rancher has_member_data", rancher.probe_default_member_data()
    yield "changed_since_start", causes.probe_changed_since_start(["/ca.pem", SHELL_ODD], None)
    yield "kubeadm_certificates", causes.read_kubeadm_certificates()
    yield "moved_control_plane", causes.read_moved_control_plane()
    yield "local_addresses", evidence.read_local_addresses()
    yield "host_addresses", evidence.read_host_addresses()
    yield "other_databases", evidence.find_other_databases("/d", ["/m", SHELL_ODD])
    yield "ports", evidence.probe_tcp_ports([("n1", "10.0.0.1", 2380), ("n2", "::1", 2380)])


def _managers() -> Iterator[Made]:
    yield "starters", supervisors.find_supervisors()


def _probes() -> Iterator[Made]:
    yield "stamps", probes.read_file_stamps("/d/member")
    yield "stamps wal apart", probes.read_file_stamps("/d/member", "/fast/wal")
    p = probes
    for odd, wal in (("", ""), (" wal apart", "/fast/wal")):
        yield f"data_listing{odd}", p.list_data_dir("/d", wal)
        yield f"member_files{odd}", p.list_member_files("/d/member", wal)
        yield f"files_of_member{odd}", p.list_member_files_script(wal)
    yield "file_bytes", p.read_file_head(SHELL_ODD)
    yield "file_bytes bounded", p.read_file_head("/f", 100)
    yield "machine", p.read_machine_identity()
    yield "missing_programs", node_programs.find_missing_programs()
    yield "api_server", kubernetes.query_api_server()
    yield "delayed_components", kubernetes.read_delayed_components(kubernetes.COMPONENTS)
    yield "start_delayed", kubernetes.restart_delayed_containers(kubernetes.COMPONENTS)
    yield "kubelet_change", kubelet.read_kubelet_change()
    yield "pod_containers", kubelet.list_pod_containers(kubernetes.API_SERVER)
    yield "kubelet_waits", kubelet.will_kubelet_wait()
    yield "restart_kubelet", kubelet.restart_running_kubelet()
    yield "restart_kubelet for etcd", kubelet.restart_kubelet_for_etcd(kills_api_server=True)
    yield "end_api_server", kubelet.kill_api_server()
    yield "controller_manager", kubernetes.read_controller_manager_state()
    yield "pause_controllers", kubernetes.pause_controllers("fleetrecover undelete --namespace shop")
    yield "renew_pause", kubernetes.renew_pause("token")
    yield "resume_controllers", kubernetes.resume_controllers()
    yield "root_pages", history.read_meta_and_root_pages(SHELL_ODD)
    yield "encryption_keys", kubernetes.read_encryption_key_names("docker")
    yield "missing_files", p.find_missing_files(["/a", SHELL_ODD])
    yield "ranges", p.read_byte_ranges("/f", [(0, 1000), (4096, 5)])
    yield (
        "restart_policy",
        [
            inspect.restart_policy_from_inspect(
                {"HostConfig": {"RestartPolicy": {"Name": name, "MaximumRetryCount": count}}}
            )
            for name, count in (("on-failure", 5), ("on-failure", 0), ("always", 5), ("", 0))
        ],
    )
    yield (
        "restart_policy of nothing",
        [inspect.restart_policy_from_inspect(each) for each in ({}, {"HostConfig": None})],
    )
    yield "wal_file", p.read_wal_file("/f")
    yield "wal_outline", p.read_wal_outline("/f.wal")
    yield "wal_outlines", p.read_two_wal_outlines("/f.wal", 0, "/g.wal")
    yield "database_pages", p.read_database_pages("/f", [(0, 80)])
    yield "work_dir", p.probe_work_dir("/w")
    yield "file_times", history.read_file_times(SHELL_ODD)
    yield "etcd_is_working", activity.probe_etcd_activity()
    yield "written", activity.read_disk_usage(SHELL_ODD)
    yield "is_root", login_shell.probe_root_access()
    yield "engine_offer", login_shell.probe_root_via_engine("docker")


def _bump() -> Iterator[Made]:
    yield "content", bump.hash_unleased_keys(CTL)
    yield "content of a large database on 3.7", bump.hash_unleased_keys(CTL, values=False, pages=9, from_index=True)
    yield "write_record", bump.write_bump_record(PLAIN, "partial", {"revision": 7})
    yield "read_record", bump.read_bump_record(PLAIN)
    yield "snapshot_index", bump.read_latest_snap_index(PLAIN, "partial")
    yield "patch_database", bump.patch_database(PLAIN, "partial", [Patch(4096, b"a\0")])


def _peers() -> Iterator[Made]:
    files = evidence.CertificateFiles("/c.pem", "/k.pem", "/ca.pem")
    route = peer_copy.PeerRoute("10.0.0.2", 2380, files, files)
    yield "has_openssl", peer_copy.probe_openssl()
    yield "receive", peer_copy.receive_from_peer(PLAIN, "partial", 5000, route)
    yield "send", peer_copy.send_to_peer("/d/member", [("snap/db", 0, 4096), ("wal/0.wal", 56, 904)], route)
    yield (
        "call",
        election.trigger_election(election.ElectionCandidate("https://10.0.0.1:2380", 1, 2, 3, 4, 1, (2380,), files)),
    )


def _salvage() -> Iterator[Made]:
    pair = DataPair(Base(BaseKind.OWN, size=8192, sha256="ab" * 32), ("0.wal", "1.wal"), 512, "00ff", "1.snap")
    yield "intact_rows", salvage.verify_tree_and_read_rows(SHELL_ODD, MetaPage(4096, 3, 9, 7), 5, {b"key"})
    yield "file_part", read_file_part(SHELL_ODD, 10, 20)
    yield "begin", salvage.create_salvage_dirs(PLAIN, 5000)
    yield "copy_base", salvage.copy_base_database(PLAIN, SHELL_ODD, 8192)
    yield "receive_base", salvage.receive_base_database(PLAIN, 8192)
    yield "assemble", salvage.assemble_salvaged_data(PLAIN, pair, 9000)


PIECES = (
    Piece("member/snap/1.snap", 0, 700, 700),
    Piece("member/wal/0.wal", 56, 5000, 64_000_000, b"a\0", b"z"),
    Piece("member/wal/1 b.wal", 56, 100, 101, b"a"),
)


def _seed() -> Iterator[Made]:
    for odd, paths in PLACES:
        yield f"begin{odd}", seed.create_staging_dirs(paths, "partial", ["work", "booted"], need=5000)
        yield f"copy_database{odd}", seed.copy_database(paths, "/from/db", "partial", 3_000_000)
        yield f"receive{odd}", seed.receive_bundle(paths, "partial", 3_000_000 + sum(piece.size for piece in PIECES))
        yield f"settle{odd}", seed.build_staged_files(paths, "partial", "/d", PIECES, database=3_000_000)
        yield f"settle{odd} on the survivor", seed.build_staged_files(paths, "partial", "/d", PIECES, source="/from")
        yield f"throw_away{odd}", seed.remove_temporary_copy(paths, "work")
    yield "copy_database small", seed.copy_database(PLAIN, "/from/db", "partial", 5)
    yield "contents", seed.read_and_hash_ranges("/from", [("a", 0, 512)], [("b c", 64, 3_000_000)])
    yield "settle with zeros", seed.build_staged_files(paths, "partial", "/d", PIECES, database=3_000_000, zeros=500)
    yield "send", seed.send_ranges("/from", seed.ranges_for_every_host(3_000_000, PIECES))
    yield "send packed", seed.send_ranges("/from", seed.ranges_for_every_host(3_000_000, PIECES), packed=True)
    yield "receive packed", seed.receive_bundle(paths, "partial", 3_000_000, packed=True)
    yield "fetch", seed.fetch_ranges("/from", [("a", 0, 30), ("b", 100, 10)])
    yield "sample", seed.measure_sample_size("/from", [("a", 0, 30 << 20), ("b", 100, 10 << 20)], packed=False)
    yield "has_gzip", seed.probe_gzip()
    yield "noise", seed.download_random_sample()


def _shell() -> Iterator[Made]:
    yield "copied", syntax.copy_preferring_reflink("/a", "/b")
    yield "join", syntax.join(["a b", "c"])
    yield "octal", syntax.encode_octal_escapes(b"a\0")
    yield "printf", syntax.printf(b"a\0")
    yield "printf nothing", syntax.printf(b"")
    yield "quote", syntax.quote(SHELL_ODD)
    yield "write_file", syntax.write_file("/f", b"x")
    yield "write_file of a dash", syntax.write_file("-f", b"x", 0)
    yield "write_file any mode", syntax.write_file("/f", b"x", 0o7777)


def _snapshots() -> Iterator[Made]:
    s = snapshots
    for odd, paths in PLACES:
        yield f"adopt_restored{odd}", restore.install_restored_data(paths, "/d")
        yield f"restore_state{odd}", restore.read_restore_progress(paths)
    for odd, tool, by in (
        ("", restore.RestoreTool("etcdctl", False), 0),
        (" raised", restore.RestoreTool("etcdutl", True), 10**9),
    ):
        more: dict[str, Any] = {"size": 1 << 20, "bump": by, "owner": "0:0"}
        yield (
            f"restore_into{odd}",
            restore.restore_snapshot_into("docker", "etcd:v3", tool, PLAIN, "restored", ONE, **more),
        )
    yield "boot_proof", restore.boot_restored_trial("docker", "etcd:v3", PLAIN, "etcd-q", ["A=1"])
    yield "digest", s.hash_snapshot_file("/f", 1 << 20)
    yield "operating_system", restore.read_operating_system()
    yield "digest no checksum", s.hash_snapshot_file("/f", 1 << 20, checksum=False)
    yield "fetch", s.stream_file("/f", 1 << 20)
    yield "fetch_compressed", s.stream_file_compressed(SHELL_ODD, 1 << 20)
    zipped = packed.PackedDatabase(path=SHELL_ODD, offset=60, length=900, is_compressed=True, gzip_trailer=bytes(8))
    yield "summarize", packed.summarize_database(zipped, 1 << 20)
    yield "peek", packed.peek_into_database(zipped, 1 << 20)
    yield "unpack", s.unpack_snapshot("/f", 1 << 20, "ab" * 32, packed.format_unpack_command(zipped))
    yield "file_size", s.read_file_size("/f")
    script = schedule.build_schedule_script(
        "docker", CTL, "etcd", "/in/x", "/d/x", WHERE, schedule.Schedule(3600, 6, 86400)
    )
    yield "schedule_script", script
    yield (
        "schedule_script plain",
        schedule.build_schedule_script("podman", BARE, "etcd-1", "/in/x", "/d/x", WHERE, schedule.Schedule(60, 1)),
    )
    for means in ("systemd", "cron"):
        yield f"install_schedule {means}", schedule.install_schedule(WHERE, "echo\n", means, 300)
    yield "last_written", s.read_last_write_time("/d/member")
    yield "last_written wal apart", s.read_last_write_time("/d/member", "/fast/wal")
    yield "listing", s.list_snapshot_dir("/opt/rke/etcd-snapshots")
    yield "neighbours", restore.inspect_dependents("docker", ["kube-apiserver", "x"])
    yield "neighbours none", restore.inspect_dependents("docker", [])
    yield "prune_files", s.prune_files(["/a", "/b c"])
    yield "prune_files none", s.prune_files([])
    yield "brief listing", s.glance_at_snapshot_dir("/opt/rke/etcd-snapshots")
    yield "heads", s.read_file_heads(["/a b", "/c"])
    yield "read_snapshot_marks", kept.read_snapshot_marks(WHERE)
    yield "link_snapshot", kept.link_snapshot("/s/a b", "/kept/a b")
    yield "copy_snapshot", kept.copy_snapshot("/s/a b", "/kept/a b", 10**8, "n1")
    reserve = kept.reserve_room_for_etcd("/data", "/wal", beside_etcd=10**9, elsewhere=10**8, spares_pods=True)
    yield "copy_snapshot, on a tight disk", kept.copy_snapshot("/s/a b", "/kept/a b", 10**8, "n1", reserve)
    yield "move_snapshot", kept.move_snapshot("/s/a b", "/kept/a b", "/run/moved", may_be_other_disk=True)
    yield "move_snapshots_back", kept.move_snapshots_back("/run/moved", 812)
    yield "resolve_path", kept.resolve_path("/s/a b")
    yield "leave_token", kept.leave_token(["/a b", "/c"], ".token")
    yield "find_token", kept.find_token(["/a b", "/c"], ".token")
    yield "remove_token", kept.remove_token(["/a b", "/c"], ".token")
    yield "receive", s.receive_snapshot("/f", 1 << 20, "ab" * 32)
    yield "remove_file", s.remove_file("/f")
    yield "remove_staged_parts", restore.remove_staged_parts(PLAIN, with_snapshot=True)
    yield "inherit_snapshot", restore.inherit_snapshot(PLAIN, RunPaths(PLAIN.backup_root, "r0"))
    yield "create_stopped_list", restore.create_stopped_list(PLAIN)
    yield "remove_part", restore.remove_run_subdirs(PLAIN, "restored", "trial")
    yield "install_schedule first", schedule.install_schedule(WHERE, "echo\n", "cron", 300, db_size=10**8)
    yield "mark_snapshots", schedule.mark_snapshots(WHERE, "etcd", [schedule.LostRevisions(7)])
    yield "mark_snapshots recorded", schedule.mark_snapshots(WHERE, "etcd", [schedule.LostRevisions(7)], record="/a b")
    yield "narrow_marks", schedule.narrow_marks(WHERE, "/a b", 9)
    yield "mark_named_snapshots", schedule.mark_named_snapshots(WHERE, ["a b"])
    yield "record_installed_data", schedule.record_installed_data(WHERE, "etcd", "/a b")
    yield "read_when_runs_stopped", schedule.read_when_runs_stopped("rolling", ["/k/r1", "/k/r2"])
    yield "remove_schedule", schedule.remove_schedule(WHERE)
    yield "restore_tool", restore.detect_restore_tool("docker", "etcd:v3")
    yield "save_by_copy", s.save_snapshot_via_cp("docker", CTL, "/in/x", "/w/x", need=5000)
    yield "save_in_data_dir", s.save_snapshot_via_data_dir(CTL, "/in/x", "/d/x", "/w/x", need=5000)
    yield "schedule_status", schedule.read_schedule_status(WHERE)
    yield "scheduler", schedule.detect_scheduler()
    yield "start_neighbours", restore.start_dependent_containers("docker", ["kube-apiserver", "x"])
    yield "start_neighbours none", restore.start_dependent_containers("docker", [])
    yield "stop_neighbours", restore.stop_dependent_containers("docker", PLAIN, ["kube-apiserver", "x"])
    yield "systemd_units", [f"{name}:\n{text}" for name, text in schedule.build_timer_unit_files(WHERE, 300).items()]
    yield "write_note", restore.write_run_json_file(PLAIN, "restore.json", {"token": "t"})


def _space() -> Iterator[Made]:
    yield "compact", space.compact(CTL, 7)
    yield "defragment", space.defragment(CTL)
    yield "require_room", space.require_space_to_defragment("/d", 5000)
    yield "free_kib", space.read_free_kib("/d")
    yield "unless_free", space.check_free_kib("/d", 5000, syntax.sh(t"exit 69"))


def _trial() -> Iterator[Made]:
    yield "copy_for_trial", trial.copy_for_trial(PLAIN, "/d/member", "/d", need=5000)
    yield "copy_for_trial wal apart", trial.copy_for_trial(APART, "/d/member", "/d", need=5000, wal="/fast/wal")
    yield "remove_trials", trial.remove_trials("docker", "/d.keep")
    own = trial.TrialPaths("/d.keep", "trial-check-1")
    yield "create_trial_dir", trial.create_trial_dir(own, "token")
    yield "remove_trial_dir", trial.remove_trial_dir(own)
    yield "read_trial_heartbeat", trial.read_trial_heartbeat(own)
    yield "read_disk_bytes", trial.read_disk_bytes("/d")


def _pods() -> Iterator[Made]:
    yield "fence", pods.fence_pod("1f", "etcd", "etcd.fleetrecover-r1")
    yield "has_image", pods.read_image_digest(SHELL_ODD)
    yield "inside", [*pods.build_pod_exec_argv("etcd", [("A", "b c")], ["etcdctl", SHELL_ODD])]
    yield "let_start", pods.transfer_to_kubelet("etcd")
    yield "set_aside", pods.deactivate_manifest("1f", "etcd")
    yield "listing", pods.list_manifests()
    yield "listing of one", pods.list_manifests("etcd")
    yield "load_image", pods.load_image("etcd:1")
    yield "logs", pods.read_pod_logs("etcd", 5)
    yield "place", pods.activate_manifest("1f", "etcd", start=True)
    yield "offer", pods.offer_manifest("1f", "etcd", 3)
    yield "place stopped", pods.activate_manifest("1f", "etcd", start=False)
    yield "quiet", pods.refuse_etcd_using_data("/d", "/fast/wal")
    yield "record", pods.record_manifests(PLAIN, ["1f", "2e"], "/d")
    yield "remove", pods.remove_run_pod("etcd-quarantine-r1", "r1")
    yield "remove_kept", pods.remove_backup_manifest("1f", "etcd.fleetrecover-r1")
    yield "remove_trials", pods.remove_trials("/d.keep", "trial-")
    yield "restart", pods.restart_pod("etcd")
    yield (
        "run",
        pods.run_temporary_container(
            "q",
            "kind: Pod\n",
            "etcd:1",
            ["etcd:1", "q", "etcd"],
            ["--name=q", "etcd:1"],
            [f"A={SHELL_ODD}"],
            "ctr run …",
        ),
    )
    yield "save_image", pods.save_image("etcd:1")
    yield "run_once", [pods.run_image_program_once("etcd:1", ["etcdutl", SHELL_ODD], ("/a", "/b"))]
    yield "placed", pods.list_active_static_pods(["kube-apiserver", SHELL_ODD])
    yield "note_dependents", pods.record_running_dependents(PLAIN, ["kube-apiserver", SHELL_ODD])
    yield "restart_dependents", pods.restart_dependents(["kube-apiserver", SHELL_ODD])
    yield "start", pods.start_pod("etcd")
    yield "stop", pods.stop_temporary_container("etcd")
    yield "version", pods.read_pod_runtime_version()
    yield "write_manifest", pods.write_manifest("etcd", "kind: Pod\n", "the manifest")


def _units() -> Iterator[Made]:
    yield "drop_in", units.blocking_drop_in_path("etcd.service")
    yield "hold_unit", units.block_unit_start(PLAIN, "etcd.service")
    for remakes in (True, False):
        label = f"release_unit {'makes it anew' if remakes else 'starts it'}"
        yield label, units.release_unit("docker", PLAIN, "etcd.service", "etcd", remakes=remakes)
    for count in (0, 1, 3):
        targets = [(f"c{n}", f"etcd.kept{n}", bool(n)) for n in range(count)]
        yield f"stop_unit {count}", units.stop_unit("docker", PLAIN, "etcd.service", "etcd", targets)
    stop = units.stop_unit("docker", PLAIN, "etcd.service", "etcd", [])
    yield "block_and_stop_unit", units.block_and_stop_unit(PLAIN, "etcd.service", stop)
    yield "settle_dependent_units", units.settle_dependent_units()


def _wal_dir() -> Iterator[Made]:
    w = wal_dir
    for odd, paths in PLACES:
        yield f"back{odd}", w.restore_wal_from_backup(paths, "original")
        yield f"data_there{odd}", w.data_exists_condition(paths, "/d/member")
        yield f"empty{odd}", w.create_empty_wal_dir(paths, "/d")
        yield f"into_copy{odd}", w.copy_backup_wal_into(paths, "original", "/copy")
        yield f"out{odd}", w.move_wal_to_backup(paths, "original")
        yield f"out_to_fresh{odd}", w.move_wal_to_new_backup(paths)
        yield f"put{odd}", w.install_wal_of_copy(paths, "original")
        yield f"removed{odd}", w.remove_wal_backups(paths)
        yield f"reunite{odd}", w.move_separated_wal_back(paths, "/d", ["quiet"])
        yield f"same_place{odd}", w.refuse_changed_wal_dir(paths)
        yield f"withdraw{odd}", w.move_installed_wal_out(paths, "withdrawn")
    yield "filled", w.dir_not_empty_condition("/fast/wal")
    yield "into_copy_from", w.copy_wal_dir_into("/fast/wal", "/copy")


def _distributions() -> Iterator[Made]:
    yield "configuration", distributions.read_server_config(SHELL_ODD)
    yield "server_files", distributions.probe_server_files(SHELL_ODD)
    yield "server_checked", distributions.await_corruption_check()
    yield "readiness", distributions.probe_server_readiness("k3s", SHELL_ODD, 6443)
    yield "send_token", distributions.stream_server_token(SHELL_ODD)
    yield "begin_join", distributions.write_join_config(SHELL_ODD, "https://10.0.0.1:6443", "k3s.service")
    yield "end_join", distributions.remove_join_config(SHELL_ODD, "k3s.service")
    yield "has", programs.probe_etcd_binary("/usr/local/bin/etcd:v3.6.4")
    yield "save", programs.export_etcd_binaries("/usr/local/bin/etcd:v3.6.4")
    yield "load", programs.import_etcd_binaries("/usr/local/bin/etcd:v3.6.4")
    yield "install", distributions.install_etcd_binaries("/usr/local/bin", "3.6")
    yield (
        "members by curl",
        etcdctl.Etcdctl(Systemd(), "k3s", CTL.endpoint, ("/server/tls/etcd/ca", "c", "k")).list_members(),
    )
    yield "keep_bootstrap", distributions.back_up_bootstrap_files(PLAIN, "/s/db/etcd", SHELL_ODD)
    yield (
        "restore_bootstrap",
        distributions.restore_bootstrap_files(services.refuse_open_data_files, PLAIN, "/s/db/etcd", SHELL_ODD),
    )


def _services() -> Iterator[Made]:
    v = services
    made: dict[str, Any] = {
        "autostart": v.set_service_autostart("etcd", "always"),
        "autostart not": v.set_service_autostart("etcd", "no"),
        "by_name start": v.control_service("start", "etcd"),
        "by_name stop": v.control_service("stop", "etcd"),
        "by_name restart": v.control_service("restart", "etcd"),
        "fence": v.fence_service("etcd.service+1f", "etcd.kept"),
        "launch": v.launch_service(
            "etcd-q", files={"argv": "etcd\n@ID@"}, isolated=True, unit="[Service]\n", shown="etcd …"
        ),
        "launch one that stays": v.launch_service("etcd", files={}, isolated=False, unit="[Service]\n", shown="etcd …"),
        "listing": v.list_etcd_services("etcd"),
        "logs": v.read_service_logs("etcd", 5),
        "neighbours": v.read_dependent_services(["kube-apiserver", "x"]),
        "quiet": v.refuse_open_data_files("/d", "/fast/wal"),
        "record": v.record_services(PLAIN, ["etcd.service", "etcd.service+1f"], "/d"),
        "remove": v.remove_run_service("etcd-q", "r1"),
        "remove_kept": v.remove_backup_service("etcd.service+1f", "etcd.kept"),
        "remove_trials": v.remove_trials("/d.keep"),
        "rename": v.restore_service_name("etcd.service", "etcd.kept", "etcd"),
        "start_neighbours": v.start_dependent_services(["kube-apiserver", "x"]),
        "start_own": v.restore_and_start_service("etcd.service+1f", "etcd"),
        "start_own held": v.restore_and_start_service("etcd.service+1f", "etcd", start=False, block_autostart=True),
        "state": v.read_service_state("etcd"),
        "stop_neighbours": v.stop_dependent_services(PLAIN, ["kube-apiserver", "x"]),
        "version": v.read_systemd_version(),
    }
    yield from made.items()


MADE: dict[str, Callable[[], Iterator[Made]]] = {
    "actions": _actions,
    "bump": _bump,
    "busy": _busy,
    "peers": _peers,
    "salvage": _salvage,
    "containers": _containers,
    "etcdctl": _etcdctl,
    "evidence": _evidence,
    "managers": _managers,
    "probes": _probes,
    "seed": _seed,
    "services": _services,
    "distributions": _distributions,
    "shell": _shell,
    "snapshots": _snapshots,
    "space": _space,
    "trial": _trial,
    "pods": _pods,
    "units": _units,
    "wal_dir": _wal_dir,
}
"""What the functions of each module make, by the function's name and what is odd about its arguments."""


def told(value: Any) -> str:
    """A command with its limits and its script; lines and words as they are."""
    if isinstance(value, Probe):
        return told(value.command)
    if isinstance(value, Action):
        ends = ", ends with the connection" if value.ends_alone else ""
        return f"{told(value.command)}\nundo: {value.undo or '-'}{ends}"
    if isinstance(value, Command):
        shown = f"\nshown: {readable(value.shown)}" if value.shown and value.shown not in value.script else ""
        codes = ",".join(map(str, value.ok_codes))
        head = f"{value.name}: at most {value.timeout} s, {value.most} bytes, exit codes {codes}"
        return f"{head}{shown}\n{readable(value.script)}"
    return readable(value) if isinstance(value, str) else "\n".join(map(readable, value))


def _same_lines(one: list[str], other: list[str]) -> int:
    """How many lines both begin with."""
    return sum(1 for _ in takewhile(lambda pair: pair[0] == pair[1], zip(one, other, strict=False)))


LONG = 20
"""So many lines that a script begins with like one before it stand there alone."""


def _without_files(text: str) -> str:
    """Name each file of shell/scripts in place of its text, which is reviewed there."""
    for file in FILES:
        content = file.read_text().strip()
        text = text.replace(content, f"… {file.name}").replace(syntax.quote(content)[1:-1], f"… {file.name}")
    return text


def module_text(module: str) -> str:
    """All of one module."""
    scripts: dict[str, list[str]] = {}
    text = ""
    for label, value in MADE[module]():
        head, begin, script = _without_files(told(value)).replace("\r", "\\r").partition("set -eu\n")
        lines = script.split("\n")
        alike = [(_same_lines(lines, before), name) for name, before in scripts.items()]
        same, first = max(alike, key=lambda each: each[0], default=(0, ""))
        scripts[label] = lines
        if same >= LONG:
            lines = [f"# the first {same} lines are those of {first}", *lines[same:]]
        text += f"=== {label}\n{head}{begin}" + "\n".join(lines) + "\n\n"
    return text
