"""The limits on bytes, memory and time for input from nodes and files. Each is defined once, with its unit and reason.

A node is not trusted: it may be broken, unusual or compromised. Whatever it sends, the workstation must keep working for
the other nodes, so exceeding a limit is reported as that node's failure.
"""

MIB = 1 << 20
GIB = 1 << 30

# --- command output ---

ANSWER = 8 * MIB
"""The default for each output stream of a command. `inspect` of a hundred containers prints 3 MB."""
LISTING = 32 * MIB
"""The listing of a data directory. It includes `containers.json` of every run not yet cleaned, at 30 kB each."""
SNAPSHOT_FILES = 2000
"""The newest files of a snapshot directory that are listed."""
NOISE = MIB
"""What a login shell may print on each stream before `sh` starts. A message of the day has a few kB."""
IMAGE = 16 * GIB
"""A container image that is copied between nodes. The workstation streams it without storing it."""

# --- a member's WAL ---

SEGMENT = 256 * MIB
"""One WAL segment. etcd cuts a segment at 64 MB after the current write, and one Raft flush is far below 192 MB."""
ZEROS = 64 * 1024
"""How many of a segment's trailing zeros are kept in memory. A torn record shows in its first missing sector, and
expanding and searching all 64 MB takes half a second per member.
"""
LOG = 16 * GIB
"""All segments read for one log: 100,000 entries of 160 kB each since the last snapshot."""
LOG_SEGMENTS = 256
"""The number of segments read for one log: 16 GiB in segments of 64 MB. Only one is in memory at a time."""
OUTLINE = 8 * MIB
"""A segment's outline that waits for its turn. It has about 15 bytes per entry. A larger one is fetched again by itself."""
SEGMENTS_AT_ONCE = 4
"""The number of segments received in parallel from all nodes. More are no faster. One is parsed at a time."""
SNAP = 64 * MIB
"""A `.snap` file. It has about 10 kB, unless the cluster also keeps data in the v2 store."""
STORE = 32 * MIB
"""The v2 store's JSON in a `.snap` file. See SNAP."""

# --- a snapshot that is read on its node, beside a running etcd ---

SUMMARY = 128 * MIB
"""What the node keeps in memory of a snapshot's pages: key names and branches. A snapshot with more is downloaded."""
RECENT_PAGES = 32 * MIB
"""What the node keeps in memory of a snapshot's latest pages, for its Leases. Free pages can look later than those in use."""
COUNTED_ROWS = 500_000
"""Stored versions of keys up to which the node counts the keys. Each key takes about 200 bytes of its memory."""

# --- Kubernetes ---

API_SERVER = 64 * 1024
"""Bytes of what a host reports about its API server: one flag and a few numbers."""
COMPARED_DATABASE = 2 * GIB
"""Bytes of a stopped member's database that is copied to a temporary file to list losses: etcd's default quota."""
COMPARED_KEYS = 5_000_000
"""Key revisions of one database that are compared. They are held in a temporary file, not in memory."""
LOSS_NAMES = 50_000
"""Names in a list of losses. Further objects are only counted."""
LOSS_GROUPS = 10_000
"""Combinations of kind and namespace in a list of losses. Further ones are counted together."""
DELETED_KEYS = 200_000
"""Deleted keys that `history` lists, newest first, and that one `undelete` brings back."""
KEY_NAME = 512
"""Bytes of a key that are shown. Kubernetes allows 253 for a name and 63 for a namespace."""

# --- JSON ---

JSON = 8 * MIB
"""One JSON document. Each byte takes up to 30 bytes of memory when parsed."""
JSON_VALUES = 400_000
"""Values in one JSON document, counted by brackets and commas. Each takes about 100 bytes when parsed."""
JSON_DEPTH = 64
"""Levels of nesting in a JSON document. `inspect` has 7, and the v2 store 12."""

# --- files that are read ---

INVENTORY_FILE = 512 * 1024
"""Bytes of a hosts.toml: 200 hosts take 20 kB."""
SOURCE_FILE = 4 * MIB
"""Bytes of an RKE or Ansible file for `init --from`, and of an ssh configuration file."""
INI_HOST_LINE = 64 * 1024
"""Characters of a host's line in an Ansible INI file. Splitting it takes quadratic time."""
KNOWN_HOSTS_FILE = 64 * MIB
"""Bytes of a known_hosts file."""
SAVED_FILE = 128 * MIB
"""Bytes of a saved plan, a saved survey or a journal. The file of `--like` has the limits of JSON from a node."""
FILE_DEPTH = 128
"""Levels of nesting in a TOML, YAML or JSON file, with YAML aliases expanded."""
FILE_YAML_VALUES = 200_000
"""Values in a YAML file with its aliases expanded. A long string counts once for every 64 characters."""
FILE_JSON_VALUES = 4_000_000
"""Values in a saved plan, a saved survey or one line of a journal, counted by brackets and commas."""

# --- time, in seconds ---

OVERTIME = 30.0
"""How long a command may exceed its timeout while its node is still sending the output."""
SNAPSHOTS = 6 * 3600.0
"""Inspecting all snapshots of one node. Without perl, compressed ones are fetched in full."""
NODE_SURVEY = 3600.0
"""One complete survey of one node, even if it keeps responding."""
