# Work on the ext4 in the volume of a share. It needs the right to mount, which the unit of n3xd lacks.
#   $1  what to do   $2  the volume's image, or for `unmount` and `freeze` its mount point   $3  a folder, or seconds
#   $4  for a copy: an empty directory to mount the volume on. Copies run in a mount namespace of their own
# Its last line is `done`, because systemd-run also succeeds if a shutdown has ended its unit halfway.
set -eu
# A loop device on a full disk fails writes late. Without data_err, files would get their new length but not their content.
options=nodev,nosuid,discard,errors=remount-ro,data_err=abort

# A copy outlives a killed n3xd, so each use of an image waits for the one before.
lock() {
  exec 9<"${1%/*}"
  flock 9
}

# Replays the journal outside of the kernel. The code 1 means that e2fsck has repaired something.
check() {
  e2fsck -p "$@" >&2 || [ $? = 1 ]
}

# Only repairs if it must: that creates lost+found, which fails without a free inode.
check_all() {
  check "$1"
  e2fsck -fn "$1" >/dev/null 2>&1 || check -f "$1"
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

# Only the kernel's resize has a journal, and so survives a power cut. It needs CAP_SYS_RESOURCE, which containers may lack.
can_grow_mounted() {
  [ $((0x$(sed -n 's/^CapEff:\s*//p' /proc/self/status) >> 24 & 1)) = 1 ]
}

grow_mounted() {
  device=$(findmnt --noheadings --first-only --output SOURCE --mountpoint "$2")
  [ -b "$1" ] || losetup --set-capacity "$device"
  resize2fs "$device" >&2
}

refuse_busy() {
  users=$(find /proc/[0-9]*/cwd /proc/[0-9]*/fd -maxdepth 1 \( -lname "$1" -o -lname "$1/*" \) 2>/dev/null |
    cut -d/ -f3 | sort -un | head -n 5 | paste -sd ' ')
  [ -z "$users" ] || echo "end the processes of the host that use it: $users" >&2
  exit 1
}

case $1 in
  mount)
    lock "$2"
    wait_until_unused "$2"
    check "$2"
    mount_image "$2" "$3"
    ;;
  check-and-mount)
    lock "$2"
    wait_until_unused "$2"
    check_all "$2"
    mount_image "$2" "$3"
    ;;
  grow-and-mount)
    lock "$2"
    wait_until_unused "$2"
    check_all "$2"
    can_grow_mounted || resize2fs -f "$2" >&2
    mount_image "$2" "$3"
    ! can_grow_mounted || grow_mounted "$2" "$3"
    ;;
  unmount)
    # A snapshot may have frozen it. Its virtiofsd ends a moment after the guest.
    fsfreeze --unfreeze "$2" 2>/dev/null || true
    # A file system that has failed must go too.
    sync -f "$2" 2>/dev/null || true
    tries=0
    until [ $tries = 100 ] || umount "$2" 2>/dev/null; do
      tries=$((tries + 1))
      sleep 0.1
    done
    [ $tries -lt 100 ] || umount "$2" || refuse_busy "$2"
    ;;
  grow)
    grow_mounted "$2" "$3"
    ;;
  freeze)
    # Until its input ends, as when n3xd dies. It fails if the time was over, or somebody else has thawed it.
    trap '' PIPE TERM
    fsfreeze --freeze "$2"
    code=0
    echo frozen && timeout --signal=KILL "$3" cat >/dev/null || code=1
    fsfreeze --unfreeze "$2"
    [ $code = 0 ]
    ;;
  copy-in)
    lock "$2"
    cd -P "$3"
    [ "$PWD" = "$3" ] || { echo "$3 is a link" >&2; exit 1; }
    exec 3<.
    mount_image "$2" "$4"
    # With this option, cp prints each attribute that it loses but still succeeds. It is silent only about attributes
    # that ext4 does not know, such as btrfs.compression.
    said=$(cp -RP --preserve=all /proc/self/fd/3/. "$4" 2>&1) && [ -z "$said" ] || { echo "$said" >&2; exit 1; }
    sync -f "$4"
    umount "$4"
    # The result is read once more, for the writes that fail late.
    wait_until_unused "$2"
    check_all "$2"
    ;;
  copy-out)
    cd "$3"
    lock "$2"
    wait_until_unused "$2"
    check_all "$2"
    mount_image "$2" "$4"
    # With -a alone, cp would drop extended attributes in silence.
    cp -a --preserve=xattr "$4/." .
    sync -f .
    umount "$4"
    ;;
esac
echo done
