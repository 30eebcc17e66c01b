# Verifies a WAL segment from $at on, prints its outline (etcd/outline.py) and, to stderr, the offset that it reached.
# It judges nothing: it stops before anything that is not intact, and the bastion reads the rest.
use strict;
my ($path, $at, $lease_prefix, $lease_within, $committed_leases, $max_leases) = @ARGV;
my ($crc, $next, $commit, @leases, @verified_leases, %encoded, $codewords, $out);
my ($run, $run_head, $entry_head, $state_head, $kinds, $numbers, $crcs);
my $VARINT = '[\x80-\xff]{0,7}[\0-\x7f]';
open my $file, "<:raw", $path or die;
binmode STDOUT;

# A varint is Perl's "w" format backwards, with the continuation bits of its first and last byte exchanged.
my @EXCHANGE = ("", "\0", map { "\x80" . "\0" x $_ . "\x80" } 0 .. 8);

sub varint {
  my $bytes = reverse pack "w", $_[0];
  $bytes ^ $EXCHANGE[length $bytes];
}

sub number { unpack "w", reverse($_[0]) ^ $EXCHANGE[length $_[0]] }

# An intact record with its checksum is a multiple of the CRC-32C polynomial, and so is any sequence of them. Perl is too
# slow for a table, so they are first divided by a sparse multiple of it, x^209+x^144+x^54+x^39+x^14+1, in long strings.
sub checksums_match {
  for my $unit (256, 64, 16, 4, 1) {
    while ((my $size = length($codewords) - 209 * $unit) > 0) {
      $size = 65 * $unit if $size > 65 * $unit;
      my $front = substr $codewords, 0, $size, "";
      substr($codewords, $_ * $unit - $size, $size) ^= $front for 65, 155, 170, 195, 209;
    }
  }
  my $rest = 0;
  for my $byte (unpack "C*", $codewords) {
    $rest ^= $byte;
    $rest = $rest >> 1 ^ ($rest & 1) * 0x82F63B78 for 1 .. 8;
  }
  $rest == 0;
}

sub end_run {
  return unless $run;
  $out .= pack "a V V/a", "R", $run, pack "V a* (V/a)5", shift, $run_head, $entry_head, $state_head, $kinds, $numbers, $crcs;
  $run = $state_head = $kinds = $numbers = $crcs = "";
}

# Outlines the records in the next megabyte, and returns their size.
sub outline {
  my ($pos, $buffer, $frame, $size, $after, $type, $stored, $start, $data, $before) = (0);
  sysseek $file, $at, 0 and sysread $file, $buffer, 1 << 20 or return 0;
  $size = unpack "V", $buffer;
  sysread $file, $buffer, $size, length $buffer if $size > 1 << 19 and $size < -s $file;
  $frame = unpack "Q<", $buffer;
  for (; $frame; $pos = $after) {
    $size = $frame & 0xffffffff;
    $after = $pos + ($size + 15 & ~7);
    last if $after > length $buffer or $frame >> 32 != ($size & 7 && (136 - ($size & 7)) << 24);
    substr($buffer, $pos + 8, 8) =~ /^\x08([\1-\5])\x10([\x80-\xff]{0,4}[\0-\x7f])/ or last;
    ($type, $stored) = (ord $1, $2);
    $start = $pos + 11 + length $stored;
    $stored = unpack "Q<", "$stored\0\0\0\0\0\0\0";
    $before = $crc;
    $crc = pack "V", ~($stored & 0x7f | $stored >> 1 & 0x3f80 | $stored >> 2 & 0x1fc000 | $stored >> 3 & 0xfe00000 | $stored >> 4 & 0xf0000000);
    $frame = unpack "Q<", substr $buffer, $after, 8;
    if (not defined $before) {
      # The bastion checks the first record: the checksum that is carried over, or its bookmark.
      return 0 unless $at or $type == 4 and substr($buffer, $start, 8 + $size - $start) =~ /^(\x1a\0)?\z/ and $start <= 8 + $size;
    } else {
      $size = $pos + 8 + $size - $start;
      my $length = $encoded{$size} //= length_of($size);
      return 0 if $type == 4 or substr($buffer, $start, 1 + length $length) ne "\x1a$length";
      $start += 1 + length $length;
      $data = substr $buffer, $start, $size - 1 - length $length;
      # The last record is sent whole, as the next bookmark.
      my $more = $frame // $at + $after < -s $file;
      my $in_run = $more && ($type == 2 ? entry($data, $at + $pos, $at + $start) : $type == 3 && hard_state($data));
      $data .= $crc;
      $data ^= $before;
      $codewords .= $data;
      next if $in_run;
    }
    end_run($at + $pos);
    $out .= pack "a V V/a", "V", $at + $pos, substr $buffer, $pos, $after - $pos;
  }
  end_run($at + $pos);
  $pos;
}

# The length in a field of that many bytes, which has a tag, the length and the content.
sub length_of {
  for my $width (1 .. 4) {
    my $length = varint($_[0] - 1 - $width);
    return $length if $_[0] > $width and length $length == $width;
  }
  die;
}

# Adds a client's v3 request to the run. Other entries can publish a name or change the membership, and are sent whole.
sub entry {
  my ($head, $index, $length, $kind) =
    substr($_[0], 0, 32) =~ /^((?:\x08\0)?\x10$VARINT\x18)($VARINT)\x22($VARINT)([\x1a\x22\x2a\x32\x3a\x42\x4a\x5a])/o;
  if (not $head) {
    $_[0] =~ /^(?:\x08[\0\1])?\x10$VARINT\x18($VARINT)/o or die;
    overwrite(number($1));
    return 0;
  }
  my $size = length($_[0]) - length "$head$index";
  die if $length ne ($encoded{$size} //= length_of($size));
  $size -= 1 + length $length;
  unless ($run and $head eq $entry_head and $index eq varint($next)) {
    end_run($_[1]);
    overwrite($next = number($index));
    die if $index ne varint($next);
    ($run, $run_head, $entry_head) = ($_[1], pack("V Q<", $_[2], $next), $head);
  }
  push @leases, pack "Q< V3", $next, $run, $_[2] + length($_[0]) - $size, $size
    if index(substr($_[0], -$size, $lease_within), $lease_prefix) >= 0;
  $kinds .= $kind;
  $numbers .= pack "V", $size;
  $crcs .= $crc;
  ++$next;
}

sub overwrite { pop @leases while @leases and unpack("Q<", $leases[-1]) >= $_[0] }

# Adds a hard state to the run, if only its commit index is new.
sub hard_state {
  my ($head, $index) = $_[0] =~ /^(\x08$VARINT(?:\x10[\x80-\xff]{0,9}[\0-\x7f])?\x18)([\x80-\xff]{0,7}[\1-\x7f])\z/o or return 0;
  $commit = number($index);
  return 0 unless $run and $head eq ($state_head ||= $head) and $commit <= $next and $next - $commit < 1 << 31;
  $kinds .= "\0";
  $numbers .= pack "V", $next - $commit;
  1;
}

while (1) {
  $out = $codewords = "";
  my $size = eval { outline() };
  last unless $size and checksums_match();
  print $out;
  $at += $size;
  my $keep = 0;
  $keep++ while $keep < @leases and unpack("Q<", $leases[-1 - $keep]) > $commit;
  $keep = $keep + $committed_leases < $max_leases ? $keep + $committed_leases : $max_leases;
  splice @leases, 0, -$keep if @leases > $keep;
  @verified_leases = @leases;
}
for (@verified_leases) {
  my ($index, $its_run, $start, $size, $payload) = unpack "Q< V3";
  sysseek $file, $start, 0 and $size == sysread $file, $payload, $size or die;
  print pack "a V V/a", "L", $its_run, pack("Q<", $index) . $payload;
}
close STDOUT or die;
print STDERR $at;
