#!/bin/sh
# Makes a disk for BIOS and UEFI: `image.sh FILE`. It has the guest of examples/tiny-image, with more programs in /tools.
set -eu
PATH=$PATH:/usr/sbin:/sbin
here=$(cd "$(dirname "$0")" && pwd)
tiny=$here/../../../../examples/tiny-image
kernel=$(find /boot -name 'vmlinuz-*cloud*' | sort -V | tail -n 1)
parameters='console=ttyS0,115200 quiet cryptomgr.notests mitigations=off no_timer_check norandmaps init_on_alloc=0'
work=$(mktemp -d)
trap 'rm -r "$work"' EXIT
cd "$work"
umask 022

install -D "$(command -v busybox)" system/bin/busybox
for name in dropbear qemu-ga iperf3; do
  program=$(command -v $name)
  install -D "$program" system/tools/$name
  for library in $(ldd "$program" | grep -o '/[^ ]*'); do install -D "$library" "system$library"; done
done
cc -O -o system/tools/write-disk "$here/write-disk.c"
mv system/tools/dropbear system/bin
# qemu-ga calls it after it has set the clock.
mkdir system/sbin
ln -s /bin/busybox system/sbin/hwclock
install "$tiny/init.sh" system/tiny-init
install /dev/stdin system/init <<'END'
#!/bin/busybox sh
/bin/busybox mkdir -p /dev
/bin/busybox mknod /dev/null c 1 3
{
  until [ -e /etc/group ]; do /bin/busybox sleep 1; done
  for port in /dev/vport*p1; do [ ! -e "$port" ] || exec /tools/qemu-ga --path "$port" --statedir /run; done
} &
exec /tiny-init
END
sh "$tiny/modules.sh" "/lib/modules/${kernel#/boot/vmlinuz-}" system/modules virtio_pci virtio_blk virtio_net virtio_console \
  virtio_balloon virtio-rng button evdev vfat nls_cp437 nls_ascii crc32c_generic ext4 efivarfs cpuid

mkdir -p esp/loader/entries
(cd system && find . | busybox cpio -o -H newc -R 0:0 2>/dev/null) >esp/initrd
cp "$kernel" esp/linux
install -D /usr/lib/systemd/boot/efi/systemd-bootx64.efi esp/EFI/BOOT/BOOTX64.EFI
printf 'linux /linux\ninitrd /initrd\noptions %s\n' "$parameters" >esp/loader/entries/tiny.conf
echo "default /linux initrd=/initrd $parameters" >esp/syslinux.cfg
mkfs.vfat -C esp.img $((47 * 1024)) >/dev/null
mcopy -s -i esp.img esp/* ::
syslinux --install esp.img

truncate -s 64M "$1"
printf '1MiB,47MiB,U,*\n48MiB,16MiB,L\n' | sfdisk -q --no-reread --no-tell-kernel -X dos "$1"
dd if=/usr/lib/SYSLINUX/mbr.bin of="$1" conv=notrunc status=none
dd if=esp.img of="$1" bs=1M seek=1 conv=notrunc,sparse status=none
mkfs.ext4 -qF -L tiny-data -E offset=$((48 * 1048576)),nodiscard "$1" 16M
