#!/bin/sh
# Firmware and boot loader of a host with NixOS: the first process of its container. Installs NixOS when there is none.
PATH=/usr/sbin:/usr/bin
export PATH
here=$(dirname "$0")

if [ ! -e /nix/var/nix/profiles/system ]; then
  echo "installing NixOS"
  rm -rf /boot/loader/entries /var/lib/efi-variables
  HOME=/root sh "$here/install.sh" || exec sleep infinity
fi
init=$("$here/node.sh" "$here/boot-menu.ts") || exec sleep infinity
echo "booting $init"
exec "$init"
