#!/bin/sh
# Continues a frozen VM, but only before the end of the lease under which n3xd decided that. Prints a line when it has.
#   thaw.sh UNTIL NOTE NOTE PID RUN
# PID leads the VM's process group. RUN is the id that its other processes have in their environment, or empty.
# It runs behind gate.sh, with the mark of the fencing watchdog. So one that is held up after its check is killed at the deadline.
until=$1 note=$2 link=$3 group=$4 run=$5
PATH=$PATH:/run/current-system/sw/bin:/usr/bin:/bin
others=
if [ -n "$run" ]; then
  # grep's status tells nothing, because processes end during each search. Its own arguments match, and show that it finished.
  last=/proc/self/cmdline
  others=$(grep -lzF -e "=$run" /proc/[0-9]*/environ $last 2>/dev/null)
  case $others in *$last) others=${others%"$last"} ;; *) exit 2 ;; esac
fi
# The search may wait for a process that hangs, so the check comes after it.
read -r up rest </proc/uptime
[ $((${up%.*} * 100 + 1${up#*.} - 100)) -lt "$until" ] || exit 1
for file in $others; do
  pid=${file#/proc/}
  [ "${pid%/*}" = "$group" ] || kill -CONT "${pid%/*}" 2>/dev/null
done
kill -CONT "-$group" 2>/dev/null
echo continued
rm -f "$note" "$link"
exit 0
