/**
 * The shell scripts that `vm copy` runs in the guest. They need only sh, tar and the usual file tools, so busybox is
 * enough.
 */

/** Exit code of both scripts for a path that does not exist. */
export const NO_SUCH_PATH = 44;

/** Exit code of {@link SEND} for a complete archive in which a file has changed meanwhile, such as a log. */
export const FILES_CHANGED = 45;

/**
 * Shell functions that merge the unpacked files into the target:
 * - `check` fails if a source conflicts with its target, as a file does with a directory. cp would stop half-way.
 * - `compare` walks both trees, and runs its third argument on each link that is in the way. cp would write through
 *   such links.
 * - `place` moves or copies one source.
 * - `each` runs `check` or `place` for every source, with `$from` and `$to` set.
 *
 * They use variables of {@link RECEIVE}: `$stage` has the unpacked files, `$into` is the directory that receives them,
 * and `$count` is the number of sources.
 */
const MERGING = `
compare() {
  for one in "$1"/* "$1"/.[!.]* "$1"/..?*; do
    old=$2/\${one##*/}
    { [ -e "$one" ] || [ -L "$one" ]; } && { [ -e "$old" ] || [ -L "$old" ]; } || continue
    if [ -d "$one" ] && [ ! -L "$one" ]; then
      [ -d "$old" ] && [ ! -L "$old" ] || fail 1 "$old is not a directory"
      compare "$one" "$old" "$3"
    elif [ -L "$old" ]; then "$3" "$old" || exit 1
    elif [ -d "$old" ]; then fail 1 "$old is a directory"
    fi
  done
}
check() {
  [ -e "$to" ] || return 0
  if [ -d "$from" ]; then
    [ -d "$to" ] || fail 1 "$to is not a directory"
    compare "$from" "$to" :
  else
    [ ! -d "$to" ] || fail 1 "$to is a directory"
  fi
}
place() {
  if [ ! -e "$to" ]; then
    { [ $count = 1 ] && mv "$from" "$to" 2>/dev/null; } || cp -RPp "$from" "$to"
  elif [ -d "$from" ]; then
    compare "$from" "$to" rm
    cp -RPf "$from/." "$to"
  else
    cp -f "$from" "$to"
  fi
}
each() {
  action=$1
  shift
  while [ $# -gt 0 ]; do
    from=$stage/$1 to=$target
    [ "$into" != "$target" ] || to=$target/$2
    shift 2
    "$action" || exit 1
  done
}`;

const COMMON = `
fail() { printf '%s\\n' "$2" >&2; exit "$1"; }
command -v tar >/dev/null || fail 1 'the guest has no tar: add pkgs.gnutar to its environment.systemPackages'
export TAR_OPTIONS=--no-unquote`;

/**
 * Receives a tar archive on standard input. It unpacks next to the target, and changes the target only when everything
 * has arrived. Arguments: the target, the path of the archive's last entry, which proves that it is complete, and for
 * each source its path in the archive and its name in the target.
 */
export const RECEIVE = `${COMMON}${MERGING}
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
each check "$@"
each place "$@"`;

/** Packs a file or directory. It follows a link only if that is the source itself. Arguments: its directory and name. */
export const SEND = `${COMMON}
[ -e "$1/$2" ] || fail ${NO_SUCH_PATH} 'no such file or directory in the guest'
cd "$1" || exit 1
if [ -d "./$2" ]; then tar -cf - "./$2/."; else tar -chf - "./$2"; fi
code=$?
case $code:$(tar --version 2>/dev/null) in 1:*'GNU tar'*) exit ${FILES_CHANGED} ;; esac
exit $code`;
