#!/bin/busybox sh
# The guest's first process: mounts, loads the modules, brings the network up, serves a page, says that it is ready, and
# shuts down cleanly when the power button is pressed.
/bin/busybox --install -s /bin
export PATH=/bin TERM=dumb
mkdir -p /proc /sys /dev /run /tmp /www
mount -t proc proc /proc
mount -t sysfs sysfs /sys
mount -t devtmpfs dev /dev
say() { echo "tiny-guest: $*"; }

. /etc/tiny-guest.conf

if [ "${1:-}" = on-disk ]; then
  mount -t tmpfs run /run
else
  for module in /lib/*.ko; do
    insmod "$module" 2>/dev/null || say "the module $module does not load"
  done
  # A volume at / gets a copy of this system, and this script begins again there.
  for entry in $mounts; do
    case $entry in *:/:*) ;; *) continue ;; esac
    mkdir /disk && mount -t "${entry##*:}" "/dev/${entry%%:*}" /disk || continue
    for path in /bin /etc /init /lib* /root /usr; do [ ! -e "$path" ] || cp -af "$path" /disk; done
    rm -f /disk/etc/resolv.conf
    exec switch_root /disk /init on-disk
  done
fi

hostname "$name"
ports=${ports:-80}

# Parameters for this script in the kernel's command line.
has() { grep -qw -- "$1" /proc/cmdline; }
value() { tr ' ' '\n' </proc/cmdline | sed -n "s/^$1=//p" | tail -n 1; }

say "booting $name: $vcpu vcpu, $memory_mib MiB"

for entry in $mounts; do
  device=/dev/${entry%%:*}
  rest=${entry#*:}
  mkdir -p "${rest%%:*}"
  if [ "${rest%%:*}:${1:-}" = /:on-disk ] || mount -t "${rest#*:}" "$device" "${rest%%:*}"; then
    boots=$(($(cat "${rest%%:*}/.boots" 2>/dev/null || echo 0) + 1))
    echo $boots >"${rest%%:*}/.boots"
    # Tests take snapshots as soon as the guest is ready. The kernel alone would write this up to 30 s later.
    sync
    say "mounted ${rest%%:*} from $device, boot $boots of this volume"
  else
    say "cannot mount ${rest%%:*} from $device"
  fi
done

for entry in $shares; do
  mkdir -p "${entry#*:}" && mount -t virtiofs "${entry%%:*}" "${entry#*:}" || say "cannot mount the share $entry"
done

if [ -n "$settings_script" ]; then
  [ -z "$settings" ] || { mkdir -p /etc/n3x && echo "$settings" >/etc/n3x/settings; }
  sh -ec "$settings_script" || say "has no settings"
  (cd /root && cat /run/n3x/vm/ssh-keys >>.ssh/authorized_keys) 2>/dev/null
  # Adds networkd's files to the networks, in the form that the function static takes.
  for file in /run/systemd/network/*.network.d/*.conf; do
    [ ! -e "$file" ] || networks="$networks
$(awk -F= '
      $1 == "Destination" { routes = routes " " $2 "," }
      $1 == "Gateway" { routes = routes $2 }
      { all[$1] = all[$1] (all[$1] == "" ? "" : " ") $2 }
      END { if (all["DHCP"] == "") print all["MACAddress"] "|" all["Address"] "|" routes "|" all["DNS"] "|" all["MTUBytes"] "|" all["Domains"] }
    ' "$file")"
  done
fi

if [ -n "$secrets_script" ] && sh -ec "$secrets_script"; then
  say "has the secrets" $(ls /run/n3x/secrets)
  # For tests only: the digest gives a short value away.
  has tiny.digests && sha256sum /run/n3x/secrets/*
fi

# Test data on the first volume: some MiB that are written once.
bytes=$(value tiny.bytes)
first=${mounts%% *}
first=${first#*:}
first=${first%%:*}
if [ -n "$bytes" ] && [ -n "$first" ] && [ ! -e "$first/bytes" ]; then
  dd if=/dev/urandom of="$first/bytes.new" bs=1M count="$bytes" 2>/dev/null
  sync
  mv "$first/bytes.new" "$first/bytes"
  sync
fi

if [ -x /bin/qemu-ga ]; then
  mkdir -p /run/n3x-agent /sbin
  # qemu-ga calls these two.
  ln -sf /bin/busybox /sbin/hwclock
  cat >/sbin/shutdown <<'END'
#!/bin/sh
echo "tiny-guest: the agent shuts it down" >/dev/console
sync
umount -a -r 2>/dev/null
poweroff -f
END
  chmod +x /sbin/shutdown
  (
    until port=$(grep -l . /sys/class/virtio-ports/*/name 2>/dev/null); do sleep 1; done
    port=${port%/name}
    hook=
    [ ! -s /etc/freeze-hook ] || hook=--fsfreeze-hook=/etc/freeze-hook
    qemu-ga --path="/dev/${port##*/}" --statedir=/run/n3x-agent --pidfile=/run/n3x-agent/pid $hook &
    until ls -l /proc/$!/fd | grep -q vport; do usleep 100000; done
    say "starts qemu-ga"
  ) &
fi

# Does the work of systemd-networkd: addresses, routes and name servers of one interface, as `MAC|ADDRESSES|ROUTES|SERVERS|MTU|DOMAINS`.
static() {
  old_ifs=$IFS
  IFS='|'
  set -- "$1" $2
  IFS=$old_ifs
  for address in $3; do
    case $address in
      *:*) echo 0 >"/proc/sys/net/ipv6/conf/$1/accept_dad"; ip -6 addr add "$address" dev "$1" ;;
      *) ip addr add "$address" dev "$1" ;;
    esac && say "has $address on $1"
  done
  for route in $4; do
    destination=${route%%,*}
    gateway=${route#*,}
    case $destination in *:*) version=-6 ;; *) version=-4 ;; esac
    ip $version route add "$destination" ${gateway:+via "$gateway"} dev "$1" || say "no route to $destination"
  done
  [ -z "$6" ] || ip link set "$1" mtu "$6"
  [ -z "$7" ] || echo "search $7" >>/etc/resolv.conf
  for server in $5; do echo "nameserver $server" >>/etc/resolv.conf; done
}

# What udhcpc calls when it has an address.
cat >/dhcp <<'END'
#!/bin/sh
[ "$1" = bound ] || exit 0
ip link set "$interface" mtu "${mtu:-1500}"
ip addr add "$ip/$mask" dev "$interface"
[ -z "$router" ] || ip route add default via "${router%% *}" dev "$interface"
[ -z "$domain" ] || echo "search $domain" >>/etc/resolv.conf
for server in $dns; do echo "nameserver $server" >>/etc/resolv.conf; done
END
chmod +x /dhcp

ip link set lo up
echo "127.0.0.1 localhost" >/etc/hosts
for device in /sys/class/net/*; do
  device=${device##*/}
  [ "$device" = lo ] && continue
  ip link set "$device" up
  mac=$(cat "/sys/class/net/$device/address")
  given=$(echo "$networks" | grep -i "^$mac|")
  if [ -n "$given" ]; then
    static "$device" "$given"
  elif [ "$user_net" = yes ]; then
    # QEMU's user network always has these addresses.
    ip addr add 10.0.2.15/24 dev "$device"
    ip route add default via 10.0.2.2
    echo "nameserver 10.0.2.3" >>/etc/resolv.conf
    user_net=done
  else
    udhcpc -i "$device" -s /dhcp -b -q >/dev/null 2>&1 &
  fi
done

# A new host key for each boot. Logins only with a key.
if [ -x /bin/dropbear ]; then
  mkdir -p /dev/pts /etc/dropbear
  mount -t devpts devpts /dev/pts
  echo "root:x:0:0:root:/root:/bin/sh" >/etc/passwd
  echo "root:x:0:" >/etc/group
  chown -R 0:0 /root
  chmod -R go= /root
  dropbear -R -s -p 22 && say "root may log in by ssh"
fi

uid=$(value n3x.uid)
cat >/www/index.html <<PAGE
<!doctype html><title>$name</title><h1>$name</h1>
<table>
<tr><th>name<td>$name
<tr><th>vcpu<td>$(grep -c ^processor /proc/cpuinfo) of $vcpu
<tr><th>memory<td>$memory_mib MiB
<tr><th>uid<td>$uid
<tr><th>kernel<td>$(uname -r)
<tr><th>parameters<td>$(cat /proc/cmdline)
</table>
PAGE
cat >/www/metadata.json <<JSON
{"name":"$name","vcpu":$vcpu,"memoryMib":$memory_mib,"uid":"$uid","bootId":"$(cat /proc/sys/kernel/random/boot_id)","ports":"$ports"}
JSON

# The kernel's power button arrives as an input event.
off() {
  if has tiny.ignore-shutdown; then
    say "power button pressed, ignored as told"
    return
  fi
  say "power button pressed, shutting down"
  killall httpd 2>/dev/null
  sync
  umount -a -r 2>/dev/null
  say "file systems unmounted, powering off"
  poweroff -f
}
(
  for event in /dev/input/event*; do
    while dd if="$event" bs=24 count=1 2>/dev/null | grep -q .; do off; done &
  done
  wait
) &

# Sends `name boot number` to a listener five times a second, until this boot ends.
count_to=$(value tiny.count)
if [ -n "$count_to" ]; then
  boot=$(cat /proc/sys/kernel/random/boot_id)
  while :; do
    number=0
    while usleep 200000; do number=$((number + 1)) && echo "$name $boot $number"; done |
      nc "${count_to%:*}" "${count_to#*:}" >/dev/null 2>&1
    sleep 1
  done &
fi

# Writes a growing number to the file `count` of each volume in turn, and waits for the disk each time.
if has tiny.write; then
  # Tests read images without their journal. So `count` must exist, with its block, before this sync.
  for entry in $mounts; do
    path=${entry#*:}
    [ -s "${path%%:*}/count" ] || printf '%12d\n' 0 >"${path%%:*}/count"
  done
  # Otherwise an early snapshot would also lack the number of boots.
  sync
  while :; do
    written=$((${written:-0} + 1))
    for entry in $mounts; do
      path=${entry#*:}
      path=${path%%:*}
      seq $written $((written + 2000)) >"$path/other.$((written % 50))"
      printf '%12d\n' $written | dd of="$path/count" conv=notrunc,fsync 2>/dev/null
    done
    sizes=$(for disk in /sys/block/vd?; do [ "$(cat "$disk/ro")" = 1 ] || cat "$disk/size"; done)
    [ "$sizes" = "${said:-}" ] || say "writes to its volumes, and has the sizes" $sizes
    said=$sizes
  done &
fi

has tiny.not-ready || has tiny.login || echo "n3x-guest-ready"
has tiny.exit && poweroff -f
# This comes last, so that an answer means that everything above is done.
for port in $ports; do [ -x /bin/dropbear ] && [ "$port" = 22 ] || httpd -p "$port" -h /www; done
# Leaves the last line open, like getty on a NixOS guest.
if has tiny.login; then
  printf '\r\n\r\n<<< Welcome to %s ttyS0 >>>\r\n\r\n%s login: ' "$(uname -r)" "$name"
  while :; do sleep 3600; done
fi
say "a shell on this console: type and press enter"
while :; do setsid cttyhack sh; sleep 1; done
