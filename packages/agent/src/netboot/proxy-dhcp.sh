# Runs dnsmasq until n3xd ends, however it ends. A proxy without its n3xd would keep machines from the other boot servers.
exec 3<&0
{ cat <&3; kill $$; } >/dev/null 2>&1 &
PATH=$PATH:/usr/sbin LC_ALL=C exec dnsmasq "$@" 3<&-
