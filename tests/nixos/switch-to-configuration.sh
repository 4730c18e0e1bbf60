#!/bin/sh
# What `bin/switch-to-configuration` of a system runs: arguments, rights and the lock. switch.ts does the rest.
action=${1-}
case $action in
check | switch | boot | test | dry-activate) ;;
*)
  echo "Usage: switch-to-configuration [check|switch|boot|test|dry-activate]" >&2
  exit 1
  ;;
esac
if [ "$(id -u)" != 0 ]; then
  echo "Error: switch-to-configuration must be run as the root user" >&2
  exit 1
fi
if [ ! -f /etc/NIXOS ]; then
  echo "This is not a NixOS installation!" >&2
  exit 1
fi
mkdir -p /run/nixos
lock=/run/nixos/switch-to-configuration.lock

# Another switch that has just begun, for a system that asks for one.
if grep -q '"locked"' "$TOPLEVEL/lab.json" && [ ! -e /run/nixos/was-locked ]; then
  touch /run/nixos/was-locked
  systemd-run --quiet --collect flock "$lock" sleep 60
  sleep 1
fi

# Node itself holds the lock, so it ends with the process.
flock --no-fork --nonblock --conflict-exit-code 11 "$lock" "$TOOLS/node.sh" "$TOOLS/switch.ts" "$action"
code=$?
[ $code != 11 ] || echo "Could not acquire lock" >&2
exit $code
