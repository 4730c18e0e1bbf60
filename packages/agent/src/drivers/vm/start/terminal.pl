# Starts a hypervisor that reads its console's input only from a terminal: terminal.pl start PROGRAM [ARGUMENT...]
# A process beside it passes the standard input on to a pseudo-terminal, until nobody has that open any more.
use Fcntl;
use POSIX ();
my ($stage, @words) = @ARGV;
# From ioctl_tty(2). They are the same on x86-64 and arm64.
my ($TIOCSPTLCK, $TIOCGPTN, $TIOCSCTTY) = (0x40045431, 0x80045430, 0x540e);

if ($stage eq 'start') {
  my ($unlocked, $number, $master, $slave) = (pack('i', 0), pack('i', 0));
  sysopen($master, '/dev/ptmx', O_RDWR | O_NOCTTY) && ioctl($master, $TIOCSPTLCK, $unlocked) && ioctl($master, $TIOCGPTN, $number)
    && sysopen($slave, '/dev/pts/' . unpack('i', $number), O_RDWR | O_NOCTTY) && pipe(my $ready, my $busy) or exec @words;
  unless (fork // exec @words) {
    # A shell would make it the controlling terminal of the hypervisor, which the fence then could not freeze. So take it first.
    POSIX::setsid();
    ioctl($slave, $TIOCSCTTY, 0);
    # Nobody must take this for the hypervisor.
    delete @ENV{qw(N3X_RUN_ID NOTIFY_SOCKET)};
    fcntl($master, F_SETFD, 0);
    exec $^X, $0, 'pass', fileno $master;
    exit 1;
  }
  close $busy;
  sysread($ready, my $nothing, 1);
  open(STDIN, '<&', $slave);
  { local $ENV{PATH} = "$ENV{PATH}:/run/current-system/sw/bin:/usr/bin:/bin"; system 'stty', 'raw', '-echo' }
  exec @words;
  exit 1;
}

open(my $master, '+<&=', $words[0]) or exit 1;
fcntl($master, F_SETFL, O_NONBLOCK);
$SIG{$_} = 'IGNORE' for qw(TERM INT HUP);
for (my $typed = ''; ; ) {
  my ($readable, $writable) = ('', '');
  vec($readable, fileno $master, 1) = 1;
  if (length $typed) { vec($writable, fileno $master, 1) = 1 } else { vec($readable, 0, 1) = 1 }
  select($readable, $writable, undef, undef) > 0 or next;
  # The hypervisor prints elsewhere, so this is its end.
  if (vec($readable, fileno $master, 1)) { sysread($master, my $ignored, 4096) or exit 0 }
  elsif (length $typed) { substr($typed, 0, syswrite($master, $typed) // 0, '') }
  else { sysread(STDIN, $typed, 4096) or exit 0 }
}
