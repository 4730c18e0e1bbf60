#!/bin/busybox sh
# Counts this boot on the image and on the share, prints both counts, and waits at a login prompt as NixOS does.
/bin/busybox --install -s /bin
export PATH=/bin
mkdir -p /proc /dev /var /persist
mount -t proc proc /proc
mount -t devtmpfs dev /dev
for module in /lib/*.ko; do insmod "$module"; done

# count TYPE SOURCE DIRECTORY: prints the new count, or 0 if the guest cannot store it.
count() {
  mount -t "$@" && boots=$(($(cat "$3/boots" 2>/dev/null || echo 0) + 1)) &&
    echo $boots | dd of="$3/boots" conv=notrunc,fsync 2>/dev/null && sync && cat "$3/boots" || echo 0
}
image=$(count ext4 /dev/vda /var)
share=$(count virtiofs persist /persist)

# The power button. Its device is opened first, so that no press after the counts is lost.
exec 3</dev/input/event0
echo "size of /var: $(df -m /var | awk 'END { print $2 }')"
echo "boots: image=$image share=$share $(grep -o 'version=[0-9]*' /proc/cmdline)."
printf '\r\nwiki login: '
dd bs=24 count=1 <&3 >/dev/null 2>&1
umount /var /persist
poweroff -f
