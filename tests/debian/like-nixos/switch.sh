#!/bin/sh
# A double of switch-to-configuration for services alone, with its order of steps, its lines and its exit codes. The one in
# tests/nixos needs Node, whose start would take an emulated guest longer than the switch.
mkdir -p /run/nixos
exec 8>>/run/nixos/switch-to-configuration.lock
flock --nonblock 8 || { echo 'Could not acquire lock' >&2; exit 11; }
[ "${NIXOS_NO_CHECK-}" = 1 ] || "$PRE_SWITCH_CHECK" || { echo 'Pre-switch checks failed' >&2; exit 1; }
[ "$1" != check ] || exit 0

code=0 stop= skip=
for file in /etc/systemd/system/*.service; do
  unit=${file##*/}
  cmp -s "$file" "$TOPLEVEL/etc/systemd/system/$unit" && continue
  case $(systemctl is-active "$unit") in active | activating) ;; *) continue ;; esac
  if grep -qsx X-RestartIfChanged=false "$TOPLEVEL/etc/systemd/system/$unit"; then skip="${skip:+$skip, }$unit"; else stop="$stop $unit"; fi
done
if [ -n "$stop" ]; then
  echo "stopping the following units:$stop" >&2
  echo "$stop" >>/run/nixos/start-list
  # shellcheck disable=SC2086 # names of units
  systemctl stop $stop
fi
[ -z "$skip" ] || echo "NOT restarting the following changed units: $skip" >&2
echo 'activating the configuration...' >&2
"$TOPLEVEL/activate" "$TOPLEVEL" || { echo 'Failed to run activate script' >&2; code=2; }
systemctl reset-failed
systemctl daemon-reload
echo 'restarting sysinit-reactivation.target' >&2
for unit in $(cat /run/nixos/start-list 2>/dev/null) multi-user.target; do
  systemctl start "$unit" 2>/dev/null || { echo "Failed to start $unit" >&2; code=4; }
done
rm -f /run/nixos/start-list
failed=$(systemctl list-units --state=failed --plain --no-legend | cut -d ' ' -f 1)
[ -z "$failed" ] || { echo "warning: the following units failed: $failed" >&2; code=4; }
exit $code
