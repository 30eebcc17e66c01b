# Walks a bbolt file by the rules of etcd/integrity.py. Standard input has the wanted keys, in hex.
use strict;
my ($path, $size, $root, $pages, $freelist, $floor, $max_depth, $max_node, $max_answer) = @ARGV;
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
if ($freelist ne "none") {
  die unless $freelist >= 2 and sysseek $file, $freelist * $size, 0 and 24 == sysread $file, my $head, 24;
  my ($own, $flags, $count, $more, $long_count) = unpack "Q< v v V Q<", $head;
  my ($start, $left) = $count == 0xFFFF ? (24, 8 * $long_count) : (16, 8 * $count);
  die if $own != $freelist or $flags != 16 or $freelist + $more >= $pages or $start + $left > (1 + $more) * $size;
  vec($seen, $_, 1)++ and die for $freelist .. $freelist + $more;
  sysseek $file, $freelist * $size + $start, 0 or die;
  for (; $left > 0; $left -= $size) {
    my $length = $left < $size ? $left : $size;
    $length == sysread $file, my $listed, $length or die;
    $_ < 2 || $_ >= $pages || vec($seen, $_, 1)++ and die for unpack "Q<*", $listed;
  }
}
my %kept = map { ($_->[0], substr ${$_->[1]}, $_->[2], $_->[3]) } grep { defined } $last, $put, values %rows;
my $answer = join "", map { unpack("H*", $_) . " " . unpack("H*", $kept{$_}) . "\n" } keys %kept;
die if length $answer > $max_answer;
print $answer, "intact\n";
