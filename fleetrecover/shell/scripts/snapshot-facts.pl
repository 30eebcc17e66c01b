# Reads a snapshot from standard input, once and without storing it. Standard output gets the database, for its hash.
# Descriptor 3 gets the facts: the pages that `bbolt.read_db_facts` reads, the number of keys, the size and the checksum.
# It also gets what `read_recent_writes` reads: the last Leases, and checksums of the last write and of those at @positions.
# With $peeks, it sends only the pages, and stops as soon as it has them. It dies at anything odd, which bbolt.py then judges.
use strict;
my ($peeks, $max_size, $max_depth, $max_node, $max_kept, $max_rows, $max_recent, $last_leaves, $renewals, @positions) = @ARGV;
my %is_asked = map { pack("H*", $_) => 1 } @positions;
my ($recent_size, $recent_floor, %recent, @recent_order, %asked_rows, @leaves) = (0, "");
my ($buffer, $unhashed, $size, $kept, $rows) = ("", "", 0, 0, 0);
my (%pages, %key_leaves, %seen, %existing, $answer, $page_size, $root, $high_water, $awaited);
open my $facts, ">&=3" or die;
binmode $_ for \*STDIN, \*STDOUT;

# Reads on until the buffer has that many bytes, and returns whether it has. A checksum follows the last block of 512.
sub fill {
  while (length $buffer < $_[0]) {
    my $count = sysread STDIN, my $chunk, 1 << 16;
    die unless defined $count and ($size += $count) <= $max_size;
    return 0 unless $count;
    $buffer .= $chunk;
    next if $peeks;
    $unhashed .= $chunk;
    substr $unhashed, 0, syswrite(STDOUT, $unhashed, length($unhashed) - $size % 512) // die, "";
  }
  1;
}

# If the page is a leaf of the bucket `key`, returns its last revision, and its keys after "+", or "-" if deleted.
sub key_leaf {
  my ($id, $count, $length, $page, $revision, @keys) = @_;
  for (my $at = $peeks && 16 * $count || 16; $at <= 16 * $count; $at += 16) {
    my ($flags, $start, $key_size, $value_size) = unpack "V4", substr $$page, $at, 16;
    my $middle = $at + $start + $key_size;
    return if $flags or $key_size < 17 or $key_size > 18 or $middle + $value_size > $length;
    $revision = substr $$page, $at + $start, $key_size;
    return unless substr($revision, 8, 1) eq "_";
    push @{ $asked_rows{$id} }, [$revision, substr $$page, $middle, $value_size] if @positions and $is_asked{ substr $revision, 0, 17 };
    next if $key_size == 17 and not $value_size;    # `etcdutl --bump-revision` adds this row, which has no key
    return unless substr($$page, $middle, 5) =~ /^\x0a([\x80-\xff]*[\0-\x7f])/;
    my ($head, $name_size) = (1 + length $1, 0);
    $name_size = $name_size << 7 | $_ & 127 for reverse unpack "C*", $1;
    return if $head + $name_size > $value_size;
    push @keys, ($key_size == 17 ? "+" : "-") . substr $$page, $middle + $head, $name_size if ++$rows <= $max_rows;
  }
  keep_if_recent($id, $revision, $length, $page) if $count and not $peeks and $revision gt $recent_floor;
  $count and pack "(w/a)*", $revision, @keys;
}

# Keeps the leaves with the highest revisions whole. Once they take too much memory, the earlier half goes.
sub keep_if_recent {
  my ($id, $revision, $length, $page) = @_;
  $recent{$id} = substr $$page, 0, $length;
  push @recent_order, pack "a17 Q<", $revision, $id;
  return if ($recent_size += $length) <= $max_recent;
  @recent_order = sort @recent_order;
  for (splice @recent_order, 0, @recent_order / 2) {
    ($recent_floor, my $dropped) = unpack "a17 Q<";
    $recent_size -= length delete $recent{$dropped};
  }
}

# Digest::SHA is not part of every perl, so this is zlib's CRC-32.
my @crc_table = map { my $crc = $_; $crc = $crc >> 1 ^ ($crc & 1 && 0xEDB88320) for 1 .. 8; $crc } 0 .. 255;

sub send_checksum {
  my ($label, $revision, $value) = @_;
  my ($row, $crc) = ($revision . $value, 0xFFFFFFFF);
  $crc = $crc_table[($crc ^ vec $row, $_, 8) & 255] ^ $crc >> 8 for 0 .. length($row) - 1;
  $answer .= "$label " . unpack("H34", $revision) . " " . ($crc ^ 0xFFFFFFFF) . "\n";
}

# Leases are the only values that leave the host.
sub send_recent_writes {
  my $has_last;
  send_checksum("asked", @$_) for map { @{ $asked_rows{$_} // [] } } @leaves;
  for my $id (reverse @leaves) {
    last unless $last_leaves-- and $renewals and $recent{$id};
    my $page = $recent{$id};
    for my $at (map { 16 * $_ } reverse 1 .. unpack "x10 v", $page) {
      my ($start, $key_size, $value_size) = unpack "x4 V3", substr $page, $at, 16;
      my ($revision, $value) = unpack "a$key_size a*", substr $page, $at + $start, $key_size + $value_size;
      send_checksum("last", $revision, $value) unless $has_last++;
      next unless $renewals and $key_size == 17 and $value =~ m{^\x0a[\x80-\xff]*[\0-\x7f]/registry/leases/};
      $answer .= "lease " . unpack("H*", $revision) . " " . unpack("H*", $value) . "\n";
      $renewals--;
    }
  }
  die if @leaves and not $has_last;
}

sub send_page { $answer .= "page " . $_[0] * $page_size . " " . unpack("H*", $_[1]) . "\n" }

# Calls $visit for each leaf below a page, and sends the branches. Of the bucket `key`, only the last of each level is sent.
sub walk {
  my ($id, $visit, $only_last, $is_sent, $depth) = @_;
  return if $peeks and not $is_sent;
  die if $id < 2 or $id >= $high_water or $seen{$id}++ or $depth > $max_depth;
  $awaited = $id;
  my ($flags, $count) = $key_leaves{$id} ? 2 : unpack "x8 v v", $pages{$id} // die;
  return $visit->($id, $is_sent) if $flags == 2;
  die unless $count;
  send_page($id, $pages{$id}) if $is_sent;
  my @children = unpack "x16 (x8 Q<)$count", $pages{$id};
  walk($_, $visit, $only_last, $is_sent && (!$only_last || $_ == $children[-1]), $depth + 1) for @children;
}

sub count_keys { substr($_, 0, 1, "") eq "+" ? undef $existing{$_} : delete $existing{$_} for @_ }

sub visit_small_leaf { send_page($_[0], $pages{$_[0]} // die) }

# The last leaf is sent with its last revision alone, so that no value leaves the host.
sub visit_key_leaf {
  my ($id, $is_sent) = @_;
  my ($revision, @keys) = unpack "(w/a)*", $key_leaves{$id} // die;
  count_keys(@keys) if $rows <= $max_rows;
  push @leaves, $id;
  send_page($id, pack "Q< v v V V4 a*", $id, 2, 1, 0, 0, 16, length $revision, 0, $revision) if $is_sent;
}

sub visit_buckets {
  my $page = $pages{$_[0]} // die;
  send_page($_[0], $page);
  for my $at (map { 16 * $_ } 1 .. unpack "x10 v", $page) {
    my ($flags, $start, $key_size, $value_size) = unpack "V4", substr $page, $at, 16;
    my ($name, $id, $inline) = unpack "a$key_size Q< x8 a*", substr $page, $at + $start, $key_size + $value_size;
    die unless $flags & 1;
    if ($name ne "key") {
      walk($id, \&visit_small_leaf, 0, 1, 1) if $id and $name ne "lease";
    } elsif ($id) {
      walk($id, \&visit_key_leaf, 1, 1, 1);
    } elsif (my $count = unpack "x10 v", $inline) {
      my (undef, @keys) = unpack "(w/a)*", key_leaf(0, $count, length $inline, \$inline) // die;
      push @leaves, 0;
      count_keys(@keys);
    }
  }
}

# Dies if a page has not come yet, which $awaited then names.
sub walk_all {
  ($answer, %seen) = "root $root\n";
  send_page($_, $pages{$_}) for 0, 1;
  walk($root, \&visit_buckets, 0, 1, 1);
  1;
}

fill(80) and unpack("x16 V", $buffer) == 0xED0CDAED or die;
$page_size = unpack "x24 V", $buffer;
$page_size >= 4096 and $page_size <= 65536 and fill(2 * $page_size) or die;
$pages{$_} = unpack "a80", substr $buffer, 0, $page_size, "" for 0, 1;
my ($meta) = sort { $b->[2] <=> $a->[2] } map { [unpack "x32 Q< x16 Q< Q<", $pages{$_}] } 0, 1;
($root, $high_water) = @$meta;
$awaited = $root;

# Which pages are in use shows only later, so this keeps a summary of each page that carries its own id.
for (my $id = 2; length $buffer >= $page_size or fill($page_size); $id++) {
  my ($own, $flags, $count, $more) = unpack "Q< v v V", $buffer;
  my $length = (1 + $more) * $page_size;
  if ($own == $id and ($flags == 1 or $flags == 2) and $length <= $max_node and 16 * $count < $length and fill($length)) {
    if (my $leaf = $flags == 2 && key_leaf($id, $count, $length, \$buffer)) {
      $kept += length($key_leaves{$id} = $leaf);
    } else {
      $kept += length($pages{$id} = substr $buffer, 0, $flags == 1 ? 16 + 16 * $count : $length);
    }
    die if $kept > $max_kept;
    last if $peeks and $id == $awaited and eval { walk_all() };
  }
  substr $buffer, 0, $page_size, "";
}

walk_all();
send_recent_writes() unless $peeks;
my $checksum = $size % 512 == 32 ? substr $unhashed, -32, 32, "" : "";
print $unhashed or die;
$answer .= "keys " . keys(%existing) . "\n" if $rows <= $max_rows;
print $facts $answer, "checksum ", unpack("H*", $checksum), "\nsize $size\n";
close $facts and close STDOUT or die;
