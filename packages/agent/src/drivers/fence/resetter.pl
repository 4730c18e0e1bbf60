# Keeps the timer of the kernel's watchdog set, so that the kernel resets the host if a guest executes past its time. The kernel
# also does that if this script is stopped or killed before all guests have stopped. It follows locked.pl.
#
# Even a look into /proc can stall while the host swaps. So it does not check that a VM is frozen, but freezes it once more.
#
# Its last arguments are DEVICE ALLOWANCE: the reset comes within 1.25 s after ALLOWANCE past a guest's time.
# It ends when the deadline has passed and no guest executes, or at SIGTERM. Both stop the timer.
# The kernel's side is in Documentation/watchdog/watchdog-api.rst of Linux.
my ($path, $allowance) = @ARGV;
my $WDIOC_SETTIMEOUT = 0xc0045706;
# In seconds: softdog's maximum, its default, and the minimum for a guest that is overdue without notice. That one must
# not exceed ALLOWANCE.
my ($LONGEST, $USUAL, $SHORTEST) = (65535, 60, 3);
# The head start of the fencing watchdog.
my $DELAY = 100;
# The bits of SIGKILL and SIGSTOP in the masks of proc_pid_status(5), and PF_EXITING in the flags of proc_pid_stat(5).
my ($KILL, $STOP, $EXITING) = (1 << 8, 1 << 18, 4);
my @LISTS = ('freezes', 'units', 'processes');
$0 = 'n3x-resetter';
if (open(my $score, '>', '/proc/self/oom_score_adj')) { print $score "-1000\n" }

my $is_ending = 0;
$SIG{TERM} = sub { $is_ending = 1 };
pipe(my $orders, my $order) && pipe(my $reports, my $report) or exit 1;
my $keeper = $$;
my $child = fork // exit 1;
lock_in_memory();

# Whether the process can still execute guest code. A thread that exits, or has SIGSTOP or SIGKILL pending, never leaves the kernel.
sub executes {
  my ($pid, $start) = @_;
  return 0 if (stat_of($pid))[19] ne $start;
  my @threads = entries("/proc/$pid/task");
  my $executing = 0;
  for (@threads) {
    open(my $file, '<', "/proc/$pid/task/$_/status") or next;
    my %status = map { /^(State|SigPnd|ShdPnd):\s*(\w+)/ } <$file>;
    my ($own, $shared) = map { hex substr $status{$_}, -8 } 'SigPnd', 'ShdPnd';
    # One thread that has taken SIGSTOP stops all others.
    return 0 if $status{State} =~ /[Tt]/ || ($own | $shared) & $KILL;
    next if (stat_of("$pid/task/$_"))[6] & $EXITING;
    $executing++ unless ($own | (@threads == 1 ? $shared : 0)) & $STOP;
  }
  return $executing;
}

# Only one process can have the device, and a predecessor may be about to end. Opening it starts the timer.
sub open_device {
  for (0 .. 60) {
    my $device;
    return $device if open($device, '>', $path);
    my $why = "$!";
    put('>', 'resetter-failed', $why) if $_ == 60;
    select(undef, undef, undef, 0.05);
  }
  exit 2;
}

sub set_timer { ioctl($_[0], $WDIOC_SETTIMEOUT, my $value = pack('i', $_[1])) }

# Freezes the VMs that are due, and reports `NAME PID` for each. Returns the time at which the next guest must have stopped, or
# nothing if all have.
my (%grace, %done, %stopped);
sub enforce {
  my ($now, @vms) = @_;
  my ($next, $said);
  for (@vms) {
    my ($vm, $pid, $grace, @threads) = @$_;
    # The leader counts on a grace until the next lease, and so does watchdog.sh.
    $grace{$pid} = $grace if $grace >= $grace{$pid};
    my $due = $deadline + $grace{$pid};
    if (@threads && $now >= $due + $DELAY && !$done{$pid}++) {
      freeze($pid, @threads);
      $said .= "$vm $pid " . ($now - $due) . "\n";
    }
    # Only the fencing watchdog kills. On a busy host that may take longer than the allowance, so stop the process meanwhile.
    kill 'STOP', $pid if !@threads && $now >= $due + $DELAY && !$stopped{$pid}++;
    $next = $due if !$done{$pid} && $due < ($next // $due + 1);
  }
  # A VM may be starting.
  return ($next // ($now < $deadline ? $deadline : undef), $said);
}

# Takes `deadline N` and `vms NAME:PID:GRACE:THREAD:THREAD ...`. A VM without threads cannot be frozen, and counts for as long as it is
# listed. Reports `set` once the timer runs.
sub keeper {
  close $order;
  close $reports;
  my ($device, @vms, $set, $set_for, $earliest, $said);
  while (!$is_ending) {
    for (lines($orders, $SLICE)) {
      my ($kind, @words) = split;
      if ($kind eq 'deadline') { ($deadline, %grace, %done, %stopped) = $words[0]; next }
      @vms = map { [split /:/] } @words;
      $device //= open_device();
    }
    next unless $device;
    my $now = now();
    (my $due, $said) = enforce($now, @vms);
    last unless defined $due;
    $earliest = $now + $SHORTEST * 100 if !$set || $due < $set_for;
    my $reset = $due + $allowance > $earliest ? $due + $allowance : $earliest;
    # Closing the device restarts the timer with its last value. So that value counts down.
    my $seconds = int(($reset - $now + 99) / 100);
    $seconds = $LONGEST if $seconds > $LONGEST;
    if ($seconds >= 1 && ($seconds != $set || $due != $set_for || $seconds == $LONGEST)) {
      if (!set_timer($device, $seconds)) {
        put('>', 'resetter-failed', "$!");
        last;
      }
      $said .= "set\n" unless $set;
      ($set, $set_for) = ($seconds, $due);
    }
    # Last, because a pipe may need memory.
    syswrite $report, $said if $said;
    $said = '';
  }
  exit 0 unless $device;
  # The next one who opens it starts with this value.
  set_timer($device, $USUAL);
  syswrite $device, 'V';
  close $device;
  syswrite $report, $said if $said;
  close $report;
  waitpid $child, 0;
  # A successor may have written its own already.
  my ($named, $start) = split ' ', text("$directory/resetter");
  unlink "$directory/resetter" if $named == $$ || (stat_of($named))[19] ne $start;
  exit 0;
}

# The VMs that can be frozen, and the other listed processes that execute.
sub listed {
  my %vms = map { $_->[1] => $_ } freezable();
  for my $list (@LISTS) {
    for (entries("$directory/$list")) {
      my ($pid, $start, undef, $grace) = split ' ', text("$directory/$list/$_");
      $vms{$pid} = [$_, $pid, $grace + 0] if $pid > 1 && !$vms{$pid} && executes($pid, $start);
    }
  }
  return join ' ', 'vms', sort map { join ':', @$_ } values %vms;
}

sub reader {
  close $orders;
  close $report;
  my $both = join ' ', map { $_, (stat_of($_))[19] } $keeper, $$;
  for (my ($told, $round, $is_set) = ('', 0); ; $round++) {
    tell_deadline($order);
    # The last list stays in force if the directory is removed.
    my ($list, $is_due) = ($told, until_listing(@LISTS) <= 0);
    $listed_at = now() if $is_due;
    $list = listed() if $round == 0 || ($is_due && -d "$directory/freezes");
    $list = join ' ', grep { !/^[^:]*:(\d+)/ || -d "/proc/$1" } split ' ', $list if $is_due || is_near();
    syswrite $order, ($told = $list) . "\n" if $list ne $told;
    for (lines($reports, $SLICE)) {
      my ($vm, $pid, $late) = split;
      if (!$pid) { $is_set = 1; next }
      # A signal needs a moment to take effect.
      select(undef, undef, undef, 0.1) if text("$directory/frozen/$vm") ne $pid;
      put('>>', 'late', "$vm $late") if note($vm, $pid);
    }
    # n3xd finds the resetter only by this file, which may be removed, or not fit into a full /run.
    put('>', 'resetter', $both) if $is_set && text("$directory/resetter") ne $both;
  }
}

$child ? keeper() : reader();
