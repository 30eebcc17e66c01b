"""Commands that check a database on its host, and assemble a pair's data directory. They only read the members' own files.

The directory grows in `partial/` and is renamed to `salvaged/` when it is complete. The reseed reads it from there.
"""

from __future__ import annotations

import posixpath
from collections.abc import Set

from fleetrecover import bounds, limits
from fleetrecover.commands import seed
from fleetrecover.commands.base import Action, Probe
from fleetrecover.commands.codes import DIFFERS
from fleetrecover.commands.paths import RunPaths
from fleetrecover.commands.shell import copied, printf, quote, synced
from fleetrecover.commands.snapshots import SHA
from fleetrecover.etcd.bbolt import MAX_DEPTH, MAX_NODE, MetaPage
from fleetrecover.etcd.pair import DataPair
from fleetrecover.language import _
from fleetrecover.model import Command, Result

PART, SCRATCH = "salvaged", "partial"
_UNDO = _("only the copy is changed")

_WALK = r"""
use strict;
my ($path, $size, $root, $pages, $floor, $max_depth, $max_node, $max_answer) = @ARGV;
my %wanted = map { chomp; (pack("H*", $_), 1) } <STDIN>;
my ($main, $sub, $seen, $leaf_depth, $previous, $last, $put, %rows, @buckets) = ($floor, -1, "");
open my $file, "<:raw", $path or die;

sub leaf {
  my ($page, $first, $name) = @_;
  my $count = unpack "x10 v", $$page;
  die if length $$page < 16 + 16 * $count or defined $first and not $count;
  for (my $at = 16; $at <= 16 * $count; $at += 16) {
    my ($flags, $start, $key_size, $value_size) = unpack "V4", substr $$page, $at, 16;
    my $middle = $at + $start + $key_size;
    die if $middle + $value_size > length $$page;
    my $key = substr $$page, $at + $start, $key_size;
    die if $at == 16 and defined $first and $key ne $first or defined $previous and $key le $previous;
    $previous = $key;
    if (not defined $name) {
      die unless $flags & 1 and $value_size >= 16;
      push @buckets, [$key, substr $$page, $middle, $value_size];
    } elsif ($name eq "lease") {
      die unless $key_size == 8;
    } elsif ($name eq "key") {
      my ($m, $mark, $s) = unpack "Q> a Q>", $key;
      die unless $mark eq "_" and ($key_size == 17 or $key_size == 18);
      if ($m > $floor) {
        die unless $m == $main ? $s == $sub + 1 : $m == $main + 1 && $s == 0;
        ($main, $sub) = ($m, $s);
      }
      $last = [$key, $page, $middle, $value_size];
      $put = $last if $key_size == 17;
      if (%wanted and substr($$page, $middle, $value_size) =~ /^\x0a([\x80-\xff]*[\0-\x7f])/) {
        my ($head, $length) = (1 + length $1, 0);
        $length = $length << 7 | $_ & 127 for reverse unpack "C*", $1;
        my $row = substr $$page, $middle + $head, $length;
        $rows{$row} = $last if $wanted{$row};
      }
    }
  }
}

sub subtree {
  my ($id, $first, $depth, $name, $page) = @_;
  die unless $id >= 2 and $depth <= $max_depth and sysseek $file, $id * $size, 0 and $size == sysread $file, $page, $size;
  my ($own, $flags, $count, $more) = unpack "Q< v v V", $page;
  die if $own != $id or $id + $more >= $pages or $more * $size > $max_node;
  die if $more and $more * $size != sysread $file, $page, $more * $size, $size;
  vec($seen, $_, 1)++ and die for $id .. $id + $more;
  if (($flags & 31) == 2) {
    die if $depth != ($leaf_depth ||= $depth);
    return leaf(\$page, $first, $name);
  }
  die unless ($flags & 31) == 1 and $count and length $page >= 16 + 16 * $count;
  for (my $at = 16; $at <= 16 * $count; $at += 16) {
    my ($start, $key_size, $child) = unpack "V V Q<", substr $page, $at, 16;
    die if $at + $start > length $page;
    my $key = substr $page, $at + $start, $key_size;
    die if $at == 16 and defined $first and $key ne $first;
    subtree($child, $key, $depth + 1, $name);
  }
}

subtree($root, undef, 1, undef);
for (@buckets) {
  my ($name, $id, $inline) = ($_->[0], unpack "Q< x8 a*", $_->[1]);
  ($leaf_depth, $previous) = ();
  $id ? subtree($id, undef, 1, $name) : leaf(\$inline, undef, $name);
}
my %kept = map { ($_->[0], substr ${$_->[1]}, $_->[2], $_->[3]) } grep { defined } $last, $put, values %rows;
my $answer = join "", map { unpack("H*", $_) . " " . unpack("H*", $kept{$_}) . "\n" } keys %kept;
die if length $answer > $max_answer;
print $answer, "intact\n";
"""


def intact_rows(path: str, meta: MetaPage, floor: int, wanted: Set[bytes]) -> Probe[list[tuple[bytes, bytes]] | None]:
    """Walk a database on its host by the rules of `integrity.walk`, and return the rows for `integrity.intact_tree`.

    The result is None if a rule is broken, a revision above `floor` is missing, or the host has no 64-bit perl. So this can only
    pass a database: `integrity.walk` judges every other one. tests/flows/test_salvage.py compares the two on random damage.
    """
    numbers = (meta.page_size, meta.root, meta.high_water, floor, MAX_DEPTH, MAX_NODE, bounds.ANSWER - bounds.MIB)
    keys = "".join(f"{key.hex()}\n" for key in sorted(wanted))
    walk = f"LC_ALL=C perl -e {quote(_WALK)} -- {quote(path)} {' '.join(map(str, numbers))} 2>/dev/null || true\n"
    timeout = limits.for_bytes(2 * meta.high_water * meta.page_size, limits.PAGES)

    def parse(result: Result) -> list[tuple[bytes, bytes]] | None:
        *rows, verdict = result.text.splitlines() or [""]
        pairs = (row.split(" ") for row in rows)
        return [(bytes.fromhex(key), bytes.fromhex(value)) for key, value in pairs] if verdict == "intact" else None

    # cat fills the page cache meanwhile: a cold disk is far faster in the file's order than in the tree's.
    script = f"{{ printf %s {quote(keys)}; exec cat {quote(path)} >/dev/null 2>&1; }} | {walk}"
    return Probe(Command("tree-check", script, timeout=timeout, shown=f"check every page of {path} with perl"), parse)


def file_part(path: str, offset: int, size: int) -> Probe[bytes]:
    """Read `size` bytes of a file from `offset` on."""
    script = f"[ -r {quote(path)} ] || exit 1\ntail -c +{offset + 1} {quote(path)} 2>/dev/null | head -c {size}\n"
    return Probe(Command("file-part", script, timeout=limits.SEGMENT, most=size + bounds.MIB), lambda r: r.stdout)


def begin(paths: RunPaths, need: int) -> Action:
    """Remove what an earlier attempt left, and make the empty directories. `need` is in bytes."""
    return seed.begin(paths, SCRATCH, (SCRATCH, PART), need=need)


def _database(paths: RunPaths) -> str:
    return quote(posixpath.join(paths.at(SCRATCH), seed.DATABASE))


def copy_base(paths: RunPaths, source: str, size: int) -> Action:
    """Copy the base from a path on the same host."""
    line = copied(quote(source), _database(paths))
    return Action.of("salvage-copy", [line], timeout=limits.for_bytes(size, limits.RUN), undo=_UNDO, ends_alone=True)


def receive_base(paths: RunPaths, size: int) -> Action:
    """Write the base from standard input."""
    timeout = limits.RUN + limits.for_line(size)
    return Action.of("salvage-receive", [f"cat > {_database(paths)}"], timeout=timeout, undo=_UNDO)


def assemble(paths: RunPaths, pair: DataPair, size: int) -> Action:
    """Verify and patch the base, add the WAL and the `.snap` from `original/`, and rename the result. `size` is in bytes."""
    base, database = pair.base, _database(paths)
    original, root = paths.at("original"), paths.at(SCRATCH)
    lines = [f": >> {database}", f"truncate -s {base.size} {database}"]
    if base.size:
        differs = f'echo "the database is not the one that was checked" >&2; exit {DIFFERS}'
        lines += [SHA.rstrip(), f'[ "$(sha < {database})" = {quote(base.sha256)} ] || {{ {differs}; }}']
    for patch in base.patches:
        written = f"dd of={database} bs=1 seek={patch.offset} conv=notrunc 2>/dev/null"
        lines.append(f"{{ {printf(bytes.fromhex(patch.data))}; }} | {written}")
    *whole, (last, cut) = [
        (quote(posixpath.join(original, seed.WAL, name)), quote(posixpath.join(root, seed.WAL, name)))
        for name in pair.segments
    ]
    lines += [copied(source, target) for source, target in whole]
    lines.append(f"{{ head -c {pair.end} {last} && {printf(bytes.fromhex(pair.appended))}; }} > {cut}")
    lines.append(f'size=$(stat -c %s {last}); [ "$(stat -c %s {cut})" -ge "$size" ] || truncate -s "$size" {cut}')
    if pair.snap:
        source, target = (quote(posixpath.join(each, seed.SNAP, pair.snap)) for each in (original, root))
        made = f"{{ {printf(bytes.fromhex(pair.made_snap))}; }} > {target}"
        lines.append(made if pair.made_snap else copied(source, target))
    lines += [synced(root), f"mv {quote(root)} {quote(paths.at(PART))}"]
    shown = f"write {root}/member: the database, SHA-256 {base.sha256[:12] or 'none'}; {', '.join(pair.segments)}, "
    shown += f"the last up to byte {pair.end}; {pair.snap or 'no .snap'}\n{lines[-1]}"
    timeout = limits.for_bytes(2 * size, limits.SETTLED)
    return Action.of("salvage-assemble", lines, timeout=timeout, undo=_UNDO, shown=shown, ends_alone=True)
