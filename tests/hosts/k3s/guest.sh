#!/bin/sh
# A guest made of namespaces: `guest.sh host NAME`, in the VM's directory. It uses the VM's tap, settings, secrets and disk.
set -eu
name=$2
tun=tun-type=tap,iff-no-pi,iff-up

if [ "$1" = host ]; then
  # A container can mount no image. So the files are a folder while the guest runs, and else an archive in the image.
  disk=/var/lib/guests/$(blkid -p -s UUID -o value root.img)
  if [ ! -d "$disk" ]; then
    mkdir -p "$disk/etc" "$disk/var"
    dd if=root.img bs=1M skip=200 2>/dev/null | tar -xC "$disk"
  fi
  wire=/run/wire-$name
  socat -b 65536 "UNIX-LISTEN:$wire,socktype=5,unlink-early" "TUN,tun-name=$(cat current/share/microvm/tap-interfaces),$tun" &
  unshare --net --uts --mount --pid --mount-proc --kill-child sh "$0" guest "$name" "$disk" "$wire" &
  guest=$!
  rm -f button
  mkfifo -m 666 button
  read -r _ <button
  kill -KILL $(cat /proc/$guest/task/$guest/children)
  wait $guest || true
  tar -cSC "$disk" . | dd of=root.img bs=1M seek=200 conv=notrunc 2>/dev/null
  rm -rf "$disk" button
  exit
fi

. current/commands
settings=$(grep -om1 '/nix/store/[a-z0-9]*-n3x-settings' current/bin/microvm-run)
value() { sed -n "s/^[^ ]* $1=//p" "$settings" | head -n 1; }
socat -b 65536 "UNIX-CONNECT:$4,socktype=5,retry=100" "TUN,tun-name=eth0,$tun" &
until ip link set eth0 address "$(value MACAddress)" mtu "$(value MTUBytes)" up 2>/dev/null; do sleep 0.2; done
ip link set lo up
ip address add "$(value Address)" dev eth0
ip route add default via "$(value Gateway)"
hostname "$name"

exec 3<n3x-secrets
mount -t tmpfs run /run
mount -t tmpfs -o mode=700 home ~root
mkdir -p /run/n3x/secrets /run/etc/rancher /run/bin ~root/.ssh
tar -xC /run/n3x/secrets <&3
cp /etc/passwd /etc/group /etc/shells /run/etc 2>/dev/null || echo /bin/bash >/run/etc/shells
echo "nameserver $(value DNS)" >/run/etc/resolv.conf
mkdir /run/etc/ssl /run/etc/dropbear
cp /etc/ssl/openssl.cnf /run/etc/ssl
mount --bind /run/etc /etc
mount --bind "$3/etc" /etc/rancher
mkdir -p /var/lib/rancher
mount --bind "$3/var" /var/lib/rancher
cat /proc/sys/kernel/random/uuid >/run/boot-id
mount --bind /run/boot-id /proc/sys/kernel/random/boot_id
printf '#!/bin/sh\n[ "$*" = "restart --no-block k3s" ] && { kill $(cat /run/k3s.pid) || true; }\n' >/run/bin/systemctl
chmod +x /run/bin/systemctl
mount --bind /run/bin/systemctl /usr/bin/systemctl
sed -n 's|^n3x/vm/ssh-keys ||p' "$settings" >~root/.ssh/authorized_keys
echo "PATH=\$PATH:$(dirname "${serve% *}")" >~root/.bashrc

cd /
$serve &
dropbear -R -s -p 22
while :; do
  $prepare
  $k3s &
  echo $! >/run/k3s.pid
  until [ -e /etc/rancher/k3s/k3s.yaml ] || [ ! -e /run/n3x-k3s/found ]; do sleep 1; done
  $started
  wait $! || true
  sleep 5
done
