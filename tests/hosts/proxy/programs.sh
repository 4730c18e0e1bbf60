#!/bin/sh
# Unpacks the programs of the trial into DIRECTORY, which its containers have as /opt/web. Installs nothing.
#
# They come from Debian 14, because NixOS uses options that older versions of lego and nginx lack.
set -eu
[ ! -d "$1" ] || exit 0
rm -rf "$1.new"
mkdir -p "$1.new/apt/partial" "$1.new/bin"
cd "$1.new/apt"
mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' | head -n 1)
[ -n "$mirror" ] || { echo "apt knows no mirror of Debian: run apt-get update" >&2; exit 1; }
echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $mirror forky main" >../newer.list
newer() {
  apt-get -qq -o Dir::Etc::SourceList="$PWD/../newer.list" -o Dir::Etc::SourceParts=- -o Dir::State::Lists="$PWD" \
    -o Dir::Cache="$PWD" -o Acquire::Languages=none -o Acquire::Retries=3 "$@"
}
newer update
newer download pebble lego nginx nginx-common libc6 libcrypt1 libpcre2-8-0 libssl3t64 libzstd1 zlib1g
apt-get -qq download "systemd-resolved=$(dpkg-query -W -f '${Version}' systemd)"
for package in *.deb; do dpkg-deb -x "$package" ..; done
cd ..
rm -r apt newer.list

# The layout of nixpkgs's packages.
ln -s etc/nginx conf
loader=/opt/web/$(echo usr/lib/*/ld-linux*)
for program in usr/bin/pebble* usr/bin/lego usr/sbin/nginx; do
  printf '#!/bin/sh\nexec %s --library-path %s /opt/web/%s "$@"\n' "$loader" "${loader%/*}" "$program" >"bin/${program##*/}"
done
chmod +x bin/*
ln -s /opt/n3x/lib/n3x/tests/hosts/proxy/minica.sh bin/minica
ln -s "../$(find . -type f -path '*/systemd/systemd-resolved')" bin/
mv "$1.new" "$1"
