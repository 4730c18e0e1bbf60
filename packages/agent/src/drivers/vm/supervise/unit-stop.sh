#!/bin/sh
# Shuts a guest down when its unit stops, and waits until its process has ended: unit-stop.sh PROGRAM
# systemd ends the process as soon as this returns. Some programs of runners wait for the end of their standard input, which a
# unit does not have, and others do not wait. So PROGRAM has one here that stays open as long as the process lives.
PATH=$PATH:/run/current-system/sw/bin:/usr/bin:/bin
[ -n "$MAINPID" ] && [ -x "$1" ] || exit 0
# A frozen guest cannot answer.
read -r stat <"/proc/$MAINPID/stat" || exit 0
case ${stat##*) } in T*) exit 0 ;; esac
while [ -e "/proc/$MAINPID" ]; do sleep 0.2; done | "$1"
