# Starts a hypervisor with its keeper: a process that has QEMU record all writes to the guest's disks, and saves the bitmaps when
# the guest has ended. It needs no n3xd. ../../storage/changes/change-log.ts reads what it saves, and explains the names.
#
#   keeper.pl start SAFE_MAJOR UNIT BITS COUNT [WORD...] PROGRAM [ARGUMENT...]
#
# With a COUNT of 0, the hypervisor is QEMU, and stays after its guest's end until the keeper lets it go. Otherwise so many
# words are the command of a storage daemon, which the keeper runs for as long as the hypervisor lives.
# UNIT and BITS give the granularity of a bitmap. Before SAFE_MAJOR, a QEMU with I/O threads cannot show bitmaps.
use Fcntl;
use IO::Handle;
use Socket;
my ($stage, $safe_major, $unit, $bits, $count, @words) = @ARGV;
my @daemon = splice @words, 0, $count;
my ($SAVED, $SOCKET, $LOST) = ('n3x-changes', 'n3x-changes.sock', 'n3x-served.lost');
my ($LIMIT_SECONDS, $RANGES_MAX) = (15, 25_000);

# Returns the number of a descriptor, which the next program inherits.
sub passed { fcntl($_[0], F_SETFD, 0); return fileno $_[0] }
sub pair { socketpair(my $one, my $other, AF_UNIX, SOCK_STREAM, 0) or die "socketpair: $!\n"; return ($one, $other) }
sub monitor { return ('--chardev', 'socket,id=n3x-keeper,fd=' . passed($_[0])) }

if ($stage eq 'start') {
  exec @words unless @daemon || grep { m{(^|/)qemu-(system-\w+|kvm)$} } @words;
  my ($near, $far) = pair();
  my $hypervisor = $$;
  unless (fork // die "fork: $!\n") {
    # Nobody must take it for the hypervisor.
    $ENV{N3X_HELPER_OF_RUN} = delete $ENV{N3X_RUN_ID} // '';
    delete $ENV{NOTIFY_SOCKET};
    open(STDIN, '<', '/dev/null');
    exec $^X, $0, 'keep', $safe_major, $unit, $bits, $count, @daemon, passed($far), $hypervisor;
    exit 1;
  }
  close $far;
  exec @words, monitor($near), '-qmp', 'chardev:n3x-keeper' unless @daemon;
  sysread($near, my $ready, 1) or die "the storage daemon of this VM has not started\n";
  # The keeper learns of the hypervisor's end when this closes.
  passed($near);
  exec @words;
  exit 1;
}

open(my $link, '+<&=', $words[0]) or exit 1;
my ($hypervisor, $server, $qemu) = ($words[1], $words[1], $link);
$ENV{PATH} .= ':/run/current-system/sw/bin:/usr/bin:/bin';
if (@daemon) {
  ($qemu, my $far) = pair();
  $server = fork // exit 1;
  exec(@daemon, monitor($far), '--monitor', 'chardev=n3x-keeper'), exit 1 unless $server;
}
$SIG{$_} = 'IGNORE' for qw(TERM INT HUP PIPE);

# Parses the JSON value at the position of $_. A boolean becomes a text that is true or empty.
sub value {
  /\G[\s,:]*/gc;
  return $1 =~ s/\\(.)/$1/gr if /\G"((?:[^"\\]|\\.)*)"/gc;
  return $1 eq 'false' ? '' : $1 if /\G([\w.+-]+)/gc;
  /\G([\[{])/gc or die "QEMU has sent no JSON\n";
  my ($is_list, @items) = $1 eq '[';
  push @items, value() until /\G\s*[\]}]/gc;
  return $is_list ? \@items : {@items};
}

my ($unread, $has_shut_down) = ('', 0);
# Returns QEMU's next message, or nothing when it has ended.
sub message {
  sysread($qemu, $unread, 65_536, length $unread) or return until $unread =~ /\n/;
  (local $_, $unread) = split /\n/, $unread, 2;
  my $message = value();
  # n3xd watches the VM's directory, and a full disk still takes a new time.
  utime(undef, undef, '.') if ($message->{event} // '') =~ /^(STOP|RESUME)$/;
  $has_shut_down = 1 if ($message->{event} // '') eq 'SHUTDOWN';
  return $message;
}

# Returns the result of a command, or nothing if it has failed.
sub ask {
  syswrite($qemu, qq({"execute": "$_[0]", "arguments": {$_[1]}}\n));
  while (my $message = message()) { return $message->{return} if exists $message->{return} || exists $message->{error} }
  return;
}

sub fingerprint {
  open(my $stat, '-|', 'stat', '-L', '-c', '%i-%s-%.9Z', '--', $_[0]) or return '';
  return (<$stat> // '') =~ s/\n//r;
}

# The writable raw disks in plain files that QEMU still has open under their names.
sub disks {
  my %is_open = map { join('/', (stat)[0, 1]) => 1 } glob "/proc/$server/fd/*";
  my @all = @{ ask('query-named-block-nodes', '"flat": true') // [] };
  return grep {
    $_->{drv} eq 'raw' && !$_->{ro} && $_->{'node-name'} !~ /^n3x-(slot|outlet)-/ && -f $_->{file} && $is_open{ join '/', (stat _)[0, 1] }
  } @all;
}

sub synced { open(my $image, '<', $_[0]) or return; return $image->sync }

# From now on the fingerprint differs, even if a power cut loses the times of the guest's writes.
sub touch { utime(undef, undef, $_[0]) && synced($_[0]) }

# Gives a served disk a write cache, which its guest then flushes. No option does that, but SET_CONFIG (25) of the vhost-user
# protocol does, with the field `wce` at offset 32. The daemon takes one client at a time, so wait until it has hung up.
sub enable_cache {
  socket(my $disk, AF_UNIX, SOCK_STREAM, 0);
  connect($disk, pack_sockaddr_un($_[0])) or return;
  syswrite($disk, pack 'L6 C', 25, 1, 13, 32, 1, 0, 1);
  shutdown($disk, 1);
  sysread($disk, my $nothing, 1);
}

# Begins the bitmap that continues from the present state of a disk.
sub track {
  my ($file, $bytes) = ($_[0]{file}, $_[0]{image}{'virtual-size'});
  my ($state, $granularity) = (fingerprint($file), $unit);
  $granularity *= 2 while $granularity * $bits < $bytes;
  my $bitmap = qq("node": "$_[0]{'node-name'}", "name": "n3x-from-${state}_");
  ask('block-dirty-bitmap-add', qq($bitmap, "granularity": $granularity));
  # The guest was faster.
  ask('block-dirty-bitmap-remove', $bitmap) if fingerprint($file) ne $state;
  touch($file);
}

# Returns the offsets and lengths of a bitmap's ranges, by doc/proto.md of the NBD project.
sub ranges {
  my ($export, $bitmap, $bytes) = @_;
  socket(my $nbd, AF_UNIX, SOCK_STREAM, 0);
  connect($nbd, pack_sockaddr_un($SOCKET)) or die "connect: $!\n";
  my $take = sub { my $got = ''; sysread($nbd, $got, $_[0] - length $got, length $got) or die "NBD has ended\n" while length $got < $_[0]; $got };
  $take->(18);
  syswrite($nbd, pack 'N', 3);
  for ([8, ''], [10, pack('N/a N N/a', $export, 1, "qemu:dirty-bitmap:$bitmap")], [7, pack('N/a n', $export, 0)]) {
    syswrite($nbd, pack 'a8 N N/a', 'IHAVEOPT', @$_);
    for (my $type = 0; $type != 1; ) {
      ($type, my $length) = unpack 'x12 N N', $take->(20);
      die "NBD has refused an option\n" if $type >= 2**31;
      $take->($length);
    }
  }
  my ($offset, $gap, @ranges) = (0, 1);
  my $append = sub {
    if (@ranges && $_[0] - $ranges[-2] - $ranges[-1] < $gap) { $ranges[-1] = $_[0] + $_[1] - $ranges[-2] } else { push @ranges, @_ }
  };
  while ($offset < $bytes) {
    syswrite($nbd, pack 'N n n Q> Q> N', 0x25609513, 0, 7, 0, $offset, $bytes - $offset < 2**30 ? $bytes - $offset : 2**30);
    my ($flags, $type, $size) = unpack 'x4 n n x8 N', $take->(20);
    die "NBD has sent no status\n" unless $flags == 1 && $type == 5;
    my @extents = unpack 'x4 N*', $take->($size);
    while (my ($length, $is_dirty) = splice @extents, 0, 2) {
      $append->($offset, $length) if $is_dirty & 1;
      $offset += $length;
    }
    while (@ranges > 2 * $RANGES_MAX) {
      my @fine = splice @ranges;
      $gap = $gap < $unit ? 4 * $unit : 2 * $gap;
      $append->(splice @fine, 0, 2) while @fine;
    }
  }
  return @ranges;
}

# The fingerprint of a disk comes before its bitmaps, so a write that they miss makes it stale.
sub save {
  ask('nbd-server-stop');
  ask('nbd-server-start', qq("addr": {"type": "unix", "data": {"path": "$SOCKET"}})) or return;
  my @saved;
  for my $disk (disks()) {
    my ($file, $node, $export) = ($disk->{file}, qq("$disk->{'node-name'}"), 'n3x-saved-' . @saved);
    my @names = map { $_->{recording} && $_->{name} =~ m{^n3x-(mark|from)-.*_$} ? $_->{name} : () } @{ $disk->{'dirty-bitmaps'} // [] };
    next unless @names && synced($file);
    my $state = fingerprint($file);
    my $actions = join ', ', map { qq({"type": "block-dirty-bitmap-disable", "data": {"node": $node, "name": "$_"}}) } @names;
    my $bitmaps = join ', ', map { qq("$_") } @names;
    ask('transaction', qq("actions": [$actions])) or next;
    ask('block-export-add', qq("type": "nbd", "id": "$export", "name": "$export", "node-name": $node, "bitmaps": [$bitmaps])) or next;
    push @saved, qq("$state": {) . join(', ', map { qq("$_": [) . join(',', ranges($export, $_, $disk->{image}{'virtual-size'})) . ']' } @names) . '}';
  }
  open(my $out, '>', "$SAVED.tmp") or return;
  print($out '{', join(', ', @saved), "}\n") && $out->flush && $out->sync && rename("$SAVED.tmp", $SAVED);
}

message() && ask('qmp_capabilities') or exit 1;
if (ask('query-version')->{qemu}{major} < $safe_major && @{ ask('query-iothreads') // [] }) {
  touch($_->{file}) for disks();
  exit 0;
}
enable_cache($_) for map { /"type":"unix","path":"([^"]+)"/ } @daemon;
ask('set-action', '"shutdown": "pause"') unless @daemon;
track($_) for disks();
if (@daemon) {
  syswrite($link, '.');
  for (;;) {
    vec(my $ready, fileno $link, 1) = 1;
    vec($ready, fileno $qemu, 1) = 1;
    select($ready, undef, undef, undef) > 0 or next;
    last if vec($ready, fileno $link, 1);
    next if message();
    # The guest would wait for ever. Like this, it has a power cut, and n3x can start it again.
    print STDERR "n3x: the storage daemon of this VM has ended\n";
    open(my $note, '>', $LOST);
    kill 'KILL', $hypervisor if getppid == $hypervisor;
    exit 1;
  }
} else {
  message() or exit 0 until $has_shut_down;
}
eval {
  local $SIG{ALRM} = sub { die "it took too long\n" };
  alarm $LIMIT_SECONDS;
  save();
  1;
} or print STDERR "n3x: the changes of the disks are not saved: $@";
alarm $LIMIT_SECONDS;
ask('quit');
waitpid($server, 0) if @daemon;
