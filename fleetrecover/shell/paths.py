"""The paths of a run's files on a node. See docs/formats.md."""

import posixpath
from dataclasses import dataclass

from fleetrecover.facts import KEPT_INFIX, DataDir

LAST_CLEANED_RUN = "/run/fleetrecover-cleaned"
"""An empty file, dated to the end of the last run that `clean` has removed. The run's stops of etcd are still in the log."""
RUN_DROP_IN = "70-fleetrecover.conf"
"""The drop-in with which a run overrides the settings of etcd's unit."""
DEFAULT_DATA = "/var/lib/etcd"


def runs_root_for_absent_disk(data: str) -> str:
    """Return where runs are recorded while the disk of this data directory is absent. No data is ever moved there.

    >>> runs_root_for_absent_disk("/data/etcd/")
    '/var/lib/data-etcd.absent.fleetrecover'
    """
    return f"/var/lib/{data.strip('/').replace('/', '-')}.absent.fleetrecover"


@dataclass(frozen=True)
class RunPaths:
    """The paths of one run on one node.

    `backup_root` is `<data>.fleetrecover`, or `<data>/.fleetrecover` where the data directory is a filesystem of its own.
    The names tell how far the run is, so nothing else has to remember it:

    original/   the data as it was, moved here whole; never written to
    partial/    a copy that is being made, and whose commit index is being advanced
    work/       a copy that equals the original but for the advanced commit index
    booted/     the copy while the reset runs on it; dirty until it is called reset/
    reset/      the copy after a verified reset; `proof.json` has the state that it reported
    bumped/     the source of a reseed after a revision bump; removed when the run is closed
    discarded-ID/ data of an unfinished join
    withdrawn/  what the run had put in place, moved here by `undo`

    `wal` is the WAL's directory, links resolved, where etcd has one of its own: its data then is two directories, perhaps on
    two filesystems. What is moved whole (original, discarded-ID, withdrawn) has its WAL beside the WAL's directory, in
    `<wal>.fleetrecover/RUN/PART`, so that this is a rename, too; the link `wal-of-PART` says where. A copy is in one piece:
    its WAL is in its `member/wal` until it is installed.
    """

    backup_root: str
    run: str
    wal: str = ""

    @classmethod
    def from_data_dir(cls, data: DataDir | None, run: str) -> RunPaths:
        if data is None:
            return cls(DEFAULT_DATA + ".fleetrecover", run)
        return cls(data.backup_root, run, data.wal)

    @property
    def wal_backup_root(self) -> str:
        """The backup directory for WALs, if etcd has a separate WAL directory."""
        return f"{self.wal}.fleetrecover"

    def wal_backup_path(self, part: str) -> str:
        """Return the path of the separate WAL of a moved part."""
        return posixpath.join(self.wal_backup_root, self.run, part)

    def wal_link(self, part: str) -> str:
        """Return the path of the link to that part's WAL. It dangles if the part has no WAL."""
        return self.path_of(f"wal-of-{part}")

    @property
    def root(self) -> str:
        return posixpath.join(self.backup_root, self.run)

    def path_of(self, name: str) -> str:
        """Return the path of an entry in the run's directory."""
        return posixpath.join(self.root, name)

    @property
    def manifest_file(self) -> str:
        """The run's manifest, `run.json`, which records the chosen survivor."""
        return self.path_of("run.json")

    @property
    def containers_file(self) -> str:
        """The saved `inspect` output of the node's etcd containers from before the run."""
        return self.path_of("containers.json")

    @property
    def proof_file(self) -> str:
        """The state that the reset copy reported in its isolated container."""
        return self.path_of("proof.json")

    @property
    def lock_dir(self) -> str:
        """The node's lock directory, shared by all runs."""
        return posixpath.join(self.backup_root, "hold")

    @property
    def lock_token_file(self) -> str:
        return posixpath.join(self.lock_dir, "token")

    @property
    def no_data_marker(self) -> str:
        """A marker that the node had no data when the run began."""
        return self.path_of("no-data")

    def backup_container_name(self, container: str) -> str:
        return f"{container}{KEPT_INFIX}{self.run}"

    def isolated_container_name(self, container: str) -> str:
        return f"{container}-quarantine-{self.run}"
