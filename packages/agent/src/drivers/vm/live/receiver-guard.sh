# Kills a receiver whose n3xd hangs or has died. n3xd writes a line now and then, and kills the script before a hand-over.
#   $1  seconds of silence   $2  pid of the receiver
# This directory stays empty once the process has ended, even if another one gets its pid.
cd "/proc/$2" || exit
while [ -n "$(timeout "$1" head -n 1)" ]; do :; done
[ ! -e cmdline ] || kill -9 "$2"
