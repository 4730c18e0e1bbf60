/** The guest's side of `vm copy`. It needs only sh, tar and the usual file tools, so busybox is enough. */

/** Exit code of both scripts for a path that does not exist. */
export const NO_SUCH_PATH = 44;

const COMMON = `
fail() { printf '%s\\n' "$2" >&2; exit "$1"; }
command -v tar >/dev/null || fail 1 'the guest has no tar: add pkgs.gnutar to its environment.systemPackages'
export TAR_OPTIONS=--no-unquote`;

/**
 * Unpacks next to the target, and changes the target only when everything has arrived. Arguments: the target, the last
 * member of the archive, and for each source its member and its name.
 */
export const RECEIVE = `${COMMON}
target=$1 last=$2
shift 2
count=$(($# / 2))
if [ -d "$target" ] || [ $count -gt 1 ]; then into=$target; else into=\${target%/*}/; fi
[ -d "$into" ] || fail ${NO_SUCH_PATH} "the guest has no directory $into"
[ -w "$into" ] || fail 1 "this user cannot write to $into"
stage=$(mktemp -d "$into/.n3x-copy.XXXXXX") || exit 1
trap 'rm -rf "$stage" 2>/dev/null || { chmod -R u+rwx "$stage"; rm -rf "$stage"; }' EXIT
trap 'exit 1' HUP INT TERM PIPE
(cd "$stage" && tar -xof - && cat >/dev/null) || exit 1
[ -e "$stage/$last" ] || fail 1 'the copy broke off'
while [ $# -gt 0 ]; do
  from=$stage/$1 to=$target
  [ "$into" != "$target" ] || to=$target/$2
  shift 2
  if [ ! -e "$to" ]; then
    { [ $count = 1 ] && mv "$from" "$to" 2>/dev/null; } || cp -RPp "$from" "$to"
  elif [ -d "$from" ]; then
    [ -d "$to" ] || fail 1 "$to is not a directory"
    cp -RPf "$from/." "$to"
  else
    [ ! -d "$to" ] || fail 1 "$to is a directory"
    cp -f "$from" "$to"
  fi || exit 1
done`;

/** Packs a file or directory. It follows a link only if that is the source itself. Arguments: its directory and name. */
export const SEND = `${COMMON}
[ -e "$1/$2" ] || fail ${NO_SUCH_PATH} 'no such file or directory in the guest'
cd "$1" || exit 1
if [ -d "./$2" ]; then exec tar -cf - "./$2/."; else exec tar -chf - "./$2"; fi`;
