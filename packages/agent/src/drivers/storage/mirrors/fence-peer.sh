#!/bin/sh
# The fence-peer handler of DRBD: `fence-peer.sh DIRECTORY`. The kernel runs it when a primary has lost its peer, and
# acknowledges no write until it exits with 4, "the peer is outdated".
#
# It leaves a request in DIRECTORY, and waits for n3xd, however long that takes. n3xd renames the request once the log
# has recorded that the peer is behind, and deletes it to refuse.
PATH=/usr/bin:/bin:/run/current-system/sw/bin
read -r id </proc/sys/kernel/random/uuid || exit 1
ask=$1/$id
true >"$ask" || exit 1
while [ -e "$ask" ]; do sleep 0.1 || exit 1; done
[ -e "$ask.granted" ] || exit 1
rm -f "$ask.granted"
exit 4
