#!/bin/sh
# Stands in for disko's scripts for nix/layouts: `lay-out.sh xfs|netboot wipe|mount`. Like them, it finds partitions by label.
set -eu
disk=/dev/disk/by-n3x/main part=/dev/disk/by-partlabel/disk-main
partition() {
  wipefs --all $disk
  sgdisk --clear "$@" $disk
  udevadm trigger --subsystem-match=block
  udevadm settle
}
case $1-$2 in
  xfs-wipe)
    partition -n 1:0:+1M -t 1:EF02 -c 1:disk-main-grub -n 2:0:+1G -t 2:EF00 -c 2:disk-main-boot -n 3:0:0 -c 3:disk-main-root
    mkfs.vfat $part-boot
    mkfs.xfs -f $part-root
    ;;
  netboot-wipe)
    partition -n 1:0:0 -c 1:disk-main-data
    mkfs.xfs -f $part-data
    ;;
esac
if [ "$1" = xfs ]; then
  mount $part-root /mnt
  mount --mkdir -o umask=0077 $part-boot /mnt/boot
else
  mount --mkdir $part-data /mnt/var
fi
