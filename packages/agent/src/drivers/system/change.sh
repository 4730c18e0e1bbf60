# Carries one change of a NixOS host to its end, without n3xd and without a network. n3xd writes this file into the
# record of the change, after lines that set:
#   here                                the directory of the record
#   from to                             the systems before and after the change
#   default                             the system that a boot starts until the change is kept
#   way                                 live or reboot
#   seconds                             time for activation and checks
#   since                               id of the boot in which the change began
#   check                               the new system's pre-switch checks, as a command; empty if it has none
#   log                                 name of its lines in the journal
#   current booted profiles boot PATH   as in places.ts
#
#   change.sh arm DEADLINE   starts `guard` as a service; DEADLINE is in seconds since boot
#   change.sh guard DEADLINE decides to go back at the deadline, and carries out what was decided
#   change.sh start          starts `switch` as a service
#   change.sh switch         activates the new system, or adds it to the boot menu
#   change.sh boot           called after each boot
#
# Whoever renames `open` first decides: to `keep` or to `back`. Other files of the record:
#   began        the activation has begun
#   untouched    it has ended, or waits, without having changed anything
#   switched     exit code of the activation
#   reason       why the host goes back
#   interrupted  a code, if that is not the new system's fault: see `Interruption` in core's ports/system.ts
#   active       units that were active before
#   failed       units that had failed before
#   told         the decision is in the log
#   installed    the new system is the boot default
#   fallback     the new system was the boot default from the start, and the previous one has replaced it
#   restarts     how often the host was restarted to try the new system
#   reboots      how often the host was restarted to carry out the decision
#   rebooted     why the way back needed a reboot
#   trouble      what went wrong at the last attempt to carry it out
#   over         the decision was carried out; with a text if there is more to say than the reason
#
# An older or a newer n3xd may finish the change, so these files keep their meaning. Older ones also know the reasons of
# interruptions by their first words.
#
# `activate` comes from read-activation.sh.

guard_unit=n3x-rollout-guard
switch_unit=n3x-rollout-switch
trial=$profiles/system-profiles/n3xtrial
left= problem= stale= stuck= locked= returned=
# A loaded kernel for kexec would start without the boot loader.
export SYSTEMCTL_SKIP_AUTO_KEXEC=1

is() { [ -e "$here/$1" ]; }

# A full disk must not stop the way back.
note() { { printf '%s' "$2" >"$here/$1.tmp" && mv "$here/$1.tmp" "$here/$1" && sync "$here"; } 2>/dev/null; }

trouble() {
  echo "$1"
  problem=$1
  note trouble "$1"
  false
}

up() {
  read -r time _ </proc/uptime
  echo "${time%%.*}"
}

running() { readlink -f "$current"; }
next() { readlink -f "$profiles/system"; }

# Whether this boot is a later one, and started the new system.
in_trial() { [ "$way" = reboot ] && is_later && [ "$(readlink -f "$booted")" = "$to" ]; }
is_later() { [ "$(cat /proc/sys/kernel/random/boot_id)" != "$since" ]; }

go_back_because() {
  is reason || note reason "$1"
  mv "$here/open" "$here/back" 2>/dev/null
  sync "$here" 2>/dev/null
}

# The same, with a reason that replaces an earlier guess.
refuse() {
  ! is open || note reason "$1"
  go_back_because "$1"
}

# The new system may mount another file system over the record.
hold_record() {
  record=$here
  cd "$here" && here=.
  ! is fallback || default=$from
}

# Names of units, a line each. systemctl needs no bus when root calls it.
units() { systemctl list-units --plain --no-legend --full "$@" | while read -r unit _; do printf '%s\n' "$unit"; done; }

in_emergency() {
  systemctl --quiet is-active emergency.target ||
    systemctl list-jobs --plain --no-legend 2>/dev/null | grep -q ' emergency\.target  *start '
}

# The reason for a host in emergency mode.
emergency() {
  printf 'the new system went into emergency mode'
  for unit in $(systemctl show --property=Requires --value local-fs.target | tr -d '"' | sed 's/\\\\/\\/g'); do
    systemctl --quiet is-active -- "$unit" || printf ', %s did not start' "$unit"
  done
}

# Runs a service that systemd leaves alone when the host changes its configuration or shuts down.
service() {
  unit=$1
  shift
  systemd-run --quiet --collect --no-ask-password --unit="$unit" --description="n3x: change of the host's system" \
    --property=DefaultDependencies=no --property=IgnoreOnIsolate=yes --property=OOMScoreAdjust=-1000 \
    --property=TimeoutStopSec=15 --property=SyslogIdentifier="$log" "$@"
}

arm() {
  service $guard_unit --property=Restart=on-failure --property=RestartSec=2 /bin/sh "$here/change.sh" guard "$1"
}

start() { service $switch_unit /bin/sh "$here/change.sh" switch; }

# Systems check some things before they are activated. Nothing may stop a host on its way.
switch_to() { NIXOS_NO_CHECK=1 timeout --kill-after=15 600 "$1/bin/switch-to-configuration" "$2"; }

switch() {
  hold_record
  note began ''
  echo "from $from to $to: $([ "$way" = reboot ] && echo 'a reboot tries it' || echo 'live')"
  if [ "$way" = reboot ]; then add_trial; else switch_live; fi
}

add_trial() {
  # The trial is installed by the previous system's program, which knows nothing of the new system's checks.
  # shellcheck disable=SC2086 # a program and its arguments
  if [ -n "$check" ] && ! NIXOS_ACTION=boot $check "$to" boot; then
    refuse "the pre-switch checks of the new system failed: see 'n3xctl rollout logs'"
  fi
  while is open; do
    mkdir -p "$profiles/system-profiles"
    { [ "$(next)" = "$default" ] || nix-env -p "$profiles/system" --set "$default"; } &&
      nix-env -p "$trial" --set "$to" && switch_to "$default" boot
    code=$?
    # 11: somebody else is changing the system.
    [ $code -eq 11 ] || { note switched $code; return; }
    sleep 2
  done
}

switch_live() {
  while is open; do
    rm -f "$here/untouched"
    activate "$to/bin/switch-to-configuration" test
    [ "$code" = 0 ] || [ "$stage" != untouched ] || [ "$(running)" != "$from" ] || note untouched ''
    if [ "$code $stage" = '11 untouched' ]; then
      sleep 2
      continue
    fi
    note switched "$code"
    # n3xd may be gone, and the host should not stay without its firewall or its bus until the deadline.
    if in_emergency; then
      refuse "$(emergency)"
    elif [ -n "$failures" ]; then
      refuse "the switch to the new system failed (exit code $code): $failures"
    elif ! [ "$record" -ef "$here" ]; then
      refuse "the new system has mounted a file system over $record"
    else
      is_silent
    fi
    return
  done
}

# n3xd replaces this reason when it knows more.
is_silent() { ! is open || note reason 'n3xd did not reach the cluster from the new system in time'; }

guard() {
  hold_record
  looks=0
  while is open; do
    if [ "$(up)" -ge "$1" ]; then
      go_back_because "the change was not complete in time$(hanging)"
      break
    fi
    looks=$((looks + 1))
    if [ $((looks % 5)) = 0 ] && in_emergency; then refuse "$(emergency)"; else sleep 1; fi
  done
  is told || { is keep && echo "keeping $to"; } || echo "going back to $from: $(cat "$here/reason" 2>/dev/null)"
  note told ''
  carry_out
  [ -n "$left" ] || is keep || left=$(cat "$here/rebooted" 2>/dev/null)
  echo "the host runs $(running)${left:+: $left}"
  note over "$left"
  return 0
}

# Makes 5 attempts. While somebody else's switch holds the lock, it waits for about 10 minutes.
carry_out() {
  pause=2 tries=0 waits=0
  until if is keep; then keep; else go_back; fi; do
    if [ -n "$locked" ] && [ $waits -lt 24 ]; then waits=$((waits + 1)); else tries=$((tries + 1)); fi
    if [ $tries -ge 5 ] && is keep && ! is installed; then
      # A host must not run a system for long that its next boot would not start. Nobody has been told that it is kept.
      note reason "$problem"
      mv "$here/keep" "$here/back"
      pause=1 tries=0
    elif [ $tries -ge 5 ]; then
      last_resort && return
    fi
    locked=
    sleep $pause
    [ $pause -ge 30 ] || pause=$((pause * 2))
  done
}

# Runs a system again that has run before. Jobs that fail then are no reason for another attempt.
run_again() {
  stuck=yes
  activate switch_to "$1" test
  case "$code $stage" in
    '0 '* | '2 complete' | '4 complete') [ "$(running)" != "$1" ] || in_emergency || stuck= ;;
    '11 untouched') locked=yes ;;
    # It hangs, and would do so again.
    '124 '* | '137 '*) tries=5 failures='it did not end' ;;
  esac
  [ -z "$stuck" ] || trouble "the $2 system could not be activated (exit code $code${failures:+: $failures})"
}

# A reboot needs neither the bus nor anything else of the running system. systemd shuts the VMs down before it.
last_resort() {
  cause=$problem
  if [ -z "$stuck" ]; then
    left=$cause
    return 0
  fi
  if ! is keep && [ "$from" != "$to" ]; then
    if [ "$default" = "$to" ] && note fallback ''; then
      default=$from
      restore_default
    fi
    if starts "$to" || { ! has_menu && [ "$(next)" = "$to" ]; }; then
      left="the host needs help: $cause, and a reboot would start the new system"
      return 0
    fi
  fi
  # Reboots that cannot be counted might never end.
  if is_later && ! note rebooted ''; then
    left="the host needs help: $cause"
    return 0
  fi
  note rebooted "$cause, so the host has rebooted"
  echo "rebooting: $cause"
  restart "the host needs help: $cause, also after reboots"
}

# What an activation waits for, as the end of a message.
hanging() {
  systemctl --quiet is-active $switch_unit.service || return
  printf ': its activation did not end'
  systemctl list-jobs --plain --no-legend 2>/dev/null | while read -r _ unit job state; do
    [ "$state" != running ] || printf ', %s waits for its %s' "$unit" "$job"
  done
}

go_back() {
  systemctl stop $switch_unit.service 2>/dev/null
  restore_default
  menu=$?
  if [ "$way" = live ]; then
    [ -n "$returned" ] || return_live || return
    returned=yes
    return $menu
  fi
  if [ "$from" != "$to" ] && in_trial; then
    stuck=yes
    [ $menu = 0 ] && restart 'the boot loader starts the new system again and again'
  else
    forget_trial && [ $menu = 0 ]
  fi
}

return_live() {
  is began || return 0
  case $(running) in
    "$from" | "$to" | "$default") ;;
    *) leave "$(running)" && return ;;
  esac
  # A boot in between has started the default. After a failed attempt, the link says nothing about that.
  if [ -z "$stuck" ] && is_later && [ "$(running)" = "$default" ] && [ "$default" != "$to" ]; then return 0; fi
  if ! is untouched || [ "$(running)" != "$from" ]; then
    # An activation that was ended may have mounted the new /etc already. NixOS mounts the previous one again only if the
    # link to the running system says so.
    [ "$(running)" != "$from" ] || ln -sfn "$to" "$current"
    if ! run_again "$from" previous; then
      [ -n "$locked" ] || [ $tries -ge 4 ] || revive
      return 1
    fi
    [ -z "$failures" ] || left=${left:-"the previous system runs again, but not all of it: $failures"}
  fi
  # What was interrupted may have left units stopped.
  units --state=active | grep -vxF -f - "$here/active" | while read -r unit; do
    systemctl start --no-block -- "$unit"
  done
  return 0
}

# switch-to-configuration needs the bus and logind, and the new system may have ended them. This activates the previous
# system without them. The next attempt then sees no difference between the systems, so the units that differ are handled here.
revive() {
  echo 'activating the previous system without switch-to-configuration'
  changed=
  for unit in $(units --type=service,socket,timer,path --state=active,activating); do
    case $unit in microvm* | n3x-*) continue ;; esac
    before=$(unit_text "$from" "$unit")
    [ "$before" != "$(unit_text "$to" "$unit")" ] || continue
    if [ -n "$before" ]; then changed="$changed $unit"; else timeout 120 systemctl stop -- "$unit"; fi
  done
  timeout --kill-after=15 120 "$from/activate" "$from"
  systemctl daemon-reload
  systemctl reset-failed
  for unit in $changed; do
    case "$unit $(unit_text "$from" "$unit")" in
      *X-ReloadIfChanged=true*) systemctl --no-block try-reload-or-restart -- "$unit" ;;
      *X-RestartIfChanged=false*) ;;
      "${unit%.*}.service "*) systemctl --no-block try-restart -- "$unit" ;;
    esac
  done
  timeout 120 systemctl start default.target
}

# The files of a unit in a system, with those of its template.
unit_text() {
  set -- "$1/etc/systemd/system" "$2" "${2%%@*}@.${2##*.}"
  cat "$1/$2" "$1/$2.d"/*.conf "$1/$3" "$1/$3.d"/*.conf 2>/dev/null
}

# The new system is the default only after an attempt to keep it.
restore_default() {
  case $(next) in
    "$default") [ -n "$stale" ] || return 0 ;;
    "$to") nix-env -p "$profiles/system" --set "$default" ;;
    *) leave "$(next)" && return ;;
  esac
  stale=yes
  [ "$(next)" = "$default" ] || trouble 'the previous system could not be made the boot default again' || return
  { starts "$default" && ! starts "$to"; } || install_entries "$default" || return
  stale=
}

install_entries() { switch_to "$1" boot || trouble "the boot loader could not be updated: see 'n3xctl rollout logs'"; }

keep() {
  rm -f "$trial" "$trial"-*-link
  case $(next) in
    "$to" | "$default") ;;
    *) leave "$(next)" && return ;;
  esac
  case $(running) in
    "$to" | "$from" | "$default") ;;
    *) leave "$(running)" && return ;;
  esac
  if [ "$to" != "$default" ] && ! is installed; then
    # GRUB's installer would write into the empty directory.
    has_boot_disk || trouble "$boot is not mounted" || return
    nix-env -p "$profiles/system" --set "$to"
    [ "$(next)" = "$to" ] || trouble 'the new system could not be made the boot default' || return
    install_entries "$to" || return
    # With another boot loader than these two, its installer alone has to be right.
    starts "$to" || ! has_menu || trouble 'the boot loader does not start the new system by default' || return
    note installed ''
  fi
  [ "$(running)" != "$to" ] || [ -n "$stuck" ] || return 0
  if [ "$way" = reboot ]; then
    restart 'the boot loader does not start the new system'
  else
    run_again "$to" new
  fi
}

has_boot_disk() {
  ! grep -q "^[^#[:space:]][^[:space:]]*[[:space:]]$boot[[:space:]]" /etc/fstab || grep -q " $boot " /proc/self/mounts
}

leave() {
  left="somebody else has changed this host to $1, and n3x has left that as it is"
  ! is keep || note interrupted changed
  return 0
}

# Whether a boot loader starts this system by default: systemd-boot, then GRUB.
starts() {
  entry=$(bootctl list --json=short 2>/dev/null | sed 's/},{/}\n{/g' | grep '"isDefault":true')
  case $entry in *"init=$1/init"*) return 0 ;; esac
  [ "$(grep -o -m1 'init=/[^ ]*' "$boot/grub/grub.cfg" 2>/dev/null | head -n1)" = "init=$1/init" ]
}

has_menu() { [ -e "$boot/grub/grub.cfg" ] || bootctl list --json=short 2>/dev/null | grep -q '"isDefault":true'; }

forget_once() {
  bootctl set-oneshot '' 2>/dev/null
  [ ! -e "$boot/grub/grubenv" ] || grub-editenv "$boot/grub/grubenv" unset next_entry
}

forget_trial() {
  forget_once
  [ -L "$trial" ] || return 0
  rm -f "$trial" "$trial"-*-link
  install_entries "$(next)"
}

# Restarts the host, a few times at most.
restart() {
  count=$(cat "$here/reboots" 2>/dev/null)
  if [ "${count:-0}" -ge 3 ]; then
    left=$1
    # Each further boot would restart the host because of it.
    rm -f "$trial" "$trial"-*-link
    return 0
  fi
  forget_once
  note reboots $((${count:-0} + 1))
  # The first way asks logind. Both give VMs and services their time to stop.
  if timeout 120 systemctl reboot -i || systemctl --no-block start reboot.target; then sleep 900; fi
  systemctl reboot --force
  sleep 60
  systemctl reboot --force --force
  false
}

boot() {
  if ! is_later || systemctl --quiet is-active $guard_unit.service; then return 0; fi
  if in_trial; then
    is_silent
    arm $(($(up) + seconds))
  elif is open; then
    rm -f "$here/reason"
    if [ "$way" = reboot ]; then
      go_back_because 'the host restarted, and not into the new system'
    else
      note interrupted restarted
      go_back_because 'the host restarted before the change was complete'
    fi
  fi
}

"$@"
