#!/bin/sh
# Makes DIRECTORY/disk.raw for debian-image.ts, in namespaces of its own. After a failure, it keeps the finished steps.
#
# Kernel and boot loader are this machine's, and the initrd only mounts the root. That saves an emulator much work.
# The guest contacts nobody by itself: it has no mirror, no timers, no time service and no data source on a network.
set -eu
export PATH="$PATH:/usr/sbin:/sbin" DEBIAN_FRONTEND=noninteractive LC_ALL=C
unset TMPDIR
umask 022
tiny=$(cd "$(dirname "$0")/../../examples/tiny-image" && pwd)
kernel=$(ls -1v /boot/vmlinuz-* | tail -n 1)
modules=/lib/modules/${kernel#/boot/vmlinuz-}
mkdir -p "$1/work"
cd "$1/work"
# Writes a file of the guest: `put PATH LINE...`.
put() {
  file=system/$1
  shift
  mkdir -p "${file%/*}"
  printf '%s\n' "$@" >"$file"
}

if [ ! -e has-base ]; then
  mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' | head -n 1)
  [ -n "$mirror" ] || { echo "apt knows no mirror of Debian: run apt-get update" >&2; exit 1; }
  rm -rf --one-file-system system
  put etc/dpkg/dpkg.cfg.d/lean force-unsafe-io 'path-exclude=/usr/share/doc/*' 'path-exclude=/usr/share/locale/*'
  debootstrap --variant=minbase trixie system "$mirror"
  touch has-base
fi

if [ ! -e has-packages ]; then
  put usr/sbin/policy-rc.d '#!/bin/sh' 'exit 101'
  chmod +x system/usr/sbin/policy-rc.d
  cp /etc/hosts system/etc/hosts
  mount -t proc proc system/proc
  chroot system apt-get -qq -o Acquire::Languages=none update
  chroot system apt-get -qq -y -o Acquire::Retries=3 -o Dpkg::Use-Pty=0 --no-install-recommends install \
    systemd-sysv systemd-resolved udev dbus kmod login iproute2 netplan.io cloud-init cloud-guest-utils fdisk e2fsprogs \
    sudo openssh-server qemu-guest-agent tpm2-tools
  umount system/proc
  touch has-packages
fi

(cd system && rm -rf usr/sbin/policy-rc.d etc/ssh/ssh_host_* etc/apt/sources.list etc/apt/sources.list.d/* etc/.resolv* \
  var/lib/apt/lists/* var/cache/apt/* var/log/*.log var/log/apt/* var/lib/dbus/machine-id)
: >system/etc/machine-id
ln -sf ../run/systemd/resolve/stub-resolv.conf system/etc/resolv.conf
put etc/hostname debian
put etc/hosts '127.0.0.1 localhost'
put etc/fstab 'LABEL=debian-root / ext4 defaults 0 0'
put etc/systemd/resolved.conf.d/quiet.conf '[Resolve]' FallbackDNS= LLMNR=no MulticastDNS=no
put etc/systemd/system.conf.d/slow.conf '[Manager]' DefaultTimeoutStartSec=15min DefaultDeviceTimeoutSec=15min
# An RSA key and a locale take an emulator long.
put etc/cloud/cloud.cfg.d/99-lab.cfg 'datasource_list: [NoCloud, None]' 'ssh_genkeytypes: [ed25519]' 'locale: false'
# The first of these modules looks up mirrors.
sed -i -E '/^ *- (apt.configure|ntp|grub.dpkg)$/d' system/etc/cloud/cloud.cfg
for unit in timers.target apt-daily.timer apt-daily-upgrade.timer sshd-keygen.service e2scrub_reap.service ldconfig.service \
  systemd-hwdb-update.service systemd-journal-catalog-update.service systemd-firstboot.service; do
  ln -sf /dev/null "system/etc/systemd/system/$unit"
done
systemctl -q --root=system enable systemd-networkd.service
mkdir -p system/usr/lib/modules
cp -a "$modules" system/usr/lib/modules

rm -rf initrd esp esp.img disk.raw
mkdir -p initrd/dev initrd/disk esp/loader/entries
install -D "$(command -v busybox)" initrd/bin/busybox
sh "$tiny/modules.sh" "$modules" initrd/modules virtio_pci virtio_blk crc32c_generic ext4 efivarfs
cat >initrd/init <<'END'
#!/bin/busybox sh
/bin/busybox --install -s /bin
mount -t devtmpfs dev /dev
for module in /modules/*.ko; do insmod "$module"; done
mount -t ext4 "$(findfs LABEL=debian-root)" /disk
mount --move /dev /disk/dev
exec switch_root /disk /sbin/init
END
chmod +x initrd/init
(cd initrd && find . | busybox cpio -o -H newc) >esp/initrd
cp "$kernel" esp/linux
install -D /usr/lib/systemd/boot/efi/systemd-bootx64.efi esp/EFI/BOOT/BOOTX64.EFI
sh "$tiny/boot-entry.sh" root=LABEL=debian-root rw systemd.show_status=yes systemd.gpt_auto=no >esp/loader/entries/debian.conf
mkfs.vfat -C esp.img $((31 * 1024))
mcopy -s -i esp.img esp/* ::

# The root comes last, so that it can grow.
truncate -s 1G disk.raw
printf '1MiB,31MiB,U\n32MiB,990MiB,4f68bce3-e8cd-4db1-96e7-fbcaf984b709\n' |
  sfdisk -q --no-reread --no-tell-kernel -X gpt disk.raw
dd if=esp.img of=disk.raw bs=1M seek=1 conv=notrunc,sparse status=none
mkfs.ext4 -qF -L debian-root -d system -E offset=$((32 * 1048576)),nodiscard disk.raw 990M
mv disk.raw ..
cd ..
rm -rf --one-file-system work
