/** What a change of a spec does inside the guest. Flags, files, OpenTofu and the page all get these notes. */
import { haveSameKeys, keysOf, keysWithout, setsKeysAtBoot } from '../../model/guest-keys.ts';
import { keysText } from '../../model/ssh-key.ts';
import { bootOf, type VmSpec } from '../../model/vm.ts';
import { inForce } from '../in-force.ts';
import type { ClusterState } from '../state/state.ts';
import { specChanges } from './spec-changes.ts';

function keysNote(state: ClusterState, name: string, before: VmSpec, after: VmSpec): string {
  const removed = keysWithout(keysOf(before), keysOf(after));
  const stay = removed.length === 0 ? 'keeps its keys' : `keeps its login for ${keysText(removed)}`;
  const inside = `a guest that has booted ${stay}: change its authorized_keys from within`;
  if (!setsKeysAtBoot(after)) return `only Linux with cloud-init gets new keys at a start, so ${inside}`;
  if (!inForce(state, 7)) return `not all hosts are upgraded, so ${inside}`;
  return `a guest whose qemu-guest-agent may run commands gets the keys immediately. Any other guest ${stay} until cloud-init runs at its next start: \`n3xctl vm show ${name}\` says what the guest has confirmed`;
}

/** The changes that a guest with its own system gets late, in part, or never. */
export function changeNotes(state: ClusterState, name: string, before: VmSpec, after: VmSpec): string[] {
  const old = bootOf(before.source);
  const next = bootOf(after.source);
  if (old === undefined || next === undefined) return [];
  const notes = haveSameKeys(before, after) ? [] : [keysNote(state, name, before, after)];
  for (const { change } of specChanges(before, after)) if (typeof change === 'object') notes.push(change.note);
  if (old.firmware !== 'secure' && next.firmware === 'secure')
    notes.push(
      `Secure Boot needs UEFI variables with its keys: stop the VM, and run \`n3xctl vm recreate-volumes ${name} --volume n3x-efi\``,
    );
  if (old.firmware === 'secure' && next.firmware === 'uefi')
    notes.push(
      "the keys of Secure Boot stay in the UEFI variables: if it is still on, turn it off in the firmware's menu",
    );
  return notes;
}

/** A note if an earlier spec, from a rollback or a backup, has keys that were removed since. */
export function returningKeyNotes(name: string, present: VmSpec | undefined, earlier: VmSpec): string[] {
  const back = present === undefined ? [] : keysWithout(keysOf(earlier), keysOf(present));
  if (back.length === 0) return [];
  return [`the ssh login for ${keysText(back)} comes back: to end it, run \`n3xctl vm update ${name} --ssh-key FILE\``];
}
