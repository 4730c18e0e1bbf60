#!/bin/sh
# Makes DIRECTORY/disk.raw for image.ts, in namespaces of its own. After a failure, it keeps the finished steps.
#
# The boot loaders are small ones, and the initrd only mounts the root. That saves an emulator much work.
# The guest contacts nobody by itself: it has no mirror, no timers, no time service and no data source on a network.
set -eu
export PATH="$PATH:/usr/sbin:/sbin" DEBIAN_FRONTEND=noninteractive LC_ALL=C
unset TMPDIR
umask 022
tiny=$(cd "$(dirname "$0")/../../examples/tiny-image" && pwd)
# Another builder may have finished while this one waited for the lock.
[ ! -e "$1/disk.raw" ] || exit 0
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
  # Only PostgreSQL's compiler of queries needs the last three.
  put etc/dpkg/dpkg.cfg.d/lean force-unsafe-io 'path-exclude=/usr/share/doc/*' 'path-exclude=/usr/share/locale/*' \
    'path-exclude=*/libLLVM*' 'path-exclude=*/libz3.so*' 'path-exclude=*/lib/bitcode/*'
  debootstrap --variant=minbase trixie system "$mirror"
  touch has-base
fi

if [ ! -e has-packages ]; then
  put usr/sbin/policy-rc.d '#!/bin/sh' 'exit 101'
  chmod +x system/usr/sbin/policy-rc.d
  cp /etc/hosts system/etc/hosts
  put etc/postgresql-common/createcluster.d/lean.conf "initdb_options = '--data-checksums --no-sync'"
  mount -t proc proc system/proc
  chroot system apt-get -qq -o Acquire::Languages=none update
  chroot system apt-get -qq -y -o Acquire::Retries=3 -o Dpkg::Use-Pty=0 --no-install-recommends install \
    systemd-sysv systemd-resolved udev dbus kmod login iproute2 netplan.io cloud-init cloud-guest-utils fdisk e2fsprogs \
    sudo openssh-server qemu-guest-agent tpm2-tools postgresql syslinux
  # An installed kernel would bring a builder of initrds.
  package=$(chroot system apt-cache depends linux-image-cloud-amd64 | awk '/Depends: linux-image/ { print $2 }')
  chroot system sh -ec 'cd /tmp; apt-get -qq -o Acquire::Retries=3 download "$0"
    dpkg-deb -x "$0"_*.deb /; rm "$0"_*.deb; depmod "${0#linux-image-}"' "$package"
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
put etc/ssh/sshd_config.d/lean.conf 'KexAlgorithms curve25519-sha256' 'LoginGraceTime 0'
put etc/postgresql/17/main/conf.d/lean.conf 'jit = off' 'ssl = off' 'shared_buffers = 16MB' 'autovacuum = off'
put etc/postgresql/17/main/pg_hba.conf 'local all all trust'
put etc/postgresql/17/main/pg_ctl.conf "pg_ctl_options = '-t 900'"
# The usual wrapper starts Perl.
ln -sf /usr/lib/postgresql/17/bin/psql system/usr/local/bin/psql
# The first of these modules looks up mirrors. The others would only be loaded.
unused='apt.configure|ntp|grub.dpkg|snap|byobu|landscape|lxd|fan|puppet|chef|ansible|mcollective|salt.minion|reset.rmc'
sed -i -E "/^ *- ($unused|keys.to.console|ssh.authkey.fingerprints)\$/d" system/etc/cloud/cloud.cfg
# At each start, cloud-init would load all certificates, and check its settings against a schema.
rm -rf system/etc/update-motd.d/* system/usr/lib/python3/dist-packages/jsonschema
sed -i '/END CERTIFICATE/q' system/etc/ssl/certs/ca-certificates.crt
# Hundreds of other devices need no driver and no link.
put etc/systemd/system/systemd-udev-trigger.service.d/lean.conf '[Service]' ExecStart= \
  'ExecStart=udevadm trigger --action=add -s pci -s virtio -s virtio-ports -s block -s net -s input -s tpm -s tpmrm' \
  'ExecStart=udevadm trigger --action=add /dev/ttyS0'
for unit in timers.target apt-daily.timer apt-daily-upgrade.timer sshd-keygen.service e2scrub_reap.service ldconfig.service \
  systemd-hwdb-update.service systemd-journal-catalog-update.service systemd-firstboot.service systemd-sysusers.service \
  systemd-binfmt.service systemd-network-generator.service systemd-udev-load-credentials.service systemd-update-done.service \
  modprobe@.service getty-static.service dev-hugepages.mount sys-kernel-debug.mount sys-kernel-tracing.mount; do
  ln -sf /dev/null "system/etc/systemd/system/$unit"
done
mkdir -p system/etc/systemd/system-generators
for generator in debug gpt-auto hibernate-resume rc-local run system-update sysv tpm2; do
  ln -sf /dev/null "system/etc/systemd/system-generators/systemd-$generator-generator"
done
systemctl -q --root=system enable systemd-networkd.service

rm -rf initrd esp system/esp.img disk.raw
mkdir -p initrd/dev initrd/disk initrd/debug esp/loader/entries
install -D "$(command -v busybox)" initrd/bin/busybox
sh "$tiny/modules.sh" system/usr/lib/modules/* initrd/modules \
  virtio_pci virtio_blk crc32c_generic ext4 efivarfs button evdev
cat >initrd/init <<'END'
#!/bin/busybox sh
/bin/busybox --install -s /bin
mount -t devtmpfs dev /dev
for module in /modules/*.ko; do insmod "$module" 2>/dev/null; done
# Each switch between processes empties the emulator's caches.
mount -t debugfs debug /debug
echo 50000000 >/debug/sched/base_slice_ns
umount /debug
mount -t ext4 "$(findfs LABEL=debian-root)" /disk
mount --move /dev /disk/dev
exec switch_root /disk /sbin/init
END
chmod +x initrd/init
(cd initrd && find . | busybox cpio -o -H newc) >esp/initrd
cp system/boot/vmlinuz-* esp/linux
install -D /usr/lib/systemd/boot/efi/systemd-bootx64.efi esp/EFI/BOOT/BOOTX64.EFI
# Less work for an emulator. With ERMS, for example, it copies pages byte by byte.
cheap='norandmaps clearcpuid=erms,fsrm no5lvl init_on_alloc=0 audit=0 preempt=none udev.children_max=2'
sh "$tiny/boot-entry.sh" root=LABEL=debian-root rw systemd.show_status=yes "$cheap" >esp/loader/entries/debian.conf
printf 'default debian\nlabel debian\n' >esp/syslinux.cfg
sed 's/^options/append/' esp/loader/entries/debian.conf >>esp/syslinux.cfg
mkfs.vfat -h 2048 -C system/esp.img $((31 * 1024))
mount -t proc proc system/proc
chroot system syslinux --install /esp.img
umount system/proc
mv system/esp.img .
mcopy -s -i esp.img esp/* ::

# The root comes last, so that it can grow.
truncate -s 1G disk.raw
printf 'start=1MiB,size=31MiB,type=U,attrs=LegacyBIOSBootable\n32MiB,990MiB,4f68bce3-e8cd-4db1-96e7-fbcaf984b709\n' |
  sfdisk -q --no-reread --no-tell-kernel -X gpt disk.raw
dd if=system/usr/lib/SYSLINUX/gptmbr.bin of=disk.raw bs=440 count=1 conv=notrunc status=none
dd if=esp.img of=disk.raw bs=1M seek=1 conv=notrunc,sparse status=none
mkfs.ext4 -qF -L debian-root -d system -E offset=$((32 * 1048576)),nodiscard disk.raw 990M
sync disk.raw
chmod 444 disk.raw
mv disk.raw ..
cd ..
rm -rf --one-file-system work
