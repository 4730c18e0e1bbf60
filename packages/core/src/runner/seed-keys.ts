/**
 * Builds the script that keeps the ssh keys of a guest in step with its spec. The seed (the guest's cloud-init data)
 * runs it at every boot, and the guest agent runs it after a change. It records on the guest's disk which keys n3x
 * added, so it can tell them from the user's keys, even in a copy of the disk.
 */
import { shellWord } from '../base/shell.ts';
import { type KeySettings, setsKeysAtBoot, type WantedKeys, wantedKeys } from '../model/vm/guest-keys.ts';

/** Exit code of the script while cloud-init may still write the keys of its seed. */
export const KEYS_TOO_EARLY = 75;

const DIRECTORY = '/var/lib/n3x';

/**
 * An awk program that filters one authorized_keys (sshd(8)). Root gets every wanted key. Another account gets the new
 * ones if it had a key from n3x, as the image's default user does. New keys inherit options, as from `disable_root`:
 * the shortest among the keys that they replace, or else among the remaining keys. A key with a forced command in
 * another account is the user's, for example for git.
 *
 * Its variables:
 * - `wanted`: the keys of the spec. `given`: those that n3x has set before. `removed`: those that updates have removed.
 * - `blob`: the base64 part of a key. `own`: the options on its line. `goes`: the key must be removed.
 * - `holds`: the file has a key from n3x. `replaces`: `options` come from a key that is removed.
 */
const FILTER = String.raw`
function blobs(text, into,  lines, words, at) {
  for (at = split(text, lines, "\n"); at > 0; at--) if (split(lines[at], words, " ") > 1) into[words[2]] = 1
}
BEGIN { blobs(ENVIRON["wanted"], wanted); blobs(ENVIRON["given"], given); blobs(ENVIRON["removed"], removed) }
/^[ \t]*#/ || (ENVIRON["account"] != "root" && /command="/) { print; next }
{
  for (at = 2; at <= NF; at++) {
    blob = $at
    sub(/\r$/, "", blob)
    if (!(blob in wanted || blob in given || blob in removed)) continue
    own = substr($0, 1, index($0, blob) - 1)
    sub(/[^ \t]+[ \t]+$/, "", own)
    goes = !(blob in wanted)
    if (!holds++ || goes > replaces || (goes == replaces && length(own) < length(options))) { options = own; replaces = goes }
    if (goes) next
    has[blob] = 1
  }
  print
}
END {
  count = split(ENVIRON["wanted"], keys, "\n")
  for (at = 1; at <= count; at++) {
    split(keys[at], key, " ")
    if (!(key[2] in has) && (ENVIRON["account"] == "root" || (holds && !(key[2] in given)))) print options keys[at]
  }
}`;

/**
 * Replaces an authorized_keys file atomically. It runs as the file's account, so that the account's symbolic links
 * cannot lead root to other files.
 */
const REWRITE = `set -e
umask 077
mkdir -p "$(dirname "$file")"
[ -e "$file" ] || : >"$file"
file=$(readlink -f "$file")
awk "$filter" "$file" >"$file.n3x"
sync "$file.n3x"
mv -f "$file.n3x" "$file"
sync "$(dirname "$file")"`;

/** The start of every script. It defines `fail`, and `record`, which writes a file atomically. */
const PRELUDE = String.raw`export PATH="$PATH:/usr/sbin:/usr/bin:/sbin:/bin"
fail() { echo "n3x: $1" >&2; exit 1; }
record() { mkdir -p ${DIRECTORY} && printf '%s\n' "$2" >"$1.new" && sync "$1.new" && mv -f "$1.new" "$1"; }
failed=`;

/** Shell code that filters the authorized_keys of every account, and then records the keys that n3x has set. */
const SET_KEYS = `given=$(cat ${DIRECTORY}/ssh-keys 2>/dev/null)
export wanted removed given filter account file
[ -n "$wanted$removed$given" ] || exit 0
while IFS=: read -r account _ _ _ _ home _; do
  file=$home/.ssh/authorized_keys
  if [ -f "$file" ]; then
    # No account may hold up the boot with a file of more than 16 MiB.
    [ -z "$(find -L "$file" -size +32768)" ] || { failed=$file; continue; }
    [ "$(awk "$filter" "$file")" != "$(cat "$file")" ] || continue
  elif [ "$account" != root ] || [ -z "$wanted" ]; then
    continue
  fi
  if [ "$account" = root ]; then sh -c "$rewrite"
  elif command -v runuser >/dev/null; then runuser -u "$account" -- sh -c "$rewrite"
  else su -s /bin/sh -c "$rewrite" "$account"
  fi </dev/null || failed=$file
  ! command -v restorecon >/dev/null || restorecon "$home/.ssh" "$file"
done </etc/passwd
[ -z "$failed" ] || fail "cannot write $failed"
[ "$given" = "$wanted" ] || record ${DIRECTORY}/ssh-keys "$wanted" || fail 'cannot write to ${DIRECTORY}'`;

/**
 * Notes whether cloud-init's init stage is still running. This must run before the files change, because cloud-init may
 * write a removed key and finish meanwhile.
 */
const CHECK_CLOUD_INIT_STAGE = `early=$(sed -n '/"init":/,/"finished":/p' /run/cloud-init/status.json 2>/dev/null | grep '"finished": null')`;

/**
 * Fails the script unless sshd reads keys only from these files, and cloud-init is past the stage that writes them. The
 * guest agent confirms the keys only if this passes.
 */
const CONFIRM = String.raw`! grep -ihs '^[[:space:]]*AuthorizedKeysFile' /etc/ssh/sshd_config /etc/ssh/sshd_config.d/*.conf |
  grep -qviE 'File[[:space:]=]+(%h/)?\.ssh/authorized_keys([[:space:]]+(%h/)?\.ssh/authorized_keys2)?[[:space:]]*$' ||
  fail 'sshd has another AuthorizedKeysFile'
while [ -n "$removed" ] && IFS=: read -r _ _ _ _ _ home _; do
  file=$home/.ssh/authorized_keys2
  [ ! -f "$file" ] || ! grep -v '^#' "$file" | grep -qF "$(printf '%s\n' "$removed" | cut -d ' ' -f 2)" || fail "$file has a removed key"
done </etc/passwd
[ -z "$early" ] || exit ${KEYS_TOO_EARLY}`;

/**
 * Quotes text for the shell. Replaces all but ASCII, so that the comment of a key cannot make cloud-init refuse the
 * seed.
 */
function quoted(text: string): string {
  return shellWord(text.replace(/[^\n -~]/g, '?'));
}

/** Returns a subshell that sets the variables for these keys, and then runs `steps`. */
function script({ keys, removed }: WantedKeys, steps: readonly string[]): string {
  const values = { wanted: keys.join('\n'), removed: removed.join('\n'), filter: FILTER, rewrite: REWRITE };
  const assignments = Object.entries(values).map(([name, value]) => `${name}=${quoted(value)}`);
  return ['(', PRELUDE, ...assignments, ...steps, ') </dev/null'].join('\n');
}

/**
 * Returns the seed's boot hook that sets the keys, if the VM has one. The hook does nothing if the guest agent has set
 * newer keys, because a guest that reboots inside QEMU still has its old seed.
 */
export function keysHook(vm: KeySettings & { readonly uid?: string }): string[] {
  if (!setsKeysAtBoot(vm.spec)) return [];
  const wanted = wantedKeys(vm);
  const unlessOutdated = `set -- $(cat ${DIRECTORY}/ssh-keys-generation 2>/dev/null) none 0
[ "$1" != ${quoted(vm.uid ?? '')} ] || [ "$2" -le ${wanted.generation} ] || exit 0`;
  return [`#!/bin/sh\n${script(wanted, [unlessOutdated, SET_KEYS])}\n`];
}

/**
 * Returns the input for a shell that the guest agent starts. Exit code 0 confirms the keys. Otherwise the last line of
 * its errors says why.
 */
export function keysScript(uid: string, wanted: WantedKeys): string {
  // The generation is recorded first, so that the old seed does not undo a change that has reached only some accounts.
  const recordGeneration = `record ${DIRECTORY}/ssh-keys-generation ${quoted(`${uid} ${wanted.generation}`)} || failed=${DIRECTORY}`;
  return `${script(wanted, [recordGeneration, CHECK_CLOUD_INIT_STAGE, SET_KEYS, CONFIRM])}\n`;
}
