"""Every timeout, wait and retry policy, defined once, in seconds, with its reason.

Size limits are in `bounds.py`.
"""

from dataclasses import dataclass, replace


@dataclass(frozen=True)
class Tries:
    """A retry policy: at most `attempts` tries and at most `total` seconds, whichever ends first.

    The pause doubles from `first` up to `longest` seconds. If the two are equal, it is constant.
    """

    attempts: int
    total: float
    first: float
    longest: float

    def scale(self, factor: float) -> Tries:
        """Return the policy that goes on `factor` times as long."""
        return replace(self, attempts=round(self.attempts * factor), total=self.total * factor)

    def __str__(self) -> str:
        pauses = f"{self.first:g} s" if self.first == self.longest else f"{self.first:g} to {self.longest:g} s"
        return f"{self.attempts} tries in {self.total:g} s, {pauses} apart"


def timeout_factor_for(connect_timeout: float) -> float:
    """Return the factor for every wait on a node: they all grow with the connection timeout, and never shrink."""
    return max(1.0, connect_timeout / CONNECT)


# --- SSH connections ---

CONNECT = 10.0
"""Connecting and logging in, without the time for typing. `connect_timeout` or ssh's `ConnectTimeout` replaces it."""
SESSION = 120.0
"""From an accepted login to a running shell. PAM and sudo may wait for logind, DNS or LDAP."""
LEAST_SILENCE = 5
"""The least wait for a host that may then be declared dead, whatever ssh's `ConnectTimeout` is."""
SILENT_PAUSE = 1.0
"""Between the background attempts to reach a silent host. A host that fails sooner is tried by each request instead."""
SILENT_RECHECK = 0.2
"""How long a request tries a host that has been silent for a whole connection attempt, and ever since."""
LATE_HOST = 1.25
"""How long after the last answer a survey goes on with the hosts that have answered, while it waits for the others."""
AGENT = 60.0
"""One reply from the SSH agent, which may wait for a touch of a hardware key or a confirmation."""
SSH_CONFIG = 60.0
"""One `ssh -G`, which may run `Match exec` commands and DNS lookups."""
KEEPALIVE = 5
"""The interval between keepalives on a connection."""
SIGN_DELAY = 1.0
"""How late a keepalive reply may be. After that, a script is not sent until its channel is confirmed open."""
DEAD_PEER = 30.0
"""Until the kernel drops a connection whose peer has stopped acknowledging."""
ENGINE_SHELL = 50.0
"""Extra time to start a shell for which the container runtime must create a container, on a slow disk."""
CLOSE = 2.0
"""The wait for a command's exit code after its streams have closed."""
SILENCE = 15.0
"""Silence beyond a command's own timeout, after which the node counts as not responding."""
NO_SIGN = 30.0
"""Time without a keepalive reply, after which the connection counts as dead."""
LISTEN = 1.0
"""The interval between checks of these limits while nothing is received."""
PROXY_END = 2.0
"""Between SIGTERM and SIGKILL for a ProxyCommand whose connection has closed."""
CLIENT_END = 5.0
"""Between SIGTERM and SIGKILL for an `ssh` process that fleetrecover started."""
MASTER_POLL = 0.005
"""The interval between checks for the control socket of an `ssh` master."""
SESSION_PAUSES = (0.02, 0.05, 0.1, 0.2, 0.4, 0.8)
"""Pauses before a refused session is requested again. A server with a low MaxSessions frees one when another closes."""
RECONNECT = Tries(attempts=100, total=300.0, first=1.0, longest=5.0)
"""Waiting for a host that is lost during a run, long enough for a reboot."""
LOST_HOST = 30.0
"""The same while the cluster takes no writes, if the run can safely continue without the host."""
READ = Tries(attempts=3, total=60.0, first=0.5, longest=5.0)
"""A read from a node that was unreachable, or whose connection dropped."""
SURVEY = Tries(attempts=3, total=60.0, first=0.5, longest=2.0)
"""A survey of a node whose connection dropped. A node that is unreachable from the start is not retried."""
KILL_GRACE = 5
"""Between SIGTERM and SIGKILL, on the node, for a command that timed out."""
IDLE_SHELL = 900
"""Idle time after which a persistent shell on a node exits. The next batch starts a new one."""

# --- reads on a node ---

PEEK = 20.0
"""Reading a few files, or the machine's identity."""
COMMAND = 30.0
"""The default for a command."""
ENGINE = 30.0
"""A query to the container runtime. It takes milliseconds, or seconds if its storage is busy."""
LISTING = 40.0
"""`inspect` of every container, or a listing of the snapshots or of a data directory with all its backups."""
BRIEF_LISTING = 10.0
"""A listing of the snapshots in a recovery that does not need them. It takes milliseconds, or forever on a dead mount."""
PAGES = 60.0
"""Reading ranges of one file, such as pages of a multi-gigabyte database on a cold disk."""
SEGMENT = 600.0
"""Fetching one WAL segment, usually 64 MB, over a slow link."""
TOOL = 60.0
"""Finding an image's restore tool, such as etcdutl."""
PORT = 2
"""One connection to a peer's port."""
PEER_LISTEN = 8
"""How long a joiner listens on its peer port, until each member has connected, before it is added."""
PORTS = 10.0
"""Added to PORT for the command that tries all peer ports in parallel."""

# --- etcdctl ---

ETCD_LOGIN = 15.0
"""How long etcdctl may take to connect and log in. etcd runs bcrypt for each login, which takes seconds on a busy node."""
DIAL = 3
"""etcdctl's connection to the member on the same host."""
ETCDCTL = 5
"""A request that needs a leader."""
STATUS = 3
"""`endpoint status` and a linearizable read. A member that started without quorum listens, but accepts no client."""
STATUS_SOON = 2
"""Replaces STATUS while waiting for an etcd started less than SOON ago. It accepts the client once it has a leader."""
LET_IN = 0.3
"""A first, short `endpoint status`. If it fails and etcd has accepted no client since it started, it has no leader."""
INSIST = 2
"""How long a failing request is retried on the node itself, without a round trip for each try."""
FRESH = 5.0
"""How long a connection that was opened early is kept for its transport."""
JUST_SEEN = 2.0
"""The maximum age of a look that is not repeated: at the nodes after locking without a prompt, or at the dead hosts."""
LOADED_A_SECOND = 100_000_000
"""The bytes of database that a starting etcd loads in a second on a slow host."""
SOON = 20.0
"""How long after its start an etcd is queried with STATUS_SOON. On a slower machine it then gets STATUS."""
CALLED = 20.0
"""Making a member start an election. It must first connect to the others, which takes a few seconds at most."""
MEMBER_CHANGE = 10
"""One `member add`, `remove`, `update` or `promote`."""
DEFRAGMENT = 1800
"""Compacting or defragmenting one member's database, which reports no progress."""
HASH = 1800
"""`hashkv`, which reads the whole database and reports no progress: 8 GB at 4.5 MB a second."""
HASH_KEYS = 3000.0
"""Hashing all keys on etcd 3.2, which reads them in pages at about 20 MB a second. Each page has the limit HASH."""
COUNT = 60
"""Counting the keys, which etcd does one by one."""
API_REQUEST = 10
"""One request to a Kubernetes API server."""
ETCDCTL_MORE = 10.0
"""How long after etcdctl's own timeout the node kills it."""

# --- changes on a node ---

CHANGE = 60.0
"""The default for a change, such as a few renames."""
STOP_GRACE = 30
"""Between SIGTERM and SIGKILL when etcd is stopped, so that it can flush its data and transfer leadership."""
SHORT_GRACE = 2
"""The same for a member that serves nobody. Its shutdown can wait for minutes for clients and dead peers."""
CONTAINER = 90.0
"""Stopping, starting, renaming or removing a container. It includes STOP_GRACE."""
RUN = 120.0
"""Creating and starting a container whose image is present."""
START_REBUILT = 120.0
"""Removing the container of an earlier attempt and starting the original, or starting a static pod."""
UNIT = 120.0
"""Blocking a systemd unit. `daemon-reload` waits for every generator."""
UNIT_MORE = 40.0
"""Added to CONTAINER for each container of a unit that is stopped."""
VANISHES = 20
"""Until a stopped `--rm` container is gone."""
UNIT_RELEASE = 180.0
"""Unblocking and starting a unit, whose script may pull its image again."""
COPY = 7200.0
"""Copying a whole data directory on one disk: 100 GB at 14 MB/s."""
COMPARE = 3600.0
"""Completing a copy that is mostly there already, or making a trial's copy."""
IMAGE = 3600.0
"""Saving or loading an image."""
MOVE = 1800.0
"""A move that may cross filesystems, or deleting a backup."""
SETTLED = 600.0
"""Finishing staged data: setting its directories, file lengths and owner, and syncing it to disk."""
REMOVE = 300.0
"""Deleting a working copy."""
BEAT = 10.0
"""Writing one heartbeat."""
DEPENDENT = 30.0
"""Stopping or starting each dependent container, plus the same again for the whole command."""
PEER_SILENCE = 10.0
"""How long a copy between two hosts may stand still before the data is sent through the workstation instead."""
BYTES_A_SECOND = 1_000_000
"""The least that counts as progress on a disk. A file's timeout is its size divided by this, plus a minute or two."""
LINE = 1_000_000
"""The slowest assumed connection to this machine, which may be a workstation behind a VPN."""

# --- S3 ---

S3_SILENCE = 30.0
"""How long an S3 server may send nothing during a request."""
S3_ATTEMPTS = 3
"""How often an S3 request is sent, or a download is started or resumed, before it fails."""


def download_timeout(size: float) -> float:
    """Return the timeout for a command that sends `size` bytes to this machine. A receiving command gets RUN more."""
    return RUN + size / LINE


def disk_io_timeout(size: float, least: float = CHANGE) -> float:
    """Return the timeout for a command that reads or writes `size` bytes: the time that a slow disk needs, plus `least`."""
    return least + size / BYTES_A_SECOND


# --- waits during a run ---

HEALTHY = 90.0
"""Until a started member answers a linearizable read. It covers an election and replaying gigabytes of WAL."""
ISOLATED_BOOT = 120.0
"""Until an isolated copy responds."""
TRIAL = 180.0
"""Until a restored snapshot responds in its trial boot, which opens it for the first time."""
AT_WORK = 2
"""How long etcd is observed after any of these three waits. While it still loads data, the wait is renewed, up to 1 s a MB."""
CRASHED = 5.0
"""How long an etcd that logged a fatal line must stay exited before the wait for it ends. Without such a line, SOON."""
CRASHES = 3
"""The number of distinct fatal logs after which a restarting etcd counts as crash-looping."""
NEXT_VOTER = 10.0
"""How long one voter may refuse a membership change as "unhealthy cluster" before the next is tried. 5 s is normal."""
SERVER = 300.0
"""Until a k3s or RKE2 server has started its etcd or joined as a voter, and again until its API server is ready."""
JOINED = 120.0
"""Until a joining member has started and written its WAL."""
MEMBER = Tries(attempts=451, total=90.0, first=0.2, longest=0.2)
"""A membership change, which etcd refuses for about 5 s after the last join. A retry first checks whether it was applied."""
PROMOTE = Tries(attempts=4501, total=900.0, first=0.2, longest=0.2)
"""`member promote`, which is refused until the learner has caught up. It is long because a database may be large."""
FENCE = Tries(attempts=8, total=20.0, first=0.5, longest=4.0)
"""Changing a restart policy, which fails if the container exits or restarts at that moment, as a crashing etcd does."""
API_SERVER = 120.0
"""How long the end of a recovery or restore waits for an API server that is starting."""

PROMPT_KUBELET = 3
"""A kubelet that has not started etcd after this long is taken to wait for an API server. A stopped one gets twice that."""

NEXT_KUBELET = 1
"""Replaces PROMPT_KUBELET once another host's kubelet was restarted. The same cause is then likely, and the waits add up."""

INITIAL_CHECK = 10
"""How long a started member may take to load its data and check its peers' hashes, before the next one starts anyway."""

START_TURN = 30.0
"""How long a member waits for the starts of the others, before it starts anyway."""

YIELD_TURN = 0.3
"""A host without an API server lets the others start first, since ending theirs frees its kubelet too."""

NEW_API_SERVER = 15
"""An API server that is younger when etcd starts has never reached etcd, and so keeps no kubelet waiting."""

KUBELET_STAYS_UP = 2
"""How long a restarted kubelet is watched. One that exits later is found by the run's last check."""

SLOW_POD = 90
"""Until a kubelet starts a pod, if it does so only after several requests to the API server have timed out."""

KUBELET_BACK_OFF = 300
"""The longest delay before a kubelet starts a pod that keeps exiting. It is waited out if the kubelet may not be restarted."""

NEW_KUBELET = 60
"""Until this age a kubelet delays a pod by at most 40 s, so it is not restarted to end a delay."""

SETTLE = 4.0
"""How long the restarted dependent containers must stay up."""
HEAD_START = 20.0
"""Until the member with the most data runs after an undo. The others are started after it."""
UNDO_ELECTION = 10.0
"""For a leader after an undo, if a majority of the hosts runs etcd but the cluster may have been down before the run."""
VERIFY_PAUSE = 2.0
"""The pause before a failed final check is repeated, while the cluster may still be settling."""
VERIFY_ATTEMPTS = 10
"""The maximum number of final checks."""

# --- polling intervals ---

BUSY = 3.0
"""Between checks of an earlier script that is still running on a node."""
DEAF = 0.3
"""The pause before stopping a container that its runtime has restarted, since it may not handle signals yet."""
POLL = 1.0
"""The default polling interval."""
POLL_HEALTH = 0.2
"""Polling a started member. While it has no leader, each poll takes STATUS_SOON."""
POLL_STRICT = 0.1
"""An extra pause after "unhealthy cluster", since etcd needs its members to have been connected for 5 s."""
POLL_ISOLATED = 0.2
"""Polling an isolated copy, which responds within half a second."""
POLL_JOIN = 0.1
"""Polling a joining member."""
LONGEST_POLL = 2.0
"""The longest pause between polls. Up to this, a pause is as long as the last poll, to spare a slow node."""
ELECTION_PAUSE = 0.5
"""Polling members that may be electing a leader."""
ELECTIONS = 4
"""How long to poll them. One timeout passes before any member campaigns, and a bare quorum, such as four of seven after
a power cut, sometimes needs a second vote.
"""
JUST_STARTED = 5.0
"""In a live cluster, an etcd younger than this gets as long again to become healthy before it is reported as unhealthy."""
LONGEST_ELECTIONS = 25.0
"""The longest wait for an election, whatever the members' election timeout."""

# --- progress reporting ---

TELL_AFTER = 2.0
"""Until a wait is reported."""
TELL_AGAIN = 30.0
"""Until it is reported again."""
STANDSTILL = 3.0
"""Seconds without a new byte after which a transfer shows no time left."""
TELL_TICK = 0.25
"""The interval between checks for waits to report."""
REDRAW = 0.2
"""The redraw interval of the live view. Shorter operations never flash up."""

# --- locks ---

HEARTBEAT = 3.0
"""The interval between a run's heartbeats in its lock on each node."""
BY_THE_WAY = 1.0
"""How long a heartbeat and another batch wait to share a connection, before a second one is opened."""
WATCH = 15.0
"""How long another run's lock is watched before its holder counts as dead: five heartbeats."""
TELL_HOLD = 9.0
"""The interval between reports that an earlier run's command is still running."""
LET_GO = 12.0
"""Added to HEARTBEAT when waiting for the last heartbeats at the end of a run."""
PAUSE_SILENCE = 90
"""How long after its last contact with `undelete` a host starts its paused controller manager by itself."""
PAUSE_RENEW = 15.0
"""The age from which `undelete` has the hosts confirm their pause again before it writes."""

# --- on the workstation ---

READER = 1.0
"""For a reader of `--events` to make room. A slower one is dropped."""
GLANCE = 0.05
"""The interval between checks on another thread."""
WAKE = 0.5
"""The same, when that thread normally signals the waiting one."""
FEW_PACKETS = 0.002
"""The wait for an SSH channel's send window to reopen, which Paramiko does not signal."""
PRACTICE_POLL = 1.0
"""The interval between health checks in an interactive drill."""
PRACTICE_ANSWER = 2.0
"""One member's reply to such a check."""

ANSIBLE = 60.0
"""`ansible-inventory`. It takes about a second, but an inventory plugin may query a cloud."""

CONTROLLERS = 120.0
"""How long `undelete` waits for a controller manager to stop, to start, to lead, and to bind the claims."""
CONTROLLERS_SETTLE = 15.0
"""How long the controllers work on the objects of an `undelete` before those are checked."""
