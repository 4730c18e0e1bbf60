#!/bin/sh
# Continues frozen processes, but only before the end of the lease under which n3xd decided that.
#   thaw.sh UNTIL NOTE NOTE PID...
# It runs behind gate.sh, with the mark of the dead-man's switch. So one that is held up after its check is killed at the deadline.
until=$1 note=$2 link=$3
shift 3
read -r up rest </proc/uptime
[ $((${up%.*} * 100 + 1${up#*.} - 100)) -lt "$until" ] || exit 1
for pid; do kill -CONT "$pid" 2>/dev/null; done
PATH=$PATH:/run/current-system/sw/bin:/usr/bin:/bin
rm -f "$note" "$link"
exit 0
