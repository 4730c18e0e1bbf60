#!/bin/sh
# Writes the kernel and the initrd of the tiny guest, with a disk at /data and a share at /share: `guest.sh DIRECTORY`.
set -eu
examples=$(cd "$(dirname "$0")/../../../../examples" && pwd)
kernel=$(find /boot -name 'vmlinuz-*cloud*' | sort -V | tail -n 1)
cd "$1"
install -m 644 "$kernel" kernel
install -D "$(command -v busybox)" root/bin/busybox
install "$examples/tiny-guest/guest-init.sh" root/init
sh "$examples/tiny-image/modules.sh" "/lib/modules/${kernel#/boot/vmlinuz-}" root/lib \
  virtio_pci virtio_blk virtiofs button evdev crc32c_generic ext4
mkdir root/etc
echo 'name=web vcpu=1 memory_mib=192 mounts=vda:/data:ext4 shares=files:/share' >root/etc/tiny-guest.conf
(cd root && find . | busybox cpio -o -H newc -R 0:0 2>/dev/null) >initrd
rm -r root
