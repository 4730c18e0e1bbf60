#!/bin/sh
# Starts a fenced VM only before the deadline of the fencing watchdog: gate.sh DIRECTORY PROGRAM [ARGUMENT...]
# This process carries the mark that the watchdog looks for. So one that passes here is found at the deadline, and one that
# comes too late, because n3xd hung before it started it, does not pass, and says so on descriptor 3 where that is open.
# PROGRAM does not get that descriptor: what comes from there is from here. Without PROGRAM it only answers.
directory=$1
shift
deadline=
{ read -r deadline <"$directory/deadline"; } 2>/dev/null
# Without a deadline nothing would end it.
case $deadline in '' | *[!0-9]*) deadline=0 ;; esac
read -r up rest </proc/uptime
if [ $((${up%.*} * 100 + 1${up#*.} - 100)) -ge "$deadline" ]; then
  echo "n3x: not started, because this host has no lease, or it has run out" >&2
  { echo late >&3; } 2>/dev/null
  # As the watchdog itself would have ended it.
  kill -KILL $$
fi
[ $# -eq 0 ] && exit 0
exec "$@" 3>&-
