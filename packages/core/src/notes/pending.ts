/**
 * Notes on what a request does to the pending changes of a VM (updates that wait for its next start), and on what still
 * waits afterwards.
 */
import { draftPending } from '../machine/pending/start.ts';
import type { ClusterState } from '../machine/state/state.ts';
import { causesText, changedFields } from '../machine/vm/spec-changes.ts';
import { awaitingStart, awaitsFence } from '../machine/vm/split-update.ts';
import type { Note } from '../model/note.ts';
import { wantedSpec } from '../model/pending/pending.ts';
import type { Vm } from '../model/vm/vm.ts';

/**
 * Returns the VM as it will be after its pending changes. Notes on their consequences are given when the changes are
 * requested.
 */
export function afterPending(state: ClusterState, vm: Vm): Vm {
  if (vm.pending === undefined) return vm;
  const draft = draftPending(state, vm);
  return 'vm' in draft ? draft.vm : { ...vm, spec: wantedSpec(vm) };
}

/**
 * Returns why the changes that wait for a start could not take effect now. A migration does not count, because it only
 * delays them.
 */
export function pendingProblem(state: ClusterState, vm: Vm): string | undefined {
  // A stopped VM fits on any host that is large enough, but a start needs free capacity. So check the VM as if it ran.
  const started: Vm = vm.room === 'released' ? { ...vm, power: 'running' } : vm;
  const draft = awaitingStart(vm).length > 0 && vm.moving === undefined ? draftPending(state, started) : undefined;
  return draft !== undefined && 'error' in draft ? draft.error.message : undefined;
}

/** Yields notes for the pending changes that an update has applied or dropped. */
function* endedNotes(before: Vm, after: Vm): Generator<Note> {
  const { name } = after;
  const changedByRequest = changedFields(wantedSpec(before), wantedSpec(after));
  const changedInSpec = changedFields(before.spec, after.spec);
  const noLongerPending = (before.pending?.fields ?? []).filter(
    (field) => after.pending?.fields.includes(field) !== true,
  );
  const applied = noLongerPending.filter((field) => !changedByRequest.includes(field) && changedInSpec.includes(field));
  const dropped = noLongerPending.filter((field) => changedByRequest.includes(field) && !changedInSpec.includes(field));
  if (applied.length > 0)
    yield { code: 'PendingTaken', message: `${name} also gets its pending change of ${causesText(applied)}` };
  if (dropped.length > 0)
    yield { code: 'PendingDropped', message: `the pending change of ${causesText(dropped)} of ${name} is dropped` };
}

/** Returns the notes that tell a user about pending changes. `state` is the state after the update. */
export function pendingNotes(state: ClusterState, before: Vm, after: Vm): Note[] {
  if ((before.pending ?? after.pending) === undefined) return [];
  const { name } = after;
  const notes = [...endedNotes(before, after)];
  const fields = awaitingStart(after);
  if (fields.length > 0) {
    // The start after a restore does not apply pending changes.
    const isRestoring = after.stoppedForRestore !== undefined;
    const verb = after.power === 'running' || isRestoring ? 'restart' : 'start';
    const advice = `\`n3xctl vm ${verb} ${name}\` applies it, and \`n3xctl vm revert ${name}\` drops it`;
    notes.push({
      code: 'ChangesPending',
      message: `the change of ${causesText(fields)} ${isRestoring ? 'stays pending' : 'waits for the next start'}: ${advice}`,
    });
  }
  const problem = pendingProblem(state, after);
  if (problem !== undefined) notes.push({ code: 'PendingBlocked', message: `it cannot take effect now: ${problem}` });
  if (awaitsFence(after)) {
    const message = `${name} needs no restart for its failover, which begins once its host has confirmed the fencing watchdog`;
    notes.push({ code: 'AwaitsFence', message });
  }
  return notes;
}
