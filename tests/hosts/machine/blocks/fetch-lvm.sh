#!/bin/sh
# Unpacks LVM and the thin tools of another release of Debian, with their libraries: `fetch-lvm.sh DIRECTORY RELEASE`.
# They are then in DIRECTORY/lvm. It installs nothing.
set -eu
cd "$1"
[ ! -d lvm ] || exit 0
rm -rf work
mkdir -p work/lists/partial work/archives/partial work/root
cd work
: >status

mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' | head -n 1)
[ -n "$mirror" ] || { echo "apt knows no mirror of Debian: run apt-get update" >&2; exit 1; }
echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $mirror $2 main" >release.list
apt_get() {
  apt-get "$@" -qq -o Dir::Etc::SourceList="$PWD/release.list" -o Dir::Etc::SourceParts=- -o Dir::State::Lists="$PWD/lists" \
    -o Dir::State::status="$PWD/status" -o Dir::Cache="$PWD" -o Acquire::Languages=none -o Acquire::Retries=3
}
apt_get update
apt_get install --download-only --no-install-recommends lvm2 thin-provisioning-tools
for package in archives/*.deb; do dpkg-deb --extract "$package" root; done

cd ..
mv work/root lvm
rm -rf work
