# Prints ranges of a bbolt file, each after its offset, the size asked for and the size read. A request for the meta pages
# also gets the pages that are usually asked for next: in both transactions, those that lead to the last key of each bucket.
use strict;
my ($path, $budget, @wanted) = @ARGV;
my ($page_size, %seen);
open my $file, "<:raw", $path or die;
binmode STDOUT;

sub bytes {
  my ($offset, $size, $data) = @_;
  sysseek $file, $offset, 0 and defined sysread $file, $data, $size or die;
  $data;
}

sub send_range {
  my $data = bytes(@_);
  print pack "Q< V V/a", @_, $data;
  $data;
}

sub send_last_pages {
  my ($id, $has_buckets) = @_;
  return if $id < 2 or $seen{$id}++;
  my $size = $page_size * (1 + unpack "x12 V", bytes($id * $page_size, 16));
  return if $size > $budget;
  $budget -= $size;
  my $page = send_range($id * $page_size, $size);
  my ($flags, $count) = unpack "x8 v v", $page;
  return send_last_pages(unpack("x8 Q<", substr $page, 16 * $count), $has_buckets) if $flags == 1;
  for (my $at = 16; $has_buckets and $at <= 16 * $count; $at += 16) {
    my ($start, $key_size) = unpack "x4 V V", substr $page, $at;
    send_last_pages(unpack "Q<", substr $page, $at + $start + $key_size);
  }
}

my $wants_metas = $wanted[0] == 0;
send_range(splice @wanted, 0, 2) while @wanted;
exit unless $wants_metas;
$page_size = unpack "V", bytes(24, 4);
exit if $page_size < 4096;
eval { send_last_pages(unpack("Q<", bytes($_ + 32, 8)), 1) } for 0, $page_size;
