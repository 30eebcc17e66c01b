"""The other programs that take snapshots on a `BackedUpCluster`: their names, timers, uploads and deletions."""

import hashlib
import io
import os
import tarfile

from tests.fakes.backups import DAY, HOUR, stamp
from tests.snapshots.files import rke_zip, snapshot_at

THEIR_CLUSTERS = ("c-m8xq4", "c-zt5vn", "c-k2w9d", "c-p7f3h")
_WORDS = ("x7k2p", "t9mwd", "b5zq8", "hn4vc", "w2j6r", "d8s4n", "q3g5m")
_RETENTION = 3 * DAY


def certificates_tar():
    sink, entry = io.BytesIO(), tarfile.TarInfo("ssl/kube-ca.pem")
    with tarfile.open(fileobj=sink, mode="w:gz") as archive:
        archive.addfile(entry, io.BytesIO())
    return sink.getvalue()


class Makers:
    """RKE's rolling snapshots, Rancher's recurring ones, and a cron job. `on_snapshot` is called after each new file."""

    def __init__(self, cluster, bucket, on_snapshot):
        self.cluster, self.bucket, self.on_snapshot = cluster, bucket, on_snapshot
        self.cron_form = "etcd-%Y%m%d-%H%M%S.db"
        self.written = {}  # when each (host, name) was written
        self.beside = set()  # the names of files and objects that are no snapshots of this cluster

    def _store(self, host, name, data):
        self.cluster.store(host, name, data)
        self.written[host, name] = self.cluster.now

    def _zip(self, name):
        return rke_zip(name, self.cluster.snapshot())

    def _pass_time(self, seconds):
        self.cluster.now += seconds
        self.cluster.write()

    def rke(self):
        """Each host's container has its own timer, and names the snapshot by it."""
        self._pass_time(HOUR)
        for host in self.cluster.hosts:
            self._pass_time(9)
            name = f"{stamp(self.cluster.now)}_etcd"
            self._store(host, f"{name}.zip", self._zip(name))
            self.on_snapshot()

    def rancher(self, *, uploads=False):
        """A round has one name, in which a random word precedes the time. An upload has no metadata."""
        self._pass_time(HOUR)
        word = _WORDS[self.cluster.now // HOUR % len(_WORDS)]
        name = f"c-ours2-r{'s' if uploads else 'l'}-{word}_{stamp(self.cluster.now)}"
        for host in self.cluster.hosts:
            self._store(host, f"{name}.zip", self._zip(name))
        if uploads:
            self.bucket.add(f"{name}.zip", self._zip(name), at=self.cluster.now)
        self.on_snapshot()

    def cron_job(self):
        """It writes a checksum and a tar of the certificates after the snapshot."""
        self._pass_time(HOUR)
        if stamp(self.cluster.now, self.cron_form) in self.cluster.files():  # a name with only a date
            self._pass_time(DAY)
        name, data = stamp(self.cluster.now, self.cron_form), self.cluster.snapshot()
        self._store("etcd1", name, data)
        self.on_snapshot()
        self._pass_time(2)
        self.leave_beside(f"{name}.sha256", hashlib.sha256(data).hexdigest().encode())
        self.leave_beside("certificates.tar.gz", certificates_tar())

    def leave_beside(self, name, data):
        self.beside.add(name)
        self._store("etcd1", name, data)

    def begin_rke_zip(self):
        """rke-tools writes a zip under its final name."""
        self._pass_time(9)
        name = f"{stamp(self.cluster.now)}_etcd"
        self.leave_beside(f"{name}.zip", self._zip(name)[:200])

    def upload_other_clusters(self):
        for other in THEIR_CLUSTERS:
            self._pass_time(60)
            name = f"{other}-rs-h6p2c_{stamp(self.cluster.now)}"
            self.beside.add(f"{name}.zip")
            theirs = rke_zip(name, snapshot_at(7, "https://10.9.9.9:2380", member_id=77))
            self.bucket.add(f"{name}.zip", theirs, at=self.cluster.now)

    def copy_back(self):
        """Copy each host's files back without their times, the oldest last."""
        for host, name in sorted(self.written, key=self.written.get, reverse=True):
            self._pass_time(1)
            if (path := self.cluster.path_of(host, name)).exists():  # a restore may have moved it
                os.utime(path, (self.cluster.now,) * 2)

    def delete_expired(self):
        """Each maker deletes its files by their age, and reads nobody's marks."""
        for (host, name), at in list(self.written.items()):
            if self.cluster.now - at > _RETENTION:
                self.cluster.path_of(host, name).unlink(missing_ok=True)
                del self.written[host, name]
