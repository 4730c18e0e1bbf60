#!/bin/sh
# Copies kernel modules with those that they need, numbered in the order for insmod: `modules.sh FROM TO NAME...`.
# It skips names without a file, because the kernel may contain them.
set -eu
from=$1 to=$2
shift 2
mkdir -p "$to"
number=10
for file in $(for name; do grep "/$name\.ko[.a-z]*:" "$from/modules.dep" || true; done | tr -d : |
  awk '{ for (at = NF; at > 0; at--) if (!seen[$at]++) print $at }'); do
  case $file in *.xz) unpack='xz -dc' ;; *.zst) unpack='zstd -dc' ;; *.gz) unpack='gzip -dc' ;; *) unpack=cat ;; esac
  $unpack <"$from/$file" >"$to/$number-$(basename "${file%%.ko*}").ko"
  number=$((number + 1))
done
