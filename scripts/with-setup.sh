#!/bin/sh
# Sets this clone up, then runs the command it was given: `sh scripts/with-setup.sh COMMAND [ARGUMENT...]`.
#
# Needs a POSIX shell, Node 26 or newer and npm. Installs the system's tools (Nix, QEMU, a Linux kernel, a
# static busybox), the npm packages of the lockfile, and tap's build, unless they exist already,
# so a second run needs no network. With N3X_SETUP=npm, it leaves the system's tools alone. Prints a line for each step on standard error.
set -eu

pnpm_version=12
attempts_max=3
cd "$(dirname "$0")/.."
bin=$PWD/node_modules/.bin
stamp=node_modules/.n3x-setup

say() { printf 'setup: %s\n' "$*" >&2; }
fail() {
  printf 'setup: %s\n' "$*" >&2
  exit 1
}
have() { command -v "$1" >/dev/null 2>&1; }

# Runs a command quietly, up to three times, because package servers and networks may fail. Shows its output
# after the last failure, or immediately when it contains $1, the text of a failure that a retry cannot fix.
attempt() {
  final=$1
  shift
  number=1
  while ! output=$("$@" 2>&1 </dev/null); do
    case $output in *"$final"*) number=$attempts_max ;; esac
    if [ "$number" -ge "$attempts_max" ]; then
      printf '%s\n' "$output" >&2
      return 1
    fi
    say "that failed; trying again in $((number * 3)) s"
    sleep $((number * 3))
    number=$((number + 1))
  done
}

if ! have npx || ! node -e 'process.exit(parseInt(process.versions.node, 10) >= 26 ? 0 : 1)' 2>/dev/null; then
  fail "install Node 26 or newer with npm, or run this inside 'nix develop'"
fi

# --- The system's tools -------------------------------------------------------------------------------------------

case $(uname -m) in
  x86_64) qemu=qemu-system-x86_64 qemu_package=qemu-system-x86 kernel_package=linux-image-cloud-amd64 ;;
  aarch64) qemu=qemu-system-aarch64 qemu_package=qemu-system-arm kernel_package=linux-image-cloud-arm64 ;;
  *) fail "n3x runs on x86_64 and aarch64, and this is $(uname -m)" ;;
esac

# A kernel that the tiny guest can boot: the one named by the dev shell, NixOS' own, or one that Debian installed.
have_kernel() {
  for kernel in "${N3X_GUEST_KERNEL:-}" /boot/vmlinuz-* /run/booted-system/kernel; do
    if [ -n "$kernel" ] && [ -r "$kernel" ]; then return 0; fi
  done
  return 1
}

# The guest's only program except the kernel, so it must need no libraries. A dynamically linked one names its
# loader near its beginning.
have_static_busybox() {
  busybox=${N3X_GUEST_BUSYBOX:-$(command -v busybox || true)}
  [ -n "$busybox" ] && [ -x "$busybox" ] && ! head -c 4096 "$busybox" | grep -q '/ld-'
}

missing='' packages=''
need() { [ "${N3X_SETUP:-}" = npm ] || missing="$missing${missing:+, }$1" packages="$packages $2"; }
have nix || need 'Nix' nix-bin
have "$qemu" || need "QEMU ($qemu)" "$qemu_package"
have_kernel || need 'a Linux kernel in /boot' "$kernel_package"
have_static_busybox || need 'a static busybox' busybox-static
have restic || need 'restic' restic
have rsync || need 'rsync' rsync
have ssh-keygen || need 'OpenSSH' openssh-client
# The guest's ssh server. Its directory is not on every PATH.
have "${N3X_GUEST_DROPBEAR:-dropbear}" || [ -x /usr/sbin/dropbear ] || need 'dropbear' dropbear-bin
# Image-based VMs.
have socat || need 'socat' socat
have swtpm || need 'swtpm' swtpm
! have apt-get || [ -d /usr/share/OVMF ] || need 'OVMF' ovmf
# Images are unpacked and converted in a sandbox.
have qemu-img || need 'qemu-img' qemu-utils
have bwrap || need 'bubblewrap' bubblewrap
have xz || need 'xz' xz-utils
have zstd || need 'zstd' zstd
have bzip2 || need 'bzip2' bzip2
# The tools of examples/tiny-image.
have mkfs.vfat || [ -x /usr/sbin/mkfs.vfat ] || need 'dosfstools' dosfstools
have sfdisk || [ -x /usr/sbin/sfdisk ] || need 'sfdisk' fdisk
have mcopy || need 'mtools' mtools
have xorriso || need 'xorriso' xorriso
! have apt-get || [ -d /usr/lib/systemd/boot/efi ] || need 'systemd-boot' systemd-boot-efi
case " $* " in *' --suite '* | *debian*) ! have apt-get || [ -x /usr/sbin/debootstrap ] || need 'debootstrap' debootstrap ;; esac
# Store disks, from which a guest gets the paths for a switch.
case " $* ${N3X_SETUP:-}" in *' --suite '* | *switch* | *bench)
  have mkfs.erofs || need 'erofs-utils' erofs-utils
  have mksquashfs || need 'squashfs-tools' squashfs-tools
  ;;
esac
case "$qemu $* " in *x86_64*' --suite '* | *x86_64*cluster-test*) ! have apt-get || have syslinux || need 'syslinux' syslinux ;; esac
case " $* " in *' --suite '* | *smart*) have smartctl || [ -x /usr/sbin/smartctl ] || need 'smartctl' smartmontools ;; esac
case " $* " in *' --suite nightly '*) have qemu-system-aarch64 || need 'QEMU for arm64' qemu-system-arm ;; esac
# Only tests and benchmarks need hosts of their own, which only root can run.
if [ -n "${N3X_SETUP:-}" ] && [ "$(id -u)" = 0 ]; then
  have systemd-nspawn || need 'systemd-nspawn' systemd-container
  have ip || [ -x /usr/sbin/ip ] || need 'ip' iproute2
  have nft || need 'nftables' nftables
  have dig || need 'dig' bind9-dnsutils
  have dnsmasq || need 'dnsmasq' dnsmasq-base
  have qemu-ga || need 'qemu-ga' qemu-guest-agent
  have mkfs.xfs || need 'xfsprogs' xfsprogs
  have mkfs.btrfs || need 'btrfs-progs' btrfs-progs
  have drbdadm || need 'drbd-utils' drbd-utils
  have conntrack || need 'conntrack' conntrack
  have arping || need 'arping' iputils-arping
  have tcpdump || need 'tcpdump' tcpdump
  have ping || need 'ping' iputils-ping
fi
# Machines that boot from the network, or have block pools or Ceph. With UEFI, the package systemd-boot would replace this machine's own boot loader.
case " $* " in *' --suite machines '*)
  if have apt-get; then
    for package in ipxe ipxe-qemu udev gdisk grub2-common grub-pc-bin grub-efi-amd64-bin kexec-tools curl \
      lvm2 thin-provisioning-tools gcc make libelf1 ceph-common ceph-mon ceph-mgr ceph-osd wireguard-tools; do
      dpkg -s $package 2>/dev/null | grep -q 'ok installed' || need $package $package
    done
    have bootctl || [ -d /sys/firmware/efi ] || need 'bootctl' systemd-boot
  fi
  ;;
esac
# Only the tests of the web page need a browser.
if [ "${N3X_SETUP:-}" = hosts ]; then
  have sqlite3 || need 'sqlite3' sqlite3
  have setfattr || need 'setfattr' attr
  have setfacl || need 'setfacl' acl
  have "${N3X_CHROMIUM:-chromium-headless-shell}" || have chromium || need 'Chromium' chromium-headless-shell
fi
# The servers of tests/e2e/restic and tests/e2e/power. With micromamba, a newer rclone comes below.
case " $* " in *' --suite system '* | *' --suite acceptance '* | *' --suite nightly '*) servers=yes ;; *) servers= ;; esac
sshd=$servers
[ "${N3X_SETUP:-}" != bench ] || sshd=yes
if [ -n "$servers" ] && have apt-get; then
  have ipmitool || need 'ipmitool' ipmitool
  have ipmi_sim || need 'ipmi_sim' openipmi
  have curl || need 'curl' curl
  # The scripts of nix/checks.
  have python3 || need 'Python 3' python3
  have pgrep || need 'pgrep' procps
  have openssl || need 'OpenSSL' openssl
  have rclone || have micromamba || need 'rclone' rclone
fi
if [ -n "$sshd" ] && have apt-get; then
  have sshd || [ -x /usr/sbin/sshd ] || dpkg -s libwrap0 >/dev/null 2>&1 || need 'a library of sshd' libwrap0
fi
# Single files from backups.
if { [ -n "$servers" ] || [ "${N3X_SETUP:-}" = bench ]; } && have apt-get; then
  for package in guestfish libguestfs-xfs debootstrap; do
    dpkg -s $package 2>/dev/null | grep -q 'ok installed' || need $package $package
  done
fi
if [ "${N3X_SETUP:-}" = bench ]; then
  have iperf3 || need 'iperf3' iperf3
  have perf || need 'perf' linux-perf
fi

apt_install() {
  # shellcheck disable=SC2086 # a list of package names
  DEBIAN_FRONTEND=noninteractive apt-get -qq -y -o DPkg::Lock::Timeout=120 -o Acquire::Retries=3 \
    --no-install-recommends install $packages
}
# An image may have no package lists, or old ones with files that no longer exist.
apt_install_with_fresh_lists() {
  apt-get -qq -o Acquire::Retries=3 update && apt_install
}

if [ -n "$missing" ]; then
  system=$(. /etc/os-release 2>/dev/null && printf '%s' "${ID:-}" || true)
  if [ "$system" = debian ] && [ "$(id -u)" = 0 ]; then
    say "missing on this machine: $missing; installing the Debian packages$packages"
    # shellcheck disable=SC2086
    if ! apt-get -qq -s --no-install-recommends install $packages >/dev/null 2>&1 || ! output=$(apt_install 2>&1); then
      attempt 'Unable to locate package' apt_install_with_fresh_lists ||
        fail "apt-get could not install$packages; its last words are above"
    fi
  elif [ "$system" = debian ]; then
    fail "missing on this machine: $missing. As root: apt-get install --no-install-recommends$packages"
  elif have nix; then
    fail "missing on this machine: $missing. Run this inside 'nix develop', which has all of it"
  else
    fail "missing on this machine: $missing. Install them with the system's package manager (Debian calls them$packages)," \
      "or install Nix and run this inside 'nix develop'"
  fi
fi

# --- npm packages -------------------------------------------------------------------------------------------------

# Everything that determines the content of node_modules. This includes the directory itself, because links may contain it.
fingerprint() {
  {
    printf '%s %s %s\n' "$pnpm_version" "$(uname -m)" "$PWD"
    cat pnpm-lock.yaml pnpm-workspace.yaml package.json packages/*/package.json .taprc
  } | sha256sum
}

if [ "$(cat "$stamp" 2>/dev/null)" != "$(fingerprint)" ] || [ ! -d .tap ]; then
  say 'installing the npm packages of pnpm-lock.yaml'
  # CI=true: pnpm asks no questions, and the lockfile stays as it is.
  attempt ERR_PNPM_OUTDATED_LOCKFILE env CI=true npx -y "pnpm@$pnpm_version" install --frozen-lockfile ||
    fail 'pnpm could not install the packages; its last words are above'
  fresh=yes
fi

PATH=$bin:$PATH
export PATH

if [ "${fresh:-}" = yes ]; then
  say 'building tap with the plugins of .taprc'
  attempt 'no such file' tap build || fail "'tap build' failed; its last words are above"
  fingerprint >"$stamp"
fi

# Programs that only tests use. They stay inside the clone: an installed sshd would listen on every address.
programs=$PWD/node_modules/.n3x-programs
if [ -n "$sshd" ] && ! have sshd && [ ! -x /usr/sbin/sshd ] && [ ! -d "$programs/debian" ] && have apt-get; then
  say "unpacking Debian's sshd"
  mkdir -p "$programs"
  (cd "$programs" && attempt 'Unable to locate package' apt-get -qq download openssh-server &&
    dpkg-deb -x openssh-server_*.deb debian && rm openssh-server_*.deb) ||
    fail "apt-get could not download openssh-server: run 'apt-get update' as root, and try again"
fi
# The tests that compare bytes also run on the versions of QEMU that NixOS has.
case " $* ${N3X_SETUP:-}" in *' --suite system '* | *newer-qemu* | *bench)
  for one in 10:bookworm-backports 11:trixie-backports; do
    if [ ! -d "$programs/qemu-${one%:*}" ] && [ "$qemu" = qemu-system-x86_64 ] && [ "$(id -u)" = 0 ] && have apt-get; then
      say "unpacking Debian's QEMU ${one%:*}"
      attempt 'Unable to locate package' sh scripts/unpack-qemu.sh "${one#*:}" "$programs/qemu-${one%:*}" ||
        fail "QEMU from ${one#*:} could not be unpacked; the last words are above"
    fi
  done
  ;;
esac
if [ -n "$servers" ] && [ ! -x "$programs/kubernetes/bin/kubectl" ] && have micromamba; then
  say 'installing etcd and Kubernetes from conda-forge'
  attempt 'nothing provides' micromamba create -q -y -p "$programs/kubernetes" --override-channels -c conda-forge \
    etcd kubernetes-server kubernetes-client || fail 'micromamba could not install them; its last words are above'
fi
if { [ -n "$servers" ] || [ "${N3X_SETUP:-}" = bench ]; } && [ ! -x "$programs/conda/bin/restic" ] && have micromamba; then
  say 'installing the newest restic and rclone from conda-forge'
  attempt 'nothing provides' micromamba create -q -y -p "$programs/conda" --override-channels -c conda-forge restic rclone ||
    fail 'micromamba could not install restic and rclone; its last words are above'
fi
if { [ -n "$servers" ] || [ "${N3X_SETUP:-}" = bench ]; } && [ ! -x "$programs/opentofu/bin/tofu" ] && have micromamba; then
  say 'installing OpenTofu from conda-forge'
  attempt 'nothing provides' micromamba create -q -y -p "$programs/opentofu" --override-channels -c conda-forge 'opentofu>=1.11' ||
    fail 'micromamba could not install OpenTofu; its last words are above'
fi

# Bundles of the programs. Without them, the programs run from their sources, but start more slowly and need more memory.
if [ ! -e packages/agent/dist/n3xd.mjs ] || [ ! -e packages/cli/dist/n3xctl.mjs ] || [ ! -e packages/cli/dist/page.json ] ||
  [ -n "$(find packages/web/src scripts/page.ts -newer packages/cli/dist/page.json | head -n 1)" ] ||
  [ -n "$(find packages/core/src packages/agent/src packages/cli/src packages/serve/src scripts/build.ts "$stamp" ! -name '*.test.ts' -newer packages/agent/dist/n3xd.mjs | head -n 1)" ]; then
  say 'bundling n3xd and n3xctl'
  node scripts/build.ts || fail 'the bundles could not be built; the last words are above'
fi
manual=packages/cli/dist/manual/.digest
if [ ! -e "$manual" ] || [ -n "$(find docs CHANGELOG.md package.json scripts/manual -newer "$manual" | head -n 1)" ]; then
  node scripts/manual/run.ts || fail 'the manual could not be built; the last words are above'
fi

[ "$#" -gt 0 ] || exit 0
exec "$@"
