#!/bin/sh
# Writes Debian's kernel for virtual machines, and an initrd with ip, tc and nft: `shaping-initrd.sh DIRECTORY`.
# The machine runs each line of its console as a script in base64, and answers with the exit code and the output.
set -eu
kernel=$(find /boot -name 'vmlinuz-*cloud*' | sort -V | tail -n 1)
cp "$kernel" "$1/kernel"
mkdir "$1/root"
cd "$1/root"
mkdir -p bin tools dev proc sys modules var/run run
cp "$(command -v busybox)" bin/busybox
cp "$(command -v ip)" "$(command -v tc)" "$(command -v nft)" tools
ldd tools/* | grep -o '[[:space:]]/[^ ]*' | tr -d ' \t' | sort -u | xargs cp -L --parents -t .
number=10
for module in $(modprobe -S "${kernel#/boot/vmlinuz-}" --show-depends -a crc32c_generic veth bridge ifb sch_netem sch_tbf \
  sch_ingress cls_u32 act_mirred nft_fwd_netdev | awk '$1 == "insmod" && !seen[$2]++ { print $2 }'); do
  cp "$module" "modules/$number"
  number=$((number + 1))
done
cat >init <<'END'
#!/bin/busybox sh
/bin/busybox --install -s /bin
export PATH=/bin
mount -t proc proc /proc
mount -t sysfs sys /sys
mount -t devtmpfs dev /dev
for module in /modules/*; do insmod "$module"; done
stty -echo
echo "answer 0 "
while read -r line; do
  echo "$line" | base64 -d >/script
  sh -e /script >/output 2>&1 </dev/null
  echo "answer $? $(base64 -w 0 /output)"
done
END
chmod +x init
find . | busybox cpio -o -H newc >../initrd
