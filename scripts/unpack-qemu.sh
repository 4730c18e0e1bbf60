#!/bin/sh
# Unpacks the QEMU of a Debian suite with its libraries, and installs nothing: unpack-qemu.sh SUITE DIRECTORY
# DIRECTORY/bin then has its programs, and may be moved.
set -eu
suite=$1 directory=$2 work=$2.partial
rm -rf "$work"
mkdir -p "$work/apt/lists/partial" "$work/apt/archives/partial" "$work/bin"
: >"$work/apt/status"
# shellcheck disable=SC2016 # a field of apt
mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Origin: Debian' 'Label: Debian' | head -n 1)
printf 'deb %s %s main\n' "$mirror" "${suite%-backports}" "$mirror" "$suite" >"$work/apt/sources.list"
apt() {
  apt-get -qq -y -o "Dir::Etc::sourcelist=$work/apt/sources.list" -o Dir::Etc::sourceparts=- -o "Dir::State=$work/apt" \
    -o "Dir::State::status=$work/apt/status" -o "Dir::Cache=$work/apt" -o Debug::NoLocking=1 -o APT::Sandbox::User=root \
    -o Acquire::Languages=none -o Acquire::Retries=3 "$@"
}
apt update
apt install --download-only --no-install-recommends -t "$suite" qemu-system-x86 qemu-utils
# A client of vhost-user-blk, without the other drivers of that package. Debian 12 lacks it.
case $suite in bookworm*) ;; *) (cd "$work/apt/archives" && apt download -t "$suite" qemu-block-extra libblkio1) ;; esac
for package in "$work"/apt/archives/lib*.deb "$work"/apt/archives/qemu*.deb "$work"/apt/archives/seabios*.deb \
  "$work"/apt/archives/zlib*.deb "$work"/apt/archives/ipxe*.deb; do
  dpkg-deb -x "$package" "$work/root"
done
rm -rf "$work/apt"

loader=$(cd "$work" && find root -type f -name ld-linux-x86-64.so.2)
for program in qemu-system-x86_64 qemu-storage-daemon qemu-img qemu-io; do
  case $program in qemu-system-*) firmware='-L "$root/usr/share/qemu" -L "$root/usr/share/seabios"' ;; *) firmware= ;; esac
  cat >"$work/bin/$program" <<SCRIPT
#!/bin/sh
top=\${0%/bin/*}
root=\$top/root libraries=usr/lib/x86_64-linux-gnu
QEMU_MODULE_DIR=\$root/\$libraries/qemu exec "\$top/$loader" --library-path "\$root/\$libraries:\$root/lib/x86_64-linux-gnu" \\
  "\$root/usr/bin/$program" $firmware "\$@"
SCRIPT
  chmod 755 "$work/bin/$program"
done
mv "$work" "$directory"
