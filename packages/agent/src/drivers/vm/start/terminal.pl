# Starts a hypervisor that reads its console's input only from a terminal: terminal.pl start PROGRAM [ARGUMENT...]
# A process beside it passes the standard input on to a pseudo-terminal, until nobody has that open any more.
use Fcntl;
my ($stage, @words) = @ARGV;
# From ioctl_tty(2). They are the same on x86-64 and arm64.
my ($TIOCSPTLCK, $TIOCGPTN) = (0x40045431, 0x80045430);

if ($stage eq 'start') {
  my ($unlocked, $number, $master, $slave) = (pack('i', 0), pack('i', 0));
  sysopen($master, '/dev/ptmx', O_RDWR | O_NOCTTY) && ioctl($master, $TIOCSPTLCK, $unlocked) && ioctl($master, $TIOCGPTN, $number)
    && sysopen($slave, '/dev/pts/' . unpack('i', $number), O_RDWR | O_NOCTTY) or exec @words;
  unless (fork // exec @words) {
    # Nobody must take it for the hypervisor.
    delete @ENV{qw(N3X_RUN_ID NOTIFY_SOCKET)};
    fcntl($master, F_SETFD, 0);
    exec $^X, $0, 'pass', fileno $master;
    exit 1;
  }
  open(STDIN, '<&', $slave);
  { local $ENV{PATH} = "$ENV{PATH}:/run/current-system/sw/bin:/usr/bin:/bin"; system 'stty', 'raw', '-echo' }
  exec @words;
  exit 1;
}

open(my $master, '+<&=', $words[0]) or exit 1;
$SIG{$_} = 'IGNORE' for qw(TERM INT HUP);
for (;;) {
  vec(my $ready, fileno $master, 1) = 1;
  vec($ready, 0, 1) = 1;
  select($ready, undef, undef, undef) > 0 or next;
  # The hypervisor prints elsewhere, so this is its end.
  if (vec($ready, fileno $master, 1)) { sysread($master, my $ignored, 4096) or exit 0 }
  else { sysread(STDIN, my $typed, 4096) or exit 0; syswrite($master, $typed) }
}
