# Tells n3xd when a process ends, or a path or the network changes. Node has neither pidfd nor netlink, and its inotify wakes at
# each write to any file of a directory.
#
#   kernel-events.pl NET_SECONDS INOTIFY_INIT1 INOTIFY_ADD_WATCH INOTIFY_RM_WATCH
#
# It reads lines of words, in which %XX stands for a byte, and ends with its input:
#   ID pid PID         watch a process
#   ID paths PATH...   watch files, and the entries of directories
#   ID netlink N MASK  watch these groups of a protocol of netlink(7)
#   ID                 stop watching
# It writes `+ID` once it watches, `!ID` at the first event, which ends the watch, and `.` every NET_SECONDS.
# Then it also compares each path with what it was. That covers missing paths, file servers and mounts.
use strict;
my ($net_seconds, $INIT, $ADD, $REMOVE) = map { $_ + 0 } @ARGV;
my ($PIDFD_OPEN, $AF_NETLINK, $SOCK_RAW) = (434, 16, 3);
# inotify(7): ATTRIB, CLOSE_WRITE, DELETE_SELF and MOVE_SELF. For a file also MODIFY, and for a directory MOVED_*, CREATE and DELETE.
my ($OF_FILE, $OF_DIRECTORY, $DONT_FOLLOW, $ENOMEM, $ENOSPC) = (0xc0e, 0xfcc, 0x2000000, 12, 28);
my (%watches, %ids_of, $inotify);
my ($unread, $out, $net_at) = ('', '', time + $net_seconds);
$0 = 'n3xd-events';

sub handle_of { open(my $handle, '<&=', $_[0]) or return; return $handle }

# Returns what tells two states of a path apart, the time of its last change, and its events. The VMs' user could make a link to
# a disk that hangs, so only those of root and n3xd are followed.
sub state_of {
  my @own = lstat $_[0] or return ('', 0, $OF_DIRECTORY | $DONT_FOLLOW);
  my $follows = -l _ && ($own[4] == 0 || $own[4] == $>);
  my @target = $follows ? stat $_[0] : @own;
  my $events = (-d _ ? $OF_DIRECTORY : $OF_FILE) | ($follows ? 0 : $DONT_FOLLOW);
  return (join('/', @own[1, 10], @target[0, 1, 7, 10]), $target[10] // $own[10], $events);
}

sub forget {
  my ($id) = @_;
  my $watch = delete $watches{$id} or return;
  for my $descriptor (@{ $watch->{descriptors} }) {
    delete $ids_of{$descriptor}{$id};
    next if %{ $ids_of{$descriptor} };
    delete $ids_of{$descriptor};
    syscall($REMOVE, fileno $inotify, $descriptor + 0);
  }
  return 1;
}

sub fire { $out .= "!$_\n" for grep { forget($_) } @_ }

sub watch_paths {
  my ($id, @paths) = @_;
  $inotify //= handle_of(syscall($INIT, 0)) or return fire($id);
  for my $path (map { s/%(..)/chr hex $1/ger } @paths) {
    my ($state, $changed_at, $events) = state_of($path);
    my $descriptor = syscall($ADD, fileno $inotify, $path, $events);
    return fire($id) if $descriptor < 0 && ($! == $ENOSPC || $! == $ENOMEM);
    push(@{ $watches{$id}{descriptors} }, $descriptor), $ids_of{$descriptor}{$id} = 1 if $descriptor >= 0;
    # These times have whole seconds, so a second change could look like the first.
    $watches{$id}{states}{$path} = abs(time - $changed_at) <= 1 ? 'unsure' : $state;
  }
}

sub subscribe {
  my ($protocol, $mask) = @_;
  socket(my $socket, $AF_NETLINK, $SOCK_RAW, $protocol) or return;
  return bind($socket, pack('S x6 L', $AF_NETLINK, $mask)) ? $socket : undef;
}

sub obey {
  my ($id, $kind, @words) = split / /, $_[0];
  return forget($id) unless $kind;
  $watches{$id} = { descriptors => [], states => {} };
  $out .= "+$id\n";
  return watch_paths($id, @words) if $kind eq 'paths';
  $watches{$id}{handle} = $kind eq 'pid' ? handle_of(syscall($PIDFD_OPEN, $words[0] + 0, 0)) : subscribe(@words) or fire($id);
}

sub read_inotify {
  sysread($inotify, my $events, 65_536);
  my @fields = unpack '(l x8 L/a)*', $events;
  # The descriptor -1 says that events were lost.
  while (my ($descriptor) = splice @fields, 0, 2) { fire($descriptor < 0 ? keys %watches : keys %{ $ids_of{$descriptor} // {} }) }
}

sub has_changed {
  my $states = $watches{ $_[0] }{states};
  return grep { (state_of($_))[0] ne $states->{$_} } keys %$states;
}

for (;;) {
  my @with_handle = grep { $watches{$_}{handle} } keys %watches;
  my $ready = '';
  vec($ready, fileno $_, 1) = 1 for \*STDIN, $inotify // (), map { $watches{$_}{handle} } @with_handle;
  my $left = $net_at - time;
  my $found = select($ready, undef, undef, $left < 0 ? 0 : $left > $net_seconds ? $net_seconds : $left);
  next if $found < 0;
  fire(grep { vec($ready, fileno $watches{$_}{handle}, 1) } @with_handle);
  read_inotify() if $inotify && vec($ready, fileno $inotify, 1);
  if (vec($ready, 0, 1)) {
    sysread(STDIN, $unread, 65_536, length $unread) or exit;
    obey($1) while $unread =~ s/^(.*)\n//;
  }
  # The clock may have been set back.
  if ($found == 0 || time >= $net_at || $left > $net_seconds) {
    fire(grep { has_changed($_) } keys %watches);
    ($out, $net_at) = ("$out.\n", time + $net_seconds);
  }
  substr($out, 0, syswrite(STDOUT, $out) // exit, '') while length $out;
}
