# Work on the ext4 in the volume of a share. It needs the right to mount, which the unit of n3xd lacks.
#   $1  what to do   $2  the volume's image, or for `unmount` and `freeze` its mount point   $3  a folder, or seconds
#   $4  for a copy: an empty directory to mount the volume on. Copies run in a mount namespace of their own
set -eu
options=nodev,nosuid,discard,errors=remount-ro

# A copy outlives a killed n3xd, so each use of an image waits for the one before.
lock() {
  exec 9<"${1%/*}"
  flock 9
}

# Replays the journal outside of the kernel. The code 1 means that e2fsck has repaired something.
check() {
  e2fsck -p "$@" >&2 || [ $? = 1 ]
}

# A loop device goes away a moment after its last user, who may be in another mount namespace.
wait_until_unused() {
  tries=0
  while [ ! -b "$1" ] && [ -n "$(losetup --associated "$1")" ]; do
    tries=$((tries + 1))
    [ $tries -lt 100 ] || { echo "its image is still in use: see losetup --associated $1" >&2; exit 1; }
    sleep 0.1
  done
}

mount_image() {
  if [ -b "$1" ]; then mount -t ext4 -o "$options" "$1" "$2"; else mount -t ext4 -o "$options,loop" "$1" "$2"; fi
  # The guest never had this folder, and some programs refuse a directory with it.
  rmdir "$2/lost+found" 2>/dev/null || true
}

# Copies the folder on descriptor 3 into the current one. With -a alone, cp would drop extended attributes in silence.
copy_here() {
  cp -a --preserve=xattr /proc/self/fd/3/. .
  sync -f .
}

case $1 in
  mount | check-and-mount)
    lock "$2"
    wait_until_unused "$2"
    if [ "$1" = mount ]; then check "$2"; else check -f "$2" && resize2fs "$2" >&2 || exit 1; fi
    mount_image "$2" "$3"
    ;;
  unmount)
    # A snapshot may have frozen it. Its virtiofsd ends a moment after the guest.
    fsfreeze --unfreeze "$2" 2>/dev/null || true
    sync -f "$2" || true
    tries=0
    until [ $tries = 100 ] || umount "$2" 2>/dev/null; do
      tries=$((tries + 1))
      sleep 0.1
    done
    [ $tries -lt 100 ] || umount "$2"
    ;;
  grow)
    device=$(findmnt --noheadings --first-only --output SOURCE --mountpoint "$3")
    [ -b "$2" ] || losetup --set-capacity "$device"
    resize2fs "$device" >&2
    ;;
  freeze)
    # Until its input ends, as when n3xd dies. It fails if the time was over, or somebody else has thawed it.
    trap '' PIPE TERM
    fsfreeze --freeze "$2"
    code=0
    echo frozen && timeout --signal=KILL "$3" cat >/dev/null || code=1
    fsfreeze --unfreeze "$2"
    exit $code
    ;;
  copy-in)
    lock "$2"
    cd -P "$3"
    [ "$PWD" = "$3" ] || { echo "$3 is a link" >&2; exit 1; }
    exec 3<.
    mount_image "$2" "$4"
    (cd "$4" && copy_here)
    umount "$4"
    # A loop device on a full disk fails writes late. So the result is read once more.
    wait_until_unused "$2"
    check -f "$2"
    ;;
  copy-out)
    cd "$3"
    lock "$2"
    wait_until_unused "$2"
    check -f "$2"
    mount_image "$2" "$4"
    copy_here 3<"$4"
    umount "$4"
    ;;
esac
