# Wakes watchdog.sh with SIGURG when its directory changes, and when the deadline is near, also after the machine has slept. So that
# need not start `sleep` four times a second. It follows locked.pl, and its last arguments are the name and the pid of its watchdog.
my ($name, $parent) = @ARGV;
$0 = 'n3x-waiter';
open_clocks();
while (getppid == $parent) {
  my @changes = watch('.');
  heed();
  my $counts = text("$directory/watchdog");
  kill 'URG', $parent;
  # The watchdog misses a signal that comes just before its wait. So where it has to act, the signal is repeated.
  my $has_rested = @changes && ($counts eq '' || $counts eq $name) && rest($LONGEST_REST, @changes);
  select(undef, undef, undef, $SLICE / 100) unless $has_rested;
}
