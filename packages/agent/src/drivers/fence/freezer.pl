# Freezes the listed VMs at the deadline, also while the host swaps or its disk stalls. watchdog.sh starts it, and does all
# other work. It follows locked.pl, and its last arguments are the name and the pid of its watchdog.
my ($name, $parent) = @ARGV;
# The head start of the reader and of watchdog.sh.
my $DELAY = 3;
$0 = 'n3x-freezer';

pipe(my $orders, my $order) && pipe(my $reports, my $report) or exit 1;
my $child = fork // exit 1;
lock_in_memory();

# Takes `deadline N` and `vms NAME:PID:GRACE:THREAD:THREAD ...`, and reports `NAME PID LATENESS` for each freeze.
sub signaller {
  close $order;
  close $reports;
  my (@vms, %done);
  for (my $wait = 0; ; ) {
    for (lines($orders, $wait)) {
      my ($kind, @words) = split;
      if ($kind eq 'vms') { @vms = map { [split /:/] } @words } else { ($deadline, %done) = $words[0] }
    }
    my ($now, $said) = (now(), '');
    $wait = $SLICE;
    for (@vms) {
      my ($vm, $pid, $grace, @threads) = @$_;
      my $left = $deadline + $grace + $DELAY - $now;
      $wait = $left if $left > 0 && $left < $wait;
      next if $left > 0 || $done{$pid}++;
      freeze($pid, @threads);
      $said .= "$vm $pid " . ($DELAY - $left) . "\n";
    }
    syswrite $report, $said if $said;
    $wait = 0 if rest($LONGEST_REST, $orders);
  }
}

sub reader {
  close $orders;
  close $report;
  my ($told, $longest_grace) = ('', 0);
  for (;;) {
    my @changes = watch('.', 'freezes');
    tell_deadline($order);
    my $now = now();
    if (until_listing('freezes') <= 0 || ($listed_at < $deadline && $now >= $deadline)) {
      my @vms = freezable();
      my $list = join ' ', 'vms', map { join ':', @$_ } @vms;
      syswrite $order, ($told = $list) . "\n" if $list ne $told;
      ($longest_grace) = sort { $b <=> $a } 0, map { $_->[2] } @vms;
      $listed_at = $now;
    }
    # It outlives a watchdog that is killed, until n3xd has started another one or no work is left.
    my $counts = text("$directory/watchdog");
    my $is_needless = ($counts ne '' && $counts ne $name) || $now > $deadline + $longest_grace + 4 * $SLICE;
    exit 0 if getppid != $parent && $is_needless;
    my $left = $deadline - $now;
    my $has_rested = @changes && !$is_needless && rest(until_listing('freezes'), $reports, @changes);
    my @reports = lines($reports, $has_rested ? 0 : $left > 0 && $left < $SLICE ? $left : $SLICE);
    # A signal needs a moment to take effect.
    select(undef, undef, undef, 0.1) if @reports;
    for (@reports) {
      my ($vm, $pid, $late) = split;
      put('>>', 'late', "$vm $late") if $late > $SLICE;
      note($vm, $pid);
    }
  }
}

$child ? reader() : signaller();
