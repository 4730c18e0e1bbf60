# Lets a guest continue if n3xd does not. Descriptor 3 is n3xd's connection to the hypervisor or the guest agent, so
# the script needs no turn at a socket that serves one client. n3xd kills the script when it is not needed.
#   $1  seconds to wait   $2  the request   $3  text in the answer
# The input ends when n3xd dies.
timeout "$1" cat >/dev/null
printf %s "$2" >&3
# QEMU forgets the requests of a client that has left. The descriptor does not block, so ask repeatedly.
tries=0
while [ $tries -lt 300 ]; do
  # Without an error, the other side has closed the connection.
  answer=$(cat <&3 2>/dev/null) && exit 0
  case $answer in *"$3"*) exit 0 ;; esac
  tries=$((tries + 1))
  sleep 0.2
done
