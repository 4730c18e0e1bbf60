#!/bin/busybox sh
# Tries one write to its share. Then it prints that share and its credentials, whenever they change, above a login prompt.
/bin/busybox --install -s /bin
export PATH=/bin
mkdir -p /proc /sys /dev /share
mount -t proc proc /proc
mount -t sysfs sys /sys
mount -t devtmpfs dev /dev
for module in /lib/*.ko; do insmod "$module"; done
mount -t virtiofs secrets /share
write=none
if grep -q wiki.writes /proc/cmdline; then
  write=refused
  printf x 2>/dev/null >>/share/boots && write=done
fi
credentials=$(cat /sys/firmware/qemu_fw_cfg/by_name/opt/io.systemd.credentials/*/raw 2>/dev/null)

exec 3</dev/input/event0
while :; do
  files=$(cd /share && for file in $(find . -type f | sort); do printf '%s ' "${file#./}=$(cat $file):$(stat -c %u:%g:%a $file)"; done)
  [ "$files" = "${last-none}" ] || printf '\r\n%s\r\nwiki login: ' "guest has: ${files}credentials=$credentials write=$write;"
  last=$files
  sleep 2
done &
dd bs=24 count=1 <&3 >/dev/null 2>&1
poweroff -f
