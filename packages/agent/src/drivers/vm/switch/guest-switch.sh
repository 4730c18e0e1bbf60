# Switches a NixOS guest to another system, and takes it back without its host. n3xd writes this file into the guest, after the
# functions of read-activation.sh and of core's UNITS_FUNCTIONS, and after lines that set:
#   here         the directory of all switches, in memory
#   id           the name of this one
#   to           the new system
#   activation   the seconds that the activation may take
#   seconds      the further time after which the guest goes back
#
#   prepare    reads store paths, and prints the room for more and those that the guest lacks
#   begin      arms the timer, and starts `run`. Both are services, because the switch may restart the agent
#   run        unpacks the parts that n3xd has sent, checks the system and activates it
#   timer      goes back, unless the switch is kept by then
#   keep       cancels the timer
#
# n3xd reads `ID.log`. Each line begins with a word:
#   armed                  the timer runs
#   refused TEXT           nothing was activated
#   old UNITS, new UNITS   the failed units that had failed before, and the others
#   problem TEXT           what else went wrong in the activation
#   skipped UNITS          the changed units that NixOS does not restart
#   ended                  these four are complete
#   kept, reverted         the decision, which is made under the lock
#
# A switch that replaces an unconfirmed one has the same way back. So `good`, the last kept system, and `failed`, its failed
# units, stay as they are while `open` exists.

# The booted system is the only one that no switch takes away.
export PATH=/run/booted-system/sw/bin:/usr/sbin:/usr/bin:/sbin:/bin LC_ALL=C
current=/run/current-system booted=/run/booted-system
log=$here/$id.log skipped=$here/skipped

say() { printf '%s\n' "$*" >>"$log"; }
has() { grep -qx "$1" "$log" 2>/dev/null; }
lock() { exec 9>"$here/lock" && flock 9; }
running() { readlink -f $current; }

refuse() {
  say refused "$1"
  exit
}

# Runs a part of this script as a service that only a shutdown ends.
service() {
  systemd-run --quiet --collect --unit="n3x-switch-$1-$id" --description="n3x: switch of the system" \
    --property=DefaultDependencies=no --property=IgnoreOnIsolate=yes --property=OOMScoreAdjust=-1000 \
    --property=Conflicts=shutdown.target --property=Before=shutdown.target \
    --property=TimeoutStopSec=15 --property=SyslogIdentifier=n3x-switch /bin/sh "$here/$id.sh" "$1"
}

failed_units() { failed_since "$1" | sed '/^n3x-switch-/d'; }

prepare() {
  [ -x $current/bin/switch-to-configuration ] || { echo unable; exit; }
  ! grep -q '^overlay /nix/store ' /proc/self/mounts || { echo writable; exit; }
  mkdir -p "$here/parts" "$here/memory"
  rm -f "$here"/parts/*
  mountpoint -q "$here/memory" || mount -t tmpfs -o size=10%,mode=700 n3x-switch "$here/memory" || exit
  echo "room $(($(stat -f -c '%a * %S' "$here/memory")))"
  while read -r name; do [ -e "/nix/store/$name" ] || [ -L "/nix/store/$name" ] || echo "$name"; done
}

begin() {
  lock
  ! has armed || exit 0
  if [ ! -e "$here/open" ]; then
    running >"$here/good"
    # A service may have failed again and again under a system that the last switch has replaced.
    since=$(($(date +%s) - 60)) last=$(cat "$here/activated" 2>/dev/null)
    failed_units $((${last:-0} > since ? ${last:-0} : since)) >"$here/failed"
    : >"$here/open"
  fi
  earlier=$(cat "$here/last" 2>/dev/null)
  # First the new timer, so that the guest is never without one.
  service timer || exit
  echo "$id" >"$here/last"
  [ -z "$earlier" ] || [ "$earlier" = "$id" ] || stop "$earlier" timer run
  service run || exit
  say armed
}

# Stops services of a switch. They may have ended.
stop() {
  of=$1
  shift
  for part; do systemctl stop "n3x-switch-$part-$of.service" 2>/dev/null; done
  return 0
}

# One overlay serves all switches, because overlays nest only twice. It is writable only here. The guest gets a view that is
# read-only from the start: a later remount would not reach services with their own mounts.
lay_overlay() {
  mkdir -p "$here/store" "$here/view" "$here/memory/work" && mkdir -p -m 755 "$here/memory/upper" || return
  mountpoint -q "$here/store" ||
    mount -t overlay -o "lowerdir=/nix/store,upperdir=$here/memory/upper,workdir=$here/memory/work" n3x-switch "$here/store" ||
    return
  [ /nix/store -ef "$here/store" ] || {
    mount --bind "$here/store" "$here/view" && mount -o remount,bind,ro,nosuid,nodev "$here/view" &&
      mount --bind "$here/view" /nix/store
  }
}

# A store path appears whole or not at all, and the system last. So the next switch can trust what it finds.
unpack() {
  stage=$here/store/.incoming
  rm -rf "$stage"
  mkdir "$stage" && cat "$here/parts/$id".* | tar -xzpf - -C "$stage" || { rm -rf "$stage"; return 1; }
  rm -f "$here"/parts/*
  for path in "$stage"/*; do
    [ "${path##*/}" = "${to##*/}" ] || mv -T "$path" "$here/store/${path##*/}" || return
  done
  mv -T "$stage/${to##*/}" "$here/store/${to##*/}" && rmdir "$stage"
}

check() {
  [ -e "$to" ] || refuse 'its store does not show the new system'
  [ -x "$to/bin/switch-to-configuration" ] || refuse 'the new system lacks system.switch.enable'
  [ "$(readlink -f "$to/kernel-modules")" = "$(readlink -f $booted/kernel-modules)" ] || refuse 'its kernel modules have changed'
  [ "$(cat "$to/etc/fstab")" = "$(cat $booted/etc/fstab)" ] || refuse 'its mounts have changed'
  [ "$(cat "$to/init-interface-version")" = "$(cat $current/init-interface-version)" ] ||
    refuse 'the new systemd cannot replace the running one'
  # Nothing may stop a guest on its way back.
  [ "$to" = "$(cat "$here/good")" ] || "$to/bin/switch-to-configuration" check ||
    refuse 'a pre-switch check of NixOS has failed: see `journalctl -t n3x-switch` in the guest'
}

# The activation starts failed units again, and waits for them. One that is slow to fail must not use up the time of each switch.
# It goes on starting without its job.
stop_waiting_for_failed() {
  pause=$((activation / 5))
  while sleep "$pause"; do
    systemctl list-jobs --no-legend --plain | while read -r job unit kind _; do
      [ "$kind" != start ] || ! grep -qxF -e "$unit" "$here/failed" || systemctl cancel "$job"
    done
    pause=2
  done
}

switch_to() {
  : >"$skipped"
  stop_waiting_for_failed &
  waiter=$!
  activate env NIXOS_NO_CHECK=1 "$1/bin/switch-to-configuration" test
  kill $waiter
  wait $waiter 2>/dev/null
  activated=$(date +%s)
  echo "$activated" >"$here/activated"
}

# Its list is of the previous system.
renew_report() { systemctl try-restart n3x-units.service 2>/dev/null; }

has_news() { echo "$1" | grep -vxF -f "$here/failed" | grep -qv '^n3x-switch-\|^$'; }

# Sets `now` to the failed units. A service may fail just after its start. As after a boot, one that restarts has some time to recover.
settle() {
  sleep 3 &
  renew_report
  wait
  since=$activated rounds=1
  while true; do
    now=$(units_in failed,auto-restart)
    has_news "$now" || has_news "$(failures_since "$since")" || return
    if [ $rounds = 4 ] || has_news "$(units_in failed)"; then
      now=$(failed_units "$since")
      return
    fi
    since=$(($(date +%s) - 3)) rounds=$((rounds + 1))
    sleep 3
  done
}

run() {
  if [ -e "$here/parts/$id.0000000" ]; then
    said=$(lay_overlay 2>&1) || refuse "it cannot lay an overlay over its store: ${said%%
*}"
    said=$(unpack 2>&1) || refuse "it cannot unpack the new store paths into a tenth of its memory: ${said%%
*}"
  fi
  check
  switch_to "$to"
  [ -n "$failures" ] || [ "$(running)" = "$to" ] || failures='the guest runs another system'
  settle
  say old "$(echo "$now" | grep -xF -f "$here/failed" | head -n "$units_max" | paste -sd ' ')"
  say new "$(echo "$now" | grep -vxF -f "$here/failed" | head -n "$units_max" | paste -sd ' ')"
  [ -z "$failures" ] || say problem "the activation failed with code $code: $failures"
  say skipped "$(tr -d , <"$skipped" | cut -d ' ' -f "1-$units_max")"
  say ended
}

timer() {
  left=$activation
  until has ended || [ $left -le 0 ]; do sleep 2 && left=$((left - 2)) || exit; done
  sleep "$seconds"
  lock
  ! has kept || exit 0
  say reverted
  exec 9>&-
  stop "$id" run
  switch_to "$(cat "$here/good")"
  renew_report
}

keep() {
  lock
  has ended && ! has reverted && [ "$(cat "$here/last")" = "$id" ] && [ "$(running)" = "$to" ] || exit 0
  rm -f "$here/open"
  say kept
  stop "$id" timer
  for file in "$here"/*.sh "$here"/*.log; do [ "${file%.*}" = "$here/$id" ] || rm -f "$file"; done
}

"$1"
