# The beginning of freezer.pl and resetter.pl, which must work while the host swaps or its disk stalls. They are Perl, because a
# shell cannot lock its memory, and every host has Perl. They load no module. Each forks into two processes:
# - The reader tells the other one the deadline and the VMs through a pipe. Opening a file needs kernel memory, so it may stall.
# - The other one only waits for that pipe, reads the clock, and sends signals.
#
# waiter.pl uses its functions too. The first arguments are DIRECTORY DEADLINE, which watchdog.sh describes, and the numbers of
# seven system calls.
my ($directory, $deadline) = splice @ARGV, 0, 2;
my ($mlockall, $tgkill, $set_scheduler, $timerfd_create, $timerfd_settime, $inotify_init1, $inotify_add_watch) =
  map { $_ + 0 } splice @ARGV, 0, 7;
my ($SCHED_FIFO, $CURRENT_AND_FUTURE, $SIGSTOP, $CLOCK_BOOTTIME, $NONBLOCK) = (1, 3, 19, 7, 0x800);
# inotify(7): MOVED_TO, DELETE, DELETE_SELF and MOVE_SELF. n3xd renames each file into its place.
my $CHANGES = 0xe80;
# The longest sleep while the deadline is less than NEAR away, and the longest before that.
my ($SLICE, $NEAR, $LONGEST_REST) = (25, 300, 3000);
my ($clock, $timer, $inotify);

sub handle_of { open(my $handle, '<&=', $_[0]) or return; return $handle }

sub open_clocks {
  open($clock, '<', '/proc/uptime') or exit 1;
  $timer = handle_of(syscall($timerfd_create, $CLOCK_BOOTTIME, 0));
}

# Each process calls this after the fork. Without privilege the locking fails, and the process still does its work.
sub lock_in_memory {
  open_clocks();
  syscall($mlockall, $CURRENT_AND_FUTURE);
  syscall($set_scheduler, 0, $SCHED_FIFO, my $priority = pack('i', 1)) == 0 or setpriority(0, 0, -20);
}

sub now {
  sysseek($clock, 0, 0);
  sysread($clock, my $text, 64);
  my ($seconds, $hundredths) = $text =~ /^(\d+)\.(\d\d)/;
  return $seconds * 100 + $hundredths;
}

sub is_near { now() >= $deadline - $NEAR }

# Sleeps until a handle can be read or the deadline is near, for a maximum time. Its timer goes on while the machine sleeps.
# False if it has not slept.
sub rest {
  my ($longest, @handles) = @_;
  my ($wait, $ready) = ($deadline - $NEAR - now(), '');
  $wait = $longest if $wait > $longest;
  return 0 unless $wait > 0 && $timer;
  my $time = pack 'q4', 0, 0, int($wait / 100), $wait % 100 * 10_000_000;
  return 0 unless syscall($timerfd_settime, fileno $timer, 0, $time, 0) == 0;
  vec($ready, fileno $_, 1) = 1 for $timer, @handles;
  return select($ready, undef, undef, $wait / 100) >= 0;
}

# Returns a handle that can be read once these folders of the directory have changed, or nothing.
sub watch {
  $inotify //= handle_of(syscall($inotify_init1, $NONBLOCK)) // return;
  sysread($inotify, my $events, 4096);
  return (grep { syscall($inotify_add_watch, fileno $inotify, my $path = "$directory/$_", $CHANGES) < 0 } @_) ? () : $inotify;
}

# Waits for whole lines from a pipe, for a maximum time. Ends the process when the other one has ended.
my $rest = '';
sub lines {
  my ($pipe, $wait) = @_;
  vec(my $ready, fileno($pipe), 1) = 1;
  return () unless select($ready, undef, undef, $wait / 100) > 0;
  sysread($pipe, $rest, 4096, length $rest) or exit 1;
  my @lines = split /\n/, $rest, -1;
  $rest = pop @lines;
  return @lines;
}

sub text {
  open(my $file, '<', $_[0]) or return '';
  return scalar(<$file>) =~ s/\n//r;
}

sub entries {
  opendir(my $folder, $_[0]) or return ();
  return sort grep { !/^\.|\.tmp$/ } readdir $folder;
}

sub put {
  my ($mode, $entry, $text) = @_;
  open(my $file, $mode, "$directory/$entry") or return;
  print $file "$text\n";
}

# The fields of proc_pid_stat(5), from the state on.
sub stat_of { split ' ', text("/proc/$_[0]/stat") =~ s/.*\) //r }

# Takes over a later deadline from the directory. False if there is none.
sub heed {
  my $wanted = text("$directory/deadline");
  return $wanted =~ /^\d+$/ && $wanted > $deadline && ($deadline = $wanted);
}

sub tell_deadline { syswrite $_[0], "deadline $deadline\n" if heed() }

# The time until these lists must be read again, with the threads of their VMs. That is each second while they change or the
# deadline is near. Otherwise the pauses double: only a VM that has just started still gets threads that matter.
my ($lists_were, $changed_at, $listed_at) = ('', 0, -1000);
sub until_listing {
  my $now = now();
  my $lists = join ' ', map { (stat "$directory/$_")[1, 10] } @_;
  ($lists_were, $changed_at) = ($lists, $now) if $lists ne $lists_were;
  my $pause = $listed_at - $changed_at;
  $pause = $LONGEST_REST if $pause > $LONGEST_REST;
  $pause = 100 if $pause < 100 || is_near();
  return $listed_at + $pause - $now;
}

# The listed VMs that can be frozen safely, as in watchdog.sh. That kills the others.
sub freezable {
  return map {
    my ($pid, $start, undef, $grace) = split ' ', text("$directory/freezes/$_");
    my @stat = stat_of($pid);
    my $is_safe = $pid > 1 && $stat[19] eq $start && $stat[3] == $pid && $stat[4] == 0;
    $is_safe ? [$_, $pid, $grace + 0, entries("/proc/$pid/task")] : ();
  } entries("$directory/freezes");
}

# Notes a freeze, so that n3xd may thaw the VM. False if that is noted already, or n3xd has thawed or removed the VM.
sub note {
  my ($vm, $pid) = @_;
  my $is_stopped = grep { (stat_of("$pid/task/$_"))[0] =~ /[TtD]/ } entries("/proc/$pid/task");
  return unless $is_stopped && text("$directory/freezes/$vm") =~ /^$pid / && text("$directory/frozen/$vm") ne $pid;
  put('>', "frozen/$vm", $pid);
  put('>', 'froze', '');
  return 1;
}

sub freeze {
  my ($pid, @threads) = @_;
  kill '-STOP', $pid;
  # The kernel gives that signal to the first thread. While it waits for a disk, the guest's threads would go on.
  syscall($tgkill, $pid + 0, $_ + 0, $SIGSTOP) for @threads;
}
