/** What the user of a {@link Shop} does. Each verb returns the notes that its routes give, or throws {@link Refused}. */
import { assert } from '../base/assert.ts';
import type { Command } from '../machine/command.ts';
import { newestReplica } from '../machine/snapshot/replicas.ts';
import { userAndScheduledSnapshots } from '../machine/snapshot/standing.ts';
import { volumeSpecs } from '../machine/volume/volumes.ts';
import type { Note } from '../model/note.ts';
import { mapVolumes, type VmSpec } from '../model/vm/vm.ts';
import { notesOn } from './notes.ts';
import { endedSince } from './protections.ts';
import { copyNotes, deletionNotes, relocationNotes } from './successors.ts';
import { takenVolumeNotes } from './taken-volume.ts';
import { APP, DATA, type Shop } from './test-shop.ts';
import { rollbackNotes, specOf } from './vm-change.ts';

/** The cluster has refused a verb, or the verb has nothing to work on. */
export class Refused extends Error {}

function needed<T>(value: T | undefined): T {
  if (value === undefined) throw new Refused('there is nothing to work on');
  return value;
}

/** Applies a command without what follows from it. Returns the notes of its result. */
export function ask(shop: Shop, command: Command): string {
  const result = shop.apply(command);
  if (!result.ok) throw new Refused(result.error.message);
  return String(result.values?.['notes']);
}

/** A command for the stopped VM. */
export function whileStopped(shop: Shop, command: Command): Note[] {
  shop.stop();
  const before = shop.db;
  ask(shop, command);
  return endedSince(shop.state, before);
}

/** `vm update`. An undefined value removes its field. */
export function update(shop: Shop, changes: Partial<VmSpec>): Note[] {
  const before = shop.set ?? shop.db;
  const { name } = before;
  const spec = JSON.parse(JSON.stringify({ ...specOf(before), ...changes }));
  if (shop.set) ask(shop, { type: 'vmSetUpdate', name, template: spec, rebuild: false });
  else ask(shop, { type: 'vmUpdate', name, spec, rebuild: false });
  return notesOn(shop.state, before, shop.set ?? shop.db);
}

/** An update that needs a build. */
export function build(shop: Shop): Note[] {
  return update(shop, { memoryMib: shop.db.spec.memoryMib + 1 });
}

/** An update whose guest does not get ready. */
export function failedBuild(shop: Shop): Note[] {
  const { memoryMib } = shop.db.spec;
  const notes = build(shop);
  shop.failsBuild = true;
  shop.apply({ type: 'vmSetPower', name: shop.name, power: 'running' });
  shop.work();
  assert(shop.db.spec.memoryMib === memoryMib, 'a failed update goes back');
  return notes;
}

/** `vm rollback` of a single VM, to its oldest other build. That must work. */
export function rollback(shop: Shop): Note[] {
  const before = shop.db;
  const past = needed(before.revisions?.find(({ spec }) => spec.memoryMib !== before.spec.memoryMib));
  shop.must(shop.apply({ type: 'vmRollback', name: shop.name, to: past.generation }));
  return rollbackNotes(shop.state, before);
}

/** `vm rollback` of the set. */
export function rollbackSet(shop: Shop): Note[] {
  const before = shop.set;
  ask(shop, { type: 'vmSetRollback', name: APP });
  return rollbackNotes(shop.state, before);
}

/** `vm rollback --with-data`. */
export function rollbackWithData(shop: Shop): Note[] {
  const { id } = needed(userAndScheduledSnapshots(shop.state, shop.data).at(-1));
  shop.stop();
  const before = shop.db;
  ask(shop, { type: 'vmRestore', name: shop.name, snapshot: id, ...(!shop.set && { withBuild: true }) });
  return rollbackNotes(shop.state, before);
}

export function rename(shop: Shop): Note[] {
  const to = `shop${shop.state.index}`;
  ask(shop, { type: 'vmRename', name: shop.name, to });
  shop.name = to;
  return [];
}

function moveTo(shop: Shop, targetId: number): void {
  shop.stop();
  const { name, uid, assignment } = shop.db;
  ask(shop, { type: 'vmMove', name, uid, epoch: assignment?.epoch ?? 0, cause: 'migrate', targetId });
}

function nextHostId({ hostId }: Shop): number {
  return (hostId % 3) + 1;
}

/** `vm migrate`. */
export function move(shop: Shop): Note[] {
  moveTo(shop, nextHostId(shop));
  return relocationNotes(shop.state, shop.db, nextHostId(shop));
}

/** The host is lost, the user runs `vm failover`, and the host returns. */
export function failover(shop: Shop): Note[] {
  const { snapshot } = needed(newestReplica(shop.state, shop.db));
  const { name, uid, assignment } = shop.db;
  const { hostId, epoch } = needed(assignment ?? undefined);
  shop.reach(hostId, false);
  shop.must(shop.apply({ type: 'vmFailover', name, uid, hostId, epoch, term: 1 }));
  const before = shop.db;
  shop.must(shop.apply({ type: 'vmUseReplica', name, snapshot: snapshot.id, acceptLoss: true }));
  shop.reach(hostId, true);
  return endedSince(shop.state, before);
}

/** `volume create`, with replicas for the new volume. */
export function addVolume(shop: Shop): Note[] {
  const notes = whileStopped(shop, { type: 'volumeCreate', name: shop.name, volume: { ...DATA, name: 'log' } });
  shop.run({ type: 'volumeSet', uid: shop.uid(1), changes: { replicateSeconds: 3600 } });
  return notes;
}

/** `vm clone`, and the deletion of the clone. */
export function clone(shop: Shop): Note[] {
  const uid = `uid-${shop.state.index}`;
  const told = ask(shop, { type: 'vmClone', name: shop.name, to: 'clone', uid, power: 'stopped' });
  assert(told.includes('the device gpu'), 'a note names the device');
  assert(told.includes('of volume data') === (shop.data.protection !== undefined), 'a note names the schedule');
  assert(told.includes('against deletion') === (shop.db.protected === true), 'a note names the protection');
  shop.work();
  shop.run({ type: 'vmDelete', name: 'clone' });
  return [];
}

function backupOf({ name }: Shop) {
  return { target: 'vault', backup: 'a'.repeat(64), vm: name };
}

/** `backup restore --in-place`. That must work. */
export function restore(shop: Shop): Note[] {
  const { name, hostId: on, data } = shop;
  shop.run({ type: 'backupRestoreInPlace', name, on, of: backupOf(shop), atMs: 0, volumes: [DATA], start: true });
  shop.work();
  assert(shop.data.uid !== data.uid, 'the VM has the restored volume');
  return [];
}

/** `backup restore --as` with a backup from the first day. The copy then gets the name of the original, which goes. */
export function restoreBeside(shop: Shop): Note[] {
  const { name, state } = shop;
  const on = nextHostId(shop);
  const spec = mapVolumes(shop.file, ({ from: _, ...volume }) => volume);
  const notes = copyNotes(state, name, 'copy', spec, on);
  const uid = `uid-${state.index}`;
  ask(shop, { type: 'backupRestore', name: 'copy', uid, spec, on, of: backupOf(shop), after: 'stay', labels: [] });
  shop.work();
  shop.run({ type: 'vmProtect', name, isOn: false });
  shop.run({ type: 'vmRename', name, to: 'old' });
  shop.run({ type: 'vmRename', name: 'copy', to: name });
  shop.run({ type: 'vmDelete', name: 'old', keepVolumes: true });
  return notes;
}

/** `vm delete` of the member, which its set replaces. */
export function deleteMember(shop: Shop): Note[] {
  const notes = deletionNotes(shop.state, shop.db);
  ask(shop, { type: 'vmDelete', name: shop.name, keepVolumes: true });
  return notes;
}

/** Prunes the VM, and applies it again. Its file has followed all updates, but still has its first `from`. */
export function reapply(shop: Shop): Note[] {
  const { name, spec } = shop.db;
  const from = needed(volumeSpecs(spec).length === 1 ? volumeSpecs(spec)[0]?.from : undefined);
  ask(shop, { type: 'vmDelete', name, keepVolumes: true });
  shop.work();
  const notes = takenVolumeNotes(shop.state, name, spec, from);
  shop.applyFile(false, spec);
  return notes;
}

/** Prunes the set, applies it again, and follows the note about its volume. */
export function reapplySet(shop: Shop): Note[] {
  const { name, data, hostId } = shop;
  const template = specOf(needed(shop.set));
  // Kept volumes are ordered by the time of their detachment, and no user deletes within the same millisecond.
  shop.wallMs += 1;
  ask(shop, { type: 'vmSetDelete', name: APP, keepVolumes: true });
  shop.work();
  shop.applyFile(true, template);
  const note = notesOn(shop.state, undefined, needed(shop.set)).find(({ code }) => code === 'VolumeStartsEmpty');
  const advice = JSON.stringify(note ?? '').match(/volume attach [^`]+/g);
  assert(advice?.join() === `volume attach ${data.uid} ${name}`, 'a note names the kept volume, and no other');
  if (shop.hostId !== hostId) moveTo(shop, hostId);
  shop.work();
  shop.stop();
  shop.run({ type: 'volumeAttach', name, uid: data.uid });
  return [];
}
