# Prints the leased keys of a bbolt file by the rules of etcd/leases.py: each in hex with its TTL, then "end".
# A leader key of Patroni also has its value, in hex.
use strict;
my ($path, $max_depth, $max_node) = @ARGV;
my ($size, %buckets, %ttls, %leased, %leaders, %members, %seen);
open my $file, "<:raw", $path or die;

sub bytes {
  my ($offset, $length, $data) = @_;
  die unless $length <= $max_node and sysseek $file, $offset, 0 and $length == sysread $file, $data, $length;
  $data;
}

sub walk {
  my ($id, $page, $visit, $depth) = @_;
  if ($id) {
    die if $seen{$id}++ or $depth > $max_depth;
    $page = bytes($id * $size, $size);
    my ($own, $more) = unpack "Q< x4 V", $page;
    die if $own != $id;
    $page .= bytes(($id + 1) * $size, $more * $size) if $more;
  }
  my ($flags, $count) = unpack "x8 v v", $page;
  for (my $at = 16; $at <= 16 * $count; $at += 16) {
    my $element = substr $page, $at, 16;
    if ($flags & 1) { walk(unpack("x8 Q<", $element) || die, "", $visit, $depth + 1); next }
    my ($start, $key_size, $value_size) = unpack "x4 V3", $element;
    $visit->(substr($page, $at + $start, $key_size), substr $page, $at + $start + $key_size, $value_size);
  }
}

sub varint {
  my $number = 0;
  $_[0] =~ /\G([\x80-\xff]{0,9}[\0-\x7f])/gc or die;
  $number = $number << 7 | $_ & 127 for reverse unpack "C*", $1;
  $number;
}

sub fields {
  my ($row, @found) = @_;
  while ((pos($row) || 0) < length $row) {
    my ($tag, $value) = (varint($row), varint($row));
    die if $tag > 127;
    if ($tag & 7) { $value = substr $row, pos($row), $value; pos($row) += length $value }
    $found[$tag >> 3] = $value;
  }
  @found;
}

sub bucket { walk(unpack("Q< x8 a*", $buckets{$_[0]} // return), $_[1], 1) }

$size = unpack "x24 V", bytes(0, 28) or die;
my ($meta) = sort { $b->[1] <=> $a->[1] } map { [unpack "x32 Q< x24 Q<", bytes($_, 80)] } 0, $size;
walk($meta->[0], "", sub { $buckets{$_[0]} = $_[1] }, 1);
die unless $buckets{key};
bucket("lease", sub { my @lease = fields($_[1]); $ttls{$lease[1]} = $lease[2] || 0 });
%ttls and bucket("key", sub {
  return if $_[1] =~ m{^\x0a[\x80-\xff]*[\0-\x7f]/registry/};
  my ($key, $value, $lease) = (fields($_[1]))[1, 5, 6];
  $leaders{$key} = $value if $key =~ m{/leader\z};
  if (length $_[0] > 17) { delete $members{$key} } elsif ($key =~ m{/members/}) { $members{$key} = 1 }
  if (exists $ttls{$lease} and $value !~ /^k8s(\0|:enc:)/) { $leased{$key} = $ttls{$lease} } else { delete $leased{$key} }
});
for my $key (keys %leased) {
  my $is_patroni = exists $leaders{$key} && $members{substr($key, 0, -length "leader") . "members/$leaders{$key}"};
  print unpack("H*", $key), " $leased{$key} ", $is_patroni ? unpack("H*", $leaders{$key}) : "", "\n";
}
print "end\n";
