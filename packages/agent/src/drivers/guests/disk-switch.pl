# Ends a mirror job of a paused guest, and renames the directory of its target if QEMU has pivoted to that. The guest continues only
# after the rename is durable. It is a process of its own, so the end of n3xd cannot come between these steps.
#
# Descriptor 3 is a ready connection to QEMU, which serves no other client meanwhile. The script begins when its input ends.
# $ending is job-complete or job-cancel. The second finishes the work of an earlier script that was killed.
use IO::Handle;
my ($ending, $job, $node, $copy, $volume, $pool, $resumes) = @ARGV;
my ($EAGAIN, $LIMIT_SECONDS) = (11, 20);
$SIG{PIPE} = 'IGNORE';
open(my $qemu, '+<&=', 3) or exit 1;
open(my $directory, '<', $pool) or exit 1;
1 while sysread(STDIN, my $ignored, 64);

my ($unread, $count) = ('', 0);
# Returns the line of the answer. Ends the script when QEMU has ended.
sub ask {
  my ($command, $arguments) = @_;
  my $id = "n3x-switch-$$-" . ++$count;
  syswrite($qemu, qq({"execute": "$command", "arguments": {$arguments}, "id": "$id"}\n)) or exit 1;
  for (;;) {
    while ($unread =~ s/^(.*)\n//) {
      my $line = $1;
      return $line if index($line, qq("$id")) >= 0;
    }
    vec(my $ready, fileno($qemu), 1) = 1;
    select($ready, undef, undef, undef);
    my $bytes = sysread($qemu, $unread, 65536, length $unread);
    exit 1 if defined $bytes ? $bytes == 0 : $! != $EAGAIN;
  }
}

sub is_refused { return $_[0] !~ /"return": / }

# `stop` fails if it cannot flush a disk, but the guest stands still all the same. A storage daemon lacks the command: its
# guest has been paused by the caller.
ask('stop');
my $must_cancel = is_refused(ask($ending, qq("id": "$job")));
my $deadline = time + $LIMIT_SECONDS;
for (;;) {
  my $jobs = ask('query-block-jobs');
  exit 1 if is_refused($jobs);
  my ($own) = grep { index($_, qq("device": "$job")) >= 0 } $jobs =~ /\{([^{}]*)\}/g;
  last if !defined $own || $own =~ /"status": "concluded"/;
  ask('job-cancel', qq("id": "$job")) if $must_cancel || time > $deadline || $own !~ /"io-status": "ok"/;
  select(undef, undef, undef, 0.001);
}

my @users = map { ask($_) } qw(query-block query-block-exports);
exit 1 if grep { is_refused($_) } @users;
my $drives = "@users";
if (index($drives, qq("node-name": "$node")) >= 0) {
  rename($copy, $volume) or exit 1 if -d $copy;
  $directory->sync or exit 1;
}
ask('cont') if $resumes && ask('query-status') =~ /"status": "paused"/;
