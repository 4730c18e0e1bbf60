# Copies the store of a boot image to the disk, in the initrd: unpack-store.sh IMAGE NIX
#
# An overlay would lose the paths of one image with the next, although guests on the disk need them. NIX/from-image names
# the paths that the last boot has copied or kept. Any other path may be the rest of a broken download, so it is replaced.
set -eu
image=$1 nix=$2
rm -rf "$nix/unpacked" "$nix/replaced" "$nix/from-image.new"
mkdir -p "$nix/store" "$nix/unpacked" "$nix/replaced" "$nix/from-image.new"
cd "$image"
for name in *; do
  [ "$name" = nix-path-registration ] || : >"$nix/from-image.new/$name"
  { [ -e "$nix/from-image/$name" ] && [ -e "$nix/store/$name" ]; } || cp -a "$name" "$nix/unpacked/"
done
sync
for name in *; do
  [ -e "$nix/unpacked/$name" ] || [ -L "$nix/unpacked/$name" ] || continue
  [ ! -e "$nix/store/$name" ] || mv "$nix/store/$name" "$nix/replaced/"
  mv -T "$nix/unpacked/$name" "$nix/store/$name"
done
sync
rm -rf "$nix/from-image" "$nix/replaced"
mv "$nix/from-image.new" "$nix/from-image"
sync
