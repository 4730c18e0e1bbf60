#!/bin/sh
# Shuts a guest down when its unit stops, and waits until its process has ended: unit-stop.sh PROGRAM
# systemd ends the process as soon as this returns. Some programs of runners wait for the end of their standard input, which a
# unit does not have, and others do not wait. So PROGRAM has one here that stays open until the next request.
PATH=$PATH:/run/current-system/sw/bin:/usr/bin:/bin
# A storage daemon outlives its hypervisor until the changes of its disks are saved.
finish() {
  looks=0
  while [ $((looks += 1)) -le 400 ] && [ -f n3x-served.pid ] && [ -e "/proc/$(head -c 16 n3x-served.pid)/cwd/n3x-served.pid" ]; do sleep 0.05; done
  exit 0
} 2>/dev/null
[ -n "$MAINPID" ] || finish
[ -x "$1" ] || exit 0
# A frozen guest cannot answer.
read -r stat <"/proc/$MAINPID/stat" || finish
case ${stat##*) } in T*) exit 0 ;; esac
# A guest that is still booting misses the request, and so does a QEMU that serves another client.
while [ -e "/proc/$MAINPID" ]; do
  # An image-based guest may ignore the power button. n3xd may be gone, so this asks the agent itself.
  if [ -S agent.sock ]; then
    { printf '\377{"execute":"guest-shutdown"}\n'; sleep 2; } | timeout 3 socat - UNIX-CONNECT:agent.sock >/dev/null 2>&1 &
  fi
  looks=0
  while [ -e "/proc/$MAINPID" ] && [ $((looks += 1)) -le 75 ]; do sleep 0.2; done | timeout 15 "$1"
done
finish
