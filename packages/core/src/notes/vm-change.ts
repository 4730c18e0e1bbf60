/** Builds the notes that tell a user how a change of a VM or a set affects its guests. */

import { assert } from '../base/assert.ts';
import { hasAgentPort } from '../guest/flake-writer.ts';
import { same } from '../machine/state/difference.ts';
import type { ClusterState } from '../machine/state/state.ts';
import { haveOtherVolumes, keptAccessText } from '../machine/vm/rollback.ts';
import { buildCauses, causesText, changedSettings, rebootCauses, specChanges } from '../machine/vm/spec-changes.ts';
import { switchObstacle } from '../model/follow/switching.ts';
import type { Note } from '../model/note.ts';
import { isMember, memberName, memberSpec, templateRevision, type VmSet } from '../model/set/vm-set.ts';
import { keysText } from '../model/user/ssh-key.ts';
import { isMachineVolume } from '../model/vm/boot-limits.ts';
import { haveSameKeys, keysOf, keysWithout, setsKeysAtBoot } from '../model/vm/guest-keys.ts';
import { NEWEST_HARDWARE } from '../model/vm/hardware-revision.ts';
import { hasFailedToBoot } from '../model/vm/run-state.ts';
import { bootOf, type Vm, type VmSpec, vmFailover, vmVolumes } from '../model/vm/vm.ts';
import type { VmVolume } from '../model/volume/volume.ts';
import { localStorageNotes } from './data-places.ts';
import { followedRollbackNotes } from './followed.ts';
import { pendingNotes } from './pending.ts';
import { endedProtections } from './protections.ts';
import { replacedVmLists } from './replaced-lists.ts';
import { startOrderNotes } from './start-order.ts';

/** The spec of a VM, or the current template of a set. */
export function specOf(object: Vm | VmSet): VmSpec {
  if (object.kind === 'vm') return object.spec;
  const revision = templateRevision(object, object.current);
  assert(revision !== undefined, 'a set has its current template');
  return revision.template;
}

/** Explains whether and when an image-based guest gets changed ssh keys. */
function keysNote(vm: string, before: VmSpec, after: VmSpec): Note {
  const removed = keysWithout(keysOf(before), keysOf(after));
  const keepsText = removed.length === 0 ? 'keeps its keys' : `keeps its login for ${keysText(removed)}`;
  const manualAdvice = `a guest that has booted ${keepsText}: change its authorized_keys from within`;
  if (!setsKeysAtBoot(after))
    return { code: 'KeysStay', message: `only Linux with cloud-init gets new keys at a start, so ${manualAdvice}` };
  const message = `a guest whose qemu-guest-agent may run commands gets the keys immediately. Any other guest ${keepsText} until cloud-init runs at its next start: \`n3xctl vm show ${vm}\` says what the guest has confirmed`;
  return { code: 'KeysDelayed', message };
}

/**
 * For a VM whose ssh keys n3x no longer sets: warns that keys removed by earlier updates may still work in the guest.
 */
function unremovedKeyNotes(vm: Vm | undefined, before: VmSpec): Note[] {
  const removed = keysWithout(vm?.keyChange?.removed ?? [], keysOf(before));
  if (removed.length === 0) return [];
  const message = `n3x no longer removes ssh keys from this guest, so the login for ${keysText(removed)} may still work: check its authorized_keys`;
  return [{ code: 'KeysStay', message }];
}

/**
 * Returns the virtual hardware of an image-based VM whose change may stop its system from booting. Undefined for other
 * VMs.
 */
function hardwareOf({ source }: VmSpec): unknown {
  if (source.kind !== 'inline' || source.boot === undefined) return undefined;
  const { firmware, machine, nic, diskBus, order, tpm } = source.boot;
  const buses = source.volumes.filter((one) => !isMachineVolume(one)).map(({ bus = diskBus }) => bus);
  return [firmware, machine, nic, order, tpm, buses];
}

/** Yields notes on the changes that an image-based guest gets late, in part, or never. */
function* imageGuestNotes(
  state: ClusterState,
  { kind, name }: Vm | VmSet,
  before: VmSpec,
  after: VmSpec,
): Generator<Note> {
  const old = bootOf(before.source);
  const next = bootOf(after.source);
  if (old === undefined || next === undefined) return;
  const vm = kind === 'vm' ? name : memberName(name, 0);
  if (!haveSameKeys(before, after)) yield keysNote(vm, before, after);
  if (setsKeysAtBoot(before) && !setsKeysAtBoot(after)) yield* unremovedKeyNotes(state.vm(vm), before);
  // A change that is an object is itself a note.
  for (const { change } of specChanges(before, after)) if (typeof change === 'object') yield change;
  if (old.firmware !== 'secure' && next.firmware === 'secure') {
    const message = `Secure Boot needs UEFI variables with its keys: stop the VM, and run \`n3xctl vm recreate-volumes ${vm} --volume n3x-efi\``;
    yield { code: 'SecureBootKeysMissing', message };
  }
  if (old.firmware === 'secure' && next.firmware === 'uefi') {
    const message =
      "the keys of Secure Boot stay in the UEFI variables: if it is still on, turn it off in the firmware's menu";
    yield { code: 'SecureBootKeysStay', message };
  }
  if (after.readiness.type === 'process' && !same(hardwareOf(before), hardwareOf(after))) {
    const message = `n3x cannot tell whether the guest works with this hardware: look with \`n3xctl vm screen ${vm}\`, and roll back with \`n3xctl vm rollback ${name}\``;
    yield { code: 'HardwareUnchecked', message };
  }
}

/**
 * Returns a note if the update keeps the previous failover mode by writing it into the spec, although the new settings
 * have a different default.
 */
function keptFailoverNotes(before: Vm | VmSet, spec: VmSpec): Note[] {
  const { failover, ...others } = spec;
  const old = specOf(before);
  if (before.kind === 'vm' && before.assignment === null) return [];
  const kept = vmFailover(spec);
  // A note is due only if the old spec left the mode to its default, the mode stays the same, and the new default
  // differs from it.
  if (old.failover !== undefined || kept !== vmFailover(old) || kept === vmFailover(others)) return [];
  const message = `${before.name} keeps --failover ${failover}, although its new settings have another default`;
  return [{ code: 'FailoverKept', message }];
}

/** Warns if `spec` needs a new build, and the latest revision with the same spec failed. */
function failedSpecNotes(before: Vm | VmSet, spec: VmSpec): Note[] {
  const past = [...(before.revisions ?? [])].findLast((one) => same('spec' in one ? one.spec : one.template, spec));
  if (past?.outcome !== 'failed' || buildCauses(specOf(before), spec).length === 0) return [];
  return [{ code: 'FailedBefore', message: `this spec has failed before: ${past.message ?? 'it did not get ready'}` }];
}

/**
 * Returns notes on the protections that the change ends, such as backups or failover. All members of a set get the same
 * template in turn, so only the first is checked.
 */
function protectionNotes(state: ClusterState, before: Vm | VmSet, after: Vm | VmSet): Note[] {
  const { name } = after;
  if (after.kind === 'vm') return before.kind === 'vm' ? endedProtections(state, name, before, after) : [];
  const candidates = Array.from({ length: after.replicas }, (_, ordinal) => state.vm(memberName(name, ordinal)));
  const member = candidates.find((vm) => isMember(after, vm));
  if (member === undefined) return [];
  const withTemplateOf = (set: Vm | VmSet): Vm => ({ ...member, spec: memberSpec(name, specOf(set)) });
  return endedProtections(state, name, withTemplateOf(before), withTemplateOf(after));
}

/** Returns notes on the effects of a new spec that may surprise the user. */
export function changeNotes(state: ClusterState, before: Vm | VmSet, after: Vm | VmSet): Note[] {
  const old = specOf(before);
  const next = specOf(after);
  const ended = protectionNotes(state, before, after);
  return [
    ...imageGuestNotes(state, after, old, next),
    ...ended,
    ...replacedVmLists(after.name, old, next),
    // Next to a note that failover ends, a note that the failover setting is kept would read as a contradiction.
    ...(ended.some(({ code }) => code === 'FailoverEnds' || code === 'FailoverDefaultEnds')
      ? []
      : keptFailoverNotes(before, next)),
    ...failedSpecNotes(before, next),
    ...(before.kind === 'vm' ? localStorageNotes(state, before, next) : []),
    ...startOrderNotes(state, after.name, next, old),
  ];
}

/**
 * Returns a note, for plans and dry runs, on when a new spec takes effect. Empty if only {@link changeNotes} can tell.
 */
export function effectNotes(before: Vm | VmSet, after: Vm | VmSet, rebuild = false): Note[] {
  const old = specOf(before);
  const next = specOf(after);
  const causes = buildCauses(old, next);
  if (causes.length === 0 && !rebuild) {
    const isImmediate = !same(old, next) && specChanges(old, next).every(({ change }) => change === 'immediate');
    return isImmediate ? [{ code: 'NoRestart', message: 'takes effect without a restart' }] : [];
  }
  const hasGuests = before.kind === 'vm' ? before.assignment !== null : before.replicas > 0;
  if (!hasGuests || before.power === 'stopped' || after.power === 'stopped')
    return [{ code: 'AtNextStart', message: 'takes effect at the next start' }];
  const paceText = after.kind === 'vmset' ? ` its VMs, ${after.maxUnavailable} at a time` : '';
  const restartNotes = (why: string): Note[] => [
    { code: 'GuestRestarts', message: `rebuilds and restarts${paceText}, ${why}` },
  ];
  // Without `switch`, every new build needs a restart. With it, the guest changes in place unless something below
  // prevents that.
  if (next.switch !== true)
    return restartNotes(causes.length === 0 ? 'if the new build differs' : `because of ${causesText(causes)}`);
  const causesOfReboot = rebootCauses(old, next);
  if (causesOfReboot.length > 0) return restartNotes(`because of ${causesText(causesOfReboot)}`);
  const obstacle = switchObstacle(next) ?? (before.kind === 'vm' ? guestObstacle(before) : undefined);
  if (obstacle !== undefined) return restartNotes(`because ${obstacle}`);
  if (causes.includes('source.nixpkgs'))
    return restartNotes('unless the other nixpkgs has the same kernel, initrd and QEMU');
  const message = `rebuilds and switches${paceText || ' in place'}, and restarts only for another kernel, initrd, mount or machine`;
  return [{ code: 'GuestSwitches', message }];
}

/**
 * Returns why the guest cannot switch to a new build in place, as far as its status shows. Undefined if nothing
 * prevents it.
 */
function guestObstacle(vm: Vm): string | undefined {
  const { status, spec } = vm;
  if (status.runState !== undefined) return `its guest stands still (${status.runState})`;
  if (hasFailedToBoot(status)) return 'its guest is not ready';
  if (spec.source.kind === 'flake') return undefined;
  if (!hasAgentPort(vm))
    return `it has no port for a guest agent, which needs --hardware ${NEWEST_HARDWARE} and a free slot`;
  // Every generated guest that can switch also reports its failed units, so a missing report means an older build.
  const isOld = status.phase === 'running' && status.failedUnits === undefined;
  return isOld ? 'its present build cannot switch' : undefined;
}

/** Explains how the guest's file system grows after its volume was enlarged. */
export function growthNote(fsType: VmVolume['fsType'], isDeclared = false): Note {
  if (isDeclared)
    return {
      code: 'GuestMustGrow',
      message: fsType.startsWith('ext')
        ? 'its file system grows at the next start of the VM. Until then, you can run resize2fs in the guest'
        : 'grow the file system in the guest, or set its autoResize and restart the VM',
    };
  const message =
    fsType === 'none'
      ? 'cloud-init grows a root file system at the next boot; grow other partitions in the guest'
      : 'a guest without --flake grows its file system at its next start';
  return { code: 'GuestMustGrow', message };
}

/** A {@link growthNote} for each file system whose volumes have grown. */
export function grownVolumeNotes(before: Vm | VmSet, after: Vm | VmSet): Note[] {
  if (before.kind !== 'vm' || after.kind !== 'vm') return [];
  const grown = vmVolumes(after).filter(({ uid, sizeMib }) =>
    vmVolumes(before).some((old) => old.uid === uid && old.sizeMib < sizeMib),
  );
  return [...new Set(grown.map(({ fsType }) => fsType))].map((fsType) => growthNote(fsType));
}

/** Names the settings in which a VM from an `earlier` spec differs from it, because it keeps its present access. */
export function keptAccessNotes(name: string, earlier: VmSpec | undefined, result: VmSpec): Note[] {
  const kept = earlier === undefined ? '' : keptAccessText(earlier, result);
  if (kept === '') return [];
  const message = `${name} keeps its present ${kept}, because nothing that was taken away returns by itself: \`n3xctl vm update ${name}\` changes that`;
  return [{ code: 'AccessStays', message }];
}

/** The spec that a VM or set has rolled back to, as it was then. The rollback may have dropped it from the history. */
function restoredSpecOf(before: Vm | VmSet, after: Vm | VmSet): VmSpec | undefined {
  if (before.kind === 'vm' && after.kind === 'vm')
    return before.revisions?.find(({ generation }) => generation === after.revision?.restores)?.spec;
  const restores = after.kind === 'vmset' ? templateRevision(after, after.current)?.restores : undefined;
  return before.kind === 'vmset' && restores !== undefined ? templateRevision(before, restores)?.template : undefined;
}

/**
 * Lists the settings that a snapshot restore rolls back. The user thinks of the data, and may not expect memory or
 * ports to change.
 */
export function restoredSettingsNotes(before: Vm, after: Vm | undefined): Note[] {
  const causes = after === undefined ? [] : buildCauses(before.spec, after.spec);
  if (causes.length === 0) return [];
  return [
    { code: 'SettingsRolledBack', message: `these settings return to those of the snapshot: ${causesText(causes)}` },
  ];
}

/**
 * Returns notes on what else changes when a VM or a set rolls back to an earlier build. `state` is the state after the
 * rollback. If the rollback is not applied yet, `coming` is the VM as it will be.
 */
export function rollbackNotes(state: ClusterState, before: Vm | VmSet | undefined, coming?: Vm): Note[] {
  const after = before && (coming ?? state.table(before.kind).get(before.name));
  if (before === undefined || after === undefined) return [];
  const old = specOf(before);
  const next = specOf(after);
  const earlier = after.generation === before.generation ? undefined : restoredSpecOf(before, after);
  const notes = [
    ...keptAccessNotes(after.name, earlier, next),
    ...protectionNotes(state, before, after),
    ...followedRollbackNotes(state, after),
    ...(after.kind === 'vm' ? pendingNotes(state, after, after) : []),
  ];
  if (after.kind === 'vm' && earlier !== undefined && haveOtherVolumes(earlier, next)) {
    const message = `${after.name} rolls back to the system of generation ${after.revision?.restores}, and keeps its present volumes: only \`n3xctl volume attach|detach\` changes those`;
    notes.push({ code: 'VolumesStay', message });
  }
  const settings = changedSettings(old, next);
  if (settings.length === 0) return notes;
  const message = `these settings roll back too: ${settings.join(', ')}`;
  return [{ code: 'SettingsRolledBack', message }, ...notes];
}
