/**
 * Checks the promise of `vm protect`: the VM and its data stay until a user lifts the protection. It tracks the
 * accepted requests and compares whole states, so it shares no code with the guard in the state machine's `apply`.
 */
import type { Command } from '@n3x/core/machine/command';
import type { ClusterState } from '@n3x/core/machine/state/state';
import type { Snapshot } from '@n3x/core/model/snapshot/snapshot';
import type { Vm } from '@n3x/core/model/vm/vm';
import { lineOf, type VmVolume } from '@n3x/core/model/volume/volume';
import { Violation } from '../world/observer.ts';
import { rule } from '../world/rule.ts';
import type { AppliedProposal } from './reference-machine.ts';

export const STAYS_PROTECTED = rule('S7 protected', {
  summary: 'a protected VM and its data stay until a user lifts the protection',
  promise: 'A protected VM, its volumes and its snapshots stay until a user lifts the protection.',
  broken: 'An entry has cost the VM or its data. Look at its command, and at why the guard has let its changes pass.',
  shows: ['clients', 'applies'],
});

/** The volumes and snapshots that a VM has had since it was protected. */
interface ProtectedData {
  readonly uid: string;
  readonly volumes: Map<string, VmVolume>;
  readonly snapshots: Map<string, Snapshot>;
}

function failProtection(name: string, what: string): never {
  throw new Violation(STAYS_PROTECTED, `${name} is protected, but ${what}`);
}

/** Follows all protected VMs. */
export class ProtectedVmChecker {
  readonly #promised = new Map<string, ProtectedData>();

  /** Processes one entry. `state` is the state after it. Throws `Violation`. */
  applied(state: ClusterState, applied: AppliedProposal | undefined): void {
    // A repeated request gets its first result, and has no effect.
    const command = applied?.result.ok && applied.result.index === applied.index ? applied.proposal.command : undefined;
    if (command?.type === 'vmProtect' && !command.isOn) this.#promised.delete(command.name);
    else if (command?.type === 'vmProtect' && !this.#promised.has(command.name)) {
      const uid = state.vm(command.name)?.uid ?? '';
      this.#promised.set(command.name, { uid, volumes: new Map(), snapshots: new Map() });
    }
    for (const [name, promised] of this.#promised) {
      const vm = keptVm(state, name, promised);
      checkSnapshots(state, name, promised, command);
      checkVolumes(state, vm, promised);
      remember(state, vm, promised);
    }
  }
}

/** Returns the protected VM. Throws if it is deleted, disposable, or about to be deleted by its set. */
function keptVm(state: ClusterState, name: string, { uid }: ProtectedData): Vm {
  const vm = state.vm(name);
  if (vm?.uid !== uid || vm.deleting) failProtection(name, 'it is deleted');
  if (vm.spec.disposable === true) failProtection(name, 'it is disposable');
  const set = state.table('vmset').get(vm.memberOf?.set);
  if (set?.deleting === true || (vm.memberOf?.ordinal ?? -1) >= (set?.replicas ?? 0)) {
    failProtection(name, 'its set is going to delete it');
  }
  return vm;
}

/** Checks that the protected snapshots still exist. Only a scheduled one may expire. */
function checkSnapshots(state: ClusterState, name: string, { snapshots }: ProtectedData, command?: Command): void {
  for (const { id, purpose } of snapshots.values()) {
    if (state.table('snapshot').get(id) !== undefined) continue;
    if (purpose !== 'schedule' || command?.type !== 'snapshotExpire')
      failProtection(name, `its snapshot ${id} is deleted`);
    snapshots.delete(id);
  }
}

/**
 * Checks that each protected volume still belongs to the VM or is kept as replaced, and that its retention of scheduled
 * snapshots has not shrunk.
 */
function checkVolumes(state: ClusterState, vm: Vm, { volumes, snapshots }: ProtectedData): void {
  for (const [uid, before] of volumes) {
    const attached = vm.volumes?.find((one) => one.uid === uid);
    const stored = state.table('volume').get(uid);
    const isReplaced = stored?.replaced !== undefined && stored.formerVm === vm.name && stored.deleting !== true;
    if (attached === undefined && !isReplaced) failProtection(vm.name, `it has lost volume ${uid}`);
    const { snapshotSeconds, retention } = attached?.protection ?? {};
    const keepsFewer = (retention?.last ?? 0) < (before.protection?.retention?.last ?? 0);
    const hasScheduled = [...snapshots.values()].some(
      ({ purpose, parts }) => purpose === 'schedule' && parts[0]?.line === lineOf(before),
    );
    if (snapshotSeconds !== undefined && keepsFewer && hasScheduled)
      failProtection(vm.name, `${uid} keeps fewer snapshots`);
  }
}

/** Adds the VM's current volumes and snapshots to those that must stay. */
function remember(state: ClusterState, vm: Vm, { volumes, snapshots }: ProtectedData): void {
  const withData = (vm.volumes ?? []).filter(({ created, origin }) => created && origin === undefined);
  for (const volume of withData) volumes.set(volume.uid, volume);
  const lines = new Set(withData.map(lineOf));
  for (const snapshot of state.table('snapshot').all()) {
    const { id, purpose, moment, parts } = snapshot;
    const isKept = moment !== undefined && (purpose === 'user' || purpose === 'schedule');
    if (isKept && parts.some(({ line }) => lines.has(line))) snapshots.set(id, snapshot);
  }
}
