#!/bin/busybox sh
# The initrd. Debian's disk stays as it is, below a root in memory. Its units come from the system that `init=` names.
/bin/busybox --install -s /bin
mkdir -p /proc /memory /new
mount -t devtmpfs dev /dev
mount -t proc proc /proc
for module in /modules/*.ko; do insmod "$module" 2>/dev/null; done
# Each switch between processes empties the emulator's caches.
mount -t debugfs debug /debug && echo 50000000 >/debug/sched/base_slice_ns
mount -t ext4 -o ro /dev/vda2 /disk
chroot /disk /sbin/modprobe -a overlay erofs virtio_net
mount -t tmpfs memory /memory
mkdir /memory/upper /memory/work
mount -t overlay -o lowerdir=/disk,upperdir=/memory/upper,workdir=/memory/work root /new
mkdir -p /new/nix/store /new/usr/local/lib/systemd
if [ -e /dev/vdb ]; then mount -t erofs -o ro /dev/vdb /new/nix/store; else mount -t virtiofs -o ro store /new/nix/store; fi
mount -t tmpfs -o mode=755,size=25% run /new/run

system=$(sed 's,.* init=\(.*\)/init.*,\1,' /proc/cmdline)
rm -rf /new/etc/systemd/system/*.wants /new/etc/systemd/system/dbus-org.*
mv /new/etc/systemd/system /new/usr/local/lib/systemd/system
: >/new/etc/NIXOS
: >/new/etc/fstab
ln -s "$system" /new/run/booted-system
chroot /new "$system/activate" "$system"
if ip link set eth0 up 2>/dev/null; then ip address add 10.0.2.15/24 dev eth0; fi
umount /proc
mount --move /dev /new/dev
exec switch_root /new /sbin/init
