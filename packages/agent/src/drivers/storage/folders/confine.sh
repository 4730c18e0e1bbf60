# Work on folders that needs the right to mount, which the unit of n3xd lacks. It runs in a mount namespace of its own.
#   $1  what to do. Each kind of work prints a line when it is ready or done.
set -eu

# Shows the directory $3 as $1, with the option $2. The kernel follows no link there, and shows no mount below it.
show() {
  cd -P "$3"
  [ "$PWD" = "$3" ] || { echo "$3 leads through a link" >&2; exit 1; }
  mkdir "/sys/$1"
  mount --no-mtab --no-canonicalize --bind . "/sys/$1"
  mount --no-mtab --options-mode ignore -o "remount,bind,nosymfollow,nodev,nosuid,noexec,$2" "/sys/$1"
}

work=$1
shift
case $work in
  show)
    # Groups of four: a name, ro or rw, a snapshot of ZFS or -, and a path. They stay until the input ends.
    # Every Linux has /sys, and no folder lies below it.
    mount --no-mtab -t tmpfs -o mode=700 n3x /sys
    while [ $# -gt 0 ]; do
      if [ "$3" = - ]; then
        show "$1" "$2" "$4"
      else
        mkdir "/sys/.$1"
        mount --no-mtab --internal-only -t zfs -o ro "$3" "/sys/.$1"
        show "$1" "$2" "/sys/.$1${4%/}"
      fi
      shift 4
    done
    cd /sys
    echo $$
    read -r _ || true
    ;;
  at-signal)
    # Runs a command when a line arrives, so that a paused guest does not wait for the start of this script.
    echo ready
    read -r _
    "$@" >/dev/null
    echo done
    ;;
  run)
    "$@"
    echo done
    ;;
  unmount)
    # In the namespace of the host. The virtiofsd of a share ends a moment after its guest.
    tries=0
    until [ $tries = 100 ] || nsenter --target "$2" --mount umount "$1" 2>/dev/null; do
      tries=$((tries + 1))
      sleep 0.1
    done
    [ $tries -lt 100 ] || nsenter --target "$2" --mount umount "$1"
    echo done
    ;;
  unpack)
    # Copies the files in the ext4 image $1 to $3, by way of the empty directory $2. It may outlive a killed n3xd.
    exec 9<"${1%/*}"
    flock 9
    rm -rf --one-file-system "$3"
    # The kernel gets only a file system that e2fsck has checked. Its code 1 means that it has repaired something.
    e2fsck -pf "$1" >/dev/null || [ $? = 1 ] || { echo "its file system is damaged: run e2fsck $1" >&2; exit 1; }
    mount --no-mtab -t ext4 -o "ro,nodev,nosuid$([ -b "$1" ] || echo ,loop)" "$1" "$2"
    cp -a --preserve=xattr -T "$2" "$3"
    # e2fsck has made this, and some programs refuse a directory with it.
    rmdir "$3/lost+found" 2>/dev/null && touch -r "$2" "$3"
    echo done
    ;;
esac
