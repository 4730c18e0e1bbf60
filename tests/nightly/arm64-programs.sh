#!/bin/sh
# `arm64-programs.sh guest|node DIRECTORY` unpacks Debian's packages for arm64-programs.ts.
# apt gets its own lists, so dpkg needs no second architecture. Nothing is installed, so binfmt stays as it is.
set -eu
PATH=$PATH:/usr/sbin:/sbin
mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' | head -n 1)
[ -n "$mirror" ] || { echo "apt knows no mirror of Debian: run apt-get update" >&2; exit 1; }
mkdir -p "$2/apt/lists/partial" "$2/apt/archives/partial"
cd "$2"
: >apt/status
cat >apt/config <<END
Dir::State "$PWD/apt"; Dir::State::status "$PWD/apt/status"; Dir::Cache "$PWD/apt";
Dir::Etc::sourcelist "$PWD/apt/sources.list"; Dir::Etc::sourceparts "-";
APT::Architecture "arm64"; APT::Architectures { "arm64"; "amd64"; };
Acquire::Languages "none"; Acquire::Retries "3";
END
get() (cd apt/archives && apt-get -qq -c ../config "$@")
# `use RELEASE ARCHITECTURES`
use() {
  echo "deb [arch=$2 signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $mirror $1 main" >apt/sources.list
  get update
}
unpack() { for file in apt/archives/*.deb; do dpkg-deb -x "$file" debian; done; }

if [ "$1" = guest ]; then
  use bookworm arm64
  version=$(apt-cache -c apt/config depends linux-image-arm64 | sed -n 's/.*Depends: linux-image-//p')
  get download "linux-image-$version" busybox-static dropbear-bin libc6 libcrypt1 libgmp10 libtomcrypt1 libtommath1 zlib1g
  unpack
  depmod -b debian "$version"
  ln -s "debian/boot/vmlinuz-$version" kernel
  ln -s "debian/lib/modules/$version" modules
  mkdir -p programs/bin programs/lib
  cp debian/bin/busybox debian/usr/sbin/dropbear programs/bin
  for library in ld-linux-aarch64 libc libcrypt libgmp libtomcrypt libtommath libz; do
    find debian -path "*/aarch64-linux-gnu/$library.so.*" -exec cp -P {} programs/lib \;
  done
else
  # The first release with Node 24. Its qemu-user is linked statically.
  use forky arm64,amd64
  get install --download-only --no-install-recommends nodejs
  get download qemu-user:amd64
  unpack
  ln -s usr/lib debian/lib
fi
rm -rf apt
touch complete
