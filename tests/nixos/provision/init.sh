#!/bin/busybox sh
# First program of an installer, of a netboot host, and of a host that was installed on its disk.
#
# /image is the store of a system from the network. /root.tar has the files that the double expects in every root.
set -e
busybox mkdir /sys /usr
busybox mount -t devtmpfs dev /dev
busybox mount -t proc proc /proc
busybox mount -t sysfs sys /sys
for module in /modules/*; do busybox insmod "$module"; done
busybox mount -t virtiofs -o ro shared /shared
busybox mount -o bind /shared/usr /usr
busybox ln -s usr/lib usr/lib64 usr/sbin /
busybox ln -s /usr/bin/kmod /bin
export PATH=/usr/sbin:/usr/bin
init=$(sed 's/.*\binit=\([^ ]*\).*/\1/' /proc/cmdline)
partition() { /usr/sbin/findfs "PARTLABEL=disk-main-$1"; }

if [ -d /image ]; then
  mount -t tmpfs -o mode=0755 root /disk
  mkdir /disk/var /disk/nix
  if ! grep -q n3x.server= /proc/cmdline; then
    mount -t xfs "$(partition data)" /disk/var
    mkdir -p /disk/var/nix
    mount -o bind /disk/var/nix /disk/nix
  fi
  tar -xf /root.tar -C /disk
  cp /root.tar /disk
  /usr/bin/bash /shared/n3x/nix/provision/unpack-store.sh /image /disk/nix
else
  mount -t xfs "$(partition root)" /disk
  mount -t vfat -o umask=0077 "$(partition boot)" /disk/boot
fi
mount -t tmpfs -o mode=0755,nosuid,nodev run /disk/run
mount -o bind /shared/usr /disk/usr
for part in n3x node; do mount -o bind /shared/$part /disk/opt/n3x/lib/$part; done
ip link set eth0 name host0
ip link set eth1 name access
echo "starting $init"
for folder in dev sys proc; do /bin/busybox mount -o move /$folder /disk/$folder; done
exec /bin/busybox switch_root /disk "$init"
