#!/bin/sh
# Starts a VM whose console is a pipe, with a process beside it that keeps what comes out: console.sh PIPE KEEP PROGRAM [ARGUMENT...]
# KEEP is the text of console-keep.sh. The process has the pipe open before the VM writes, and ends once nothing of the VM
# has it open any more. Where there is no room for a pipe the VM has the output that this was given.
pipe=$1 keep=$2
shift 2
# The log, and the images that the VM's program makes, are for its user and group only.
umask 027
path=$PATH:/run/current-system/sw/bin:/usr/bin:/bin
rm -f "$pipe" 2>/dev/null || PATH=$path rm -f "$pipe"
if PATH=$path mkfifo -m 600 "$pipe"; then
  # The reading end is opened here. The process would wait in open() for good if this one was killed before it writes.
  exec 8<>"$pipe" 9<"$pipe"
  (
    # It goes by the end of the pipe alone, and is no part of the VM to those who look for its marks.
    trap '' TERM INT HUP PIPE
    unset N3X_RUN_ID N3X_FENCE NOTIFY_SOCKET
    PATH=$path exec /bin/sh -c "$keep" console-keep.sh "${pipe%/*}/console.log" <&9 8>&- 9<&-
  ) &
  exec >"$pipe" 2>&1 8>&- 9<&-
  # A VM that writes after that process was killed loses what it writes, and no more.
  trap '' PIPE
fi
# The VM has its input open for writing too, so that never ends. The pipe stays between runs, for consoles that are open.
input=${pipe%/*}/console.in
[ -e "$input" ] || PATH=$path mkfifo -m 600 "$input"
if [ -p "$input" ] && [ -r "$input" ] && [ -w "$input" ]; then exec <>"$input"; fi
exec "$@"
