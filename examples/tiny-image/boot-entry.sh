#!/bin/sh
# Prints an entry of systemd-boot for a guest that this machine may have to emulate: `boot-entry.sh PARAMETER...`.
set -eu
# A kernel compares its timers when it boots, and may hang if the emulator has to wait for the processor meanwhile. So it
# is told the frequency, as in tiny-guest.
clock=$(awk -F: '/^cpu MHz/ { printf "tsc_early_khz=%d lpj=%d", $2 * 1000, $2 * 4000; exit }' /proc/cpuinfo)
echo 'linux /linux'
echo 'initrd /initrd'
echo "options console=ttyS0,115200 quiet cryptomgr.notests mitigations=off no_timer_check $clock $*"
