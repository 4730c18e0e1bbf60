#!/bin/sh
# Starts a program once n3xd has moved this process into a control group: await-group.sh GROUP PROGRAM [ARGUMENT...]
# The firewall knows a guest by that group, so the program must open no socket before. GROUP is the end of its path.
group=$1 tries=0
shift
is_in_group() {
  while read -r line; do
    case $line in 0::*/"$group") return 0 ;; esac
  done </proc/self/cgroup
  return 1
}
until is_in_group; do
  tries=$((tries + 1))
  if [ $tries -gt 3000 ]; then
    echo "n3xd has not put this VM into the control group $group" >&2
    exit 1
  fi
  PATH=$PATH:/run/current-system/sw/bin:/usr/bin:/bin sleep 0.01
done
exec "$@"
