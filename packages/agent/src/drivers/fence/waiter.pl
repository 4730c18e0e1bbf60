# Waits for watchdog.sh, which would start `sleep` four times a second. It ends when the deadline is near or another watchdog
# counts, and prints the last deadline. It follows locked.pl, and its last argument is the text of the file `watchdog`.
my ($counts) = @ARGV;
my $parent = getppid;
$0 = 'n3x-waiter';
open_clocks();
for (;;) {
  my @changes = watch('.');
  heed();
  last if is_near() || text("$directory/watchdog") ne $counts || getppid != $parent;
  @changes && rest($LONGEST_REST, @changes) or select(undef, undef, undef, $SLICE / 100);
}
print "$deadline\n";
