# Everything that scripts/with-setup.sh would otherwise install, and the parts of the tiny guest.
{
  lib,
  mkShell,
  nodejs_26,
  nix,
  qemu_kvm,
  pkgsStatic,
  linuxPackages_latest,
  stdenv,
  git,
  chromium,
  dropbear,
  openssh,
  rclone,
  restic,
  rsync,
  socat,
  ipmitool,
  openipmi,
  btrfs-progs,
  e2fsprogs,
  erofs-utils,
  squashfsTools,
  xfsprogs,
  bubblewrap,
  dosfstools,
  mtools,
  smartmontools,
  swtpm,
  util-linux,
  xorriso,
  zstd,
}:
let
  inherit (linuxPackages_latest) kernel;
  # Before NixOS 26.11, the platform names the image.
  image = kernel.target or stdenv.hostPlatform.linux-kernel.target;
in
mkShell {
  packages = [
    nodejs_26
    nix
    qemu_kvm
    git
    chromium
    dropbear
    openssh
    rclone
    restic
    rsync
    socat
    ipmitool
    openipmi
    btrfs-progs
    e2fsprogs
    erofs-utils
    squashfsTools
    xfsprogs
    bubblewrap
    dosfstools
    mtools
    smartmontools
    swtpm
    util-linux
    xorriso
    zstd
  ];
  # Read by examples/tiny-guest. Busybox is not on PATH, where its applets would hide the usual tools.
  N3X_GUEST_KERNEL = "${kernel}/${image}";
  N3X_GUEST_MODULES = "${lib.getOutput "modules" kernel}/lib/modules/${kernel.modDirVersion}";
  N3X_GUEST_AGENT = "${qemu_kvm.ga}/bin/qemu-ga";
  N3X_GUEST_BUSYBOX = "${pkgsStatic.busybox}/bin/busybox";
}
