/** Applies the requests of users about VMs: create, start, stop, restart and delete. */

import { ERROR_CODES } from '../../base/errors.ts';
import type { Cluster } from '../../model/cluster/cluster.ts';
import { specImages } from '../../model/image/image-uses.ts';
import { emulationProblem } from '../../model/placement/emulation.ts';
import { isAtRest, keepsRoom } from '../../model/placement/reservation.ts';
import { bootProblem } from '../../model/vm/boot-rules.ts';
import { SHARED_CLAIMS_MAX } from '../../model/vm/claim.ts';
import { hidePrivateValues } from '../../model/vm/fields/private-values.ts';
import { NEWEST_HARDWARE } from '../../model/vm/hardware-revision.ts';
import { machineIdOf } from '../../model/vm/machine-id.ts';
import { forwardProblem, maxLossProblem } from '../../model/vm/spec-rules.ts';
import { isHalted, type Vm, type VmSpec, vmVolumes } from '../../model/vm/vm.ts';
import { projectOf } from '../../model/vm/vm-name.ts';
import type { DeclaredVolume, StoredVolume } from '../../model/volume/volume.ts';
import { aboutVm } from '../about.ts';
import { busyRefusal } from '../activity/busy.ts';
import { collisionRefusal, unmanagedNameProblem } from '../claim/collisions.ts';
import { deviceRefusal } from '../device/uses.ts';
import { imageRefusal } from '../image/uses.ts';
import type { Entry } from '../kind.ts';
import { type AddressDraft, applyAddressDraft, draftAddresses } from '../network/address-allocation.ts';
import { releaseAddresses } from '../network/address-release.ts';
import { bridgedInterfaceRefusal } from '../network/bridged.ts';
import { clusterPortRefusal, holderOf } from '../network/cluster-ports.ts';
import { startRefusal } from '../placement/start-room.ts';
import { findProject } from '../project/find.ts';
import { quotaRefusal } from '../project/quota.ts';
import { missingSecretRefusal } from '../secret/uses.ts';
import { startOrderRefusal } from '../start-order/changes.ts';
import { type Difference, differences, shown } from '../state/difference.ts';
import type { ClusterState } from '../state/state.ts';
import { clip, type Transaction } from '../state/transaction.ts';
import { done, no, notFound, staleRequestRefusal, unchanged, type Verdict } from '../verdict.ts';
import { draftVolumes, markVmDeleted, releaseVolumes } from '../volume/volumes.ts';
import { agentRefusal } from './agent-refusal.ts';
import { allocate } from './allocation.ts';
import type { VmCommand } from './commands.ts';
import { cpuRefusal } from './cpu-refusal.ts';
import { initialPlaces } from './data-places.ts';
import { forceRestart, forceStop, isStopIgnored } from './force.ts';
import { initialIdentity } from './identity.ts';
import { macRefusal } from './macs.ts';

/** Maximum number of differences named in a message. */
const MAX_DIFFERENCES_IN_MESSAGE = 6;
/** Maximum number of differences listed in the details. */
const MAX_DIFFERENCES_IN_DETAILS = 64;
/** Longest text of a differing value in the details. */
const MAX_VALUE_LENGTH = 256;

function clipValue(value: unknown): unknown {
  if (typeof value === 'string') return clip(value, MAX_VALUE_LENGTH);
  const text = JSON.stringify(value);
  return text.length <= MAX_VALUE_LENGTH ? value : clip(text, MAX_VALUE_LENGTH);
}

function specConflict(vm: Vm, all: readonly Difference[]): Verdict {
  // Once they are cut short and put into a sentence, private values could no longer be found and hidden.
  const found = hidePrivateValues(all) as readonly Difference[];
  const named = found
    .slice(0, MAX_DIFFERENCES_IN_MESSAGE)
    .map((entry) => `${entry.path} is ${shown(entry.old)}, asked for ${shown(entry.new)}`);
  if (found.length > MAX_DIFFERENCES_IN_MESSAGE) named.push(`${found.length - MAX_DIFFERENCES_IN_MESSAGE} more`);
  const wayOut = `Change it with \`n3xctl vm update ${vm.name}\``;
  return no(
    ERROR_CODES.conflict,
    `VM ${vm.name} exists with another spec: ${named.join('; ')}. ${wayOut}, or choose another name`,
    {
      name: vm.name,
      fields: found
        .slice(0, MAX_DIFFERENCES_IN_DETAILS)
        .map((entry) => ({ path: entry.path, old: clipValue(entry.old), new: clipValue(entry.new) })),
    },
  );
}

function beingDeleted(vm: Vm): Verdict {
  return no(ERROR_CODES.conflict, `VM ${vm.name} is being deleted: wait until it is gone`, {
    name: vm.name,
    deleting: true,
  });
}

/** Why the machine or the disks of a spec cannot work. */
export function bootRefusal(name: string, spec: VmSpec): Verdict | undefined {
  const message = emulationProblem(spec) ?? (spec.source.kind === 'inline' ? bootProblem(spec.source) : undefined);
  if (message === undefined) return undefined;
  return no(ERROR_CODES.invalid, `VM ${name}: ${message}`, { issues: [{ path: 'source', message }] });
}

/** Why the current state does not allow this spec; undefined when it does. The VM may be a member of `set`. */
export function specRefusal(state: ClusterState, name: string, spec: VmSpec, set?: string): Verdict | undefined {
  if (emulationProblem(spec) !== undefined) return bootRefusal(name, spec);
  const networkRefusal =
    bridgedInterfaceRefusal(state, name, spec) ?? clusterPortRefusal(state, holderOf(name, set), spec);
  if (networkRefusal !== undefined) return networkRefusal;
  const { host } = spec.placement;
  if (host !== undefined && state.hostByName(host) === undefined) {
    const names = [...state.hosts()].map((entry) => entry.name);
    const shownNames = names.length > 8 ? [...names.slice(0, 8), `${names.length - 8} more`] : names;
    return no(
      ERROR_CODES.notFound,
      `host ${host}, on which VM ${name} is to run, does not exist: the cluster has ${shownNames.join(', ')}`,
      { kind: 'host', name: host },
    );
  }
  const message = maxLossProblem(name, spec);
  if (message !== undefined) return no(ERROR_CODES.invalid, message, { issues: [{ path: 'maxLossSeconds', message }] });
  const missing = missingSecretRefusal(state, name, spec) ?? deviceRefusal(state, name, spec);
  if (missing !== undefined || spec.source.kind !== 'inline') return missing;
  const forwardConflict = forwardProblem(name, spec);
  if (forwardConflict !== undefined)
    return no(ERROR_CODES.invalid, forwardConflict.message, {
      issues: [{ path: 'source.forwards', message: forwardConflict.issue }],
    });
  return bootRefusal(name, spec) ?? macRefusal(state, name, spec);
}

/** What creating a VM would result in, computed without changing the state. */
export type VmDraft =
  /** A new VM. */
  | {
      readonly type: 'new';
      readonly vm: Vm;
      /** The cluster's counter for allocations, after this VM has got its own. */
      readonly nextVmOrdinal: number;
      readonly addresses: AddressDraft;
      /** Volumes without a VM that it takes over. */
      readonly taken: readonly StoredVolume[];
    }
  /** The VM already exists with the same spec. */
  | { readonly type: 'there'; readonly vm: Vm }
  | { readonly type: 'refused'; readonly verdict: Verdict };

/** Where a new VM comes from. */
interface Origin {
  /** Its volumes get their data from a backup, a file or a snapshot, and so need no image. */
  readonly isRestored?: true;
  /** It is a copy of another VM. The VMs that it should start after may be gone. */
  readonly isClone?: true;
  /** It is a microVM that a host has already. */
  readonly isAdopted?: true;
  /** It becomes a member of this set. */
  readonly set?: string;
  /** The volumes that the Nix code of its backup or its original declares. */
  readonly declared?: readonly DeclaredVolume[] | undefined;
}

/**
 * Computes the effect of `vmCreate` without applying it. `at` gives the index and wall clock of the new VM, and the
 * number of volumes that the same log entry has created already.
 */
export function draftVm(
  state: ClusterState,
  cluster: Cluster,
  command: Omit<VmCommand<'vmCreate'>, 'type'> & Origin,
  at: { readonly index: number; readonly atMs: number; readonly newVolumes?: number },
): VmDraft {
  const { name, spec, power, declared = [] } = command;
  const existing = state.vm(name);
  if (existing !== undefined) {
    if (existing.deleting) return { type: 'refused', verdict: beingDeleted(existing) };
    const found = differences(existing.spec, spec);
    if (found.length === 0) return { type: 'there', vm: existing };
    return { type: 'refused', verdict: specConflict(existing, found) };
  }
  if (state.table('vmset').get(name) !== undefined) {
    const message = `there is a set ${name}, and VMs share their names with sets: choose another name`;
    return { type: 'refused', verdict: no(ERROR_CODES.conflict, message, { name }) };
  }
  const runsAlready = command.isAdopted ? undefined : unmanagedNameProblem(state, name);
  if (runsAlready !== undefined) return { type: 'refused', verdict: no(ERROR_CODES.conflict, runsAlready, { name }) };
  const project = projectOf(name);
  if (findProject(state, project) === undefined) return { type: 'refused', verdict: notFound('project', project) };
  const images = specImages(spec).filter(({ volume }) => volume === undefined || !command.isRestored);
  // Skips some checks for these: a restore must bring the data back on any hardware, and a set has checked its
  // template.
  const trustedSpec = command.isRestored || command.set !== undefined ? spec : undefined;
  const refusal =
    specRefusal(state, name, spec, command.set) ??
    cpuRefusal(state, name, spec, trustedSpec) ??
    (trustedSpec === undefined ? agentRefusal({ name, spec, hardware: NEWEST_HARDWARE }) : undefined) ??
    (trustedSpec === undefined && !command.isClone ? startOrderRefusal(state, name, spec) : undefined) ??
    imageRefusal(state, name, images);
  if (refusal !== undefined) return { type: 'refused', verdict: refusal };
  const drafted = draftVolumes(state, name, spec, at.index, at.newVolumes, declared);
  if (!drafted.ok) return { type: 'refused', verdict: drafted.verdict };
  const allocated = allocate(state, cluster.nextVmOrdinal, spec);
  if (!allocated.ok) {
    const message = `VM ${name} cannot be created: ${allocated.message}`;
    return { type: 'refused', verdict: no(ERROR_CODES.refused, message, { name }) };
  }
  const addressDraft = draftAddresses(state, name, spec);
  if (!addressDraft.ok) return { type: 'refused', verdict: addressDraft.refusal };
  const { addresses } = addressDraft.draft;
  const allocation = {
    ...allocated.allocation,
    ...(addresses.length === 0 ? {} : { addresses: [...addresses] }),
    machineId: machineIdOf(command.uid),
  };
  // A restored VM keeps its reservation even if it is stopped, so that the restore picks a host that can run it.
  const reservesNothing =
    power === 'stopped' && !command.isRestored && cluster.settings.reserveStopped === false && !spec.reserve;
  const vm: Vm = {
    // The keys are in the order of the stored form, which saves a copy.
    allocation,
    assignment: null,
    createdAtMs: at.atMs,
    ...initialPlaces(spec, declared),
    deleting: false,
    generation: 1,
    ...(spec.source.kind === 'inline' && { hardware: spec.source.hardware ?? NEWEST_HARDWARE }),
    kind: 'vm',
    modifiedIndex: at.index,
    name,
    power,
    restarts: 0,
    ...(reservesNothing && { room: 'released' as const }),
    spec,
    status: {
      message: power === 'running' ? 'waits for a host' : '',
      observedGeneration: 0,
      observedRestarts: 0,
      phase: power === 'running' ? 'pending' : 'stopped',
      reason: power === 'running' ? 'Created' : 'NotStarted',
      sinceMs: at.atMs,
    },
    uid: command.uid,
    ...(drafted.volumes.length === 0 ? {} : { volumes: drafted.volumes }),
    ...initialIdentity(spec),
  };
  const overQuota = quotaRefusal(state, undefined, vm, 'be created', drafted.taken);
  if (overQuota !== undefined) return { type: 'refused', verdict: overQuota };
  const { nextVmOrdinal } = allocated;
  return { type: 'new', vm, nextVmOrdinal, addresses: addressDraft.draft, taken: drafted.taken };
}

export function applyVmCreate(tx: Transaction, command: VmCommand<'vmCreate'> & Origin, { cluster }: Entry): Verdict {
  const { name, power } = command;
  const draft = draftVm(tx.state, cluster, command, tx);
  if (draft.type === 'refused') return draft.verdict;
  if (draft.type === 'there') return unchanged();
  tx.put({ ...cluster, nextVmOrdinal: draft.nextVmOrdinal });
  applyAddressDraft(tx, draft.addresses);
  for (const volume of draft.taken) tx.delete(volume);
  tx.put(draft.vm);
  tx.newVolumes += vmVolumes(draft.vm).length;
  tx.event(aboutVm(name), 'Created', power === 'running' ? 'created, to be started' : 'created, to stay stopped');
  return done();
}

/** The VM that a command changes, or the reason why it cannot. */
function findTarget(
  tx: Transaction,
  command: { name: string; ifModifiedIndex?: number | undefined },
): { vm: Vm } | { refusal: Verdict } {
  const vm = tx.state.vm(command.name);
  if (vm === undefined) return { refusal: notFound('vm', command.name) };
  const refusal = staleRequestRefusal('VM', vm, command.ifModifiedIndex);
  return refusal === undefined ? { vm } : { refusal };
}

/** The VM with these claims added to those that it may share. */
function withSharedClaims(vm: Vm, added: readonly string[] | undefined): Vm {
  if (added === undefined) return vm;
  return { ...vm, sharedClaims: [...new Set([...(vm.sharedClaims ?? []), ...added])].slice(-SHARED_CLAIMS_MAX) };
}

/** Applies `vmSetPower`: starts or stops a VM. With `force`, a stop kills it. */
export function applyVmSetPower(tx: Transaction, command: VmCommand<'vmSetPower'>): Verdict {
  const found = findTarget(tx, command);
  if ('refusal' in found) return found.refusal;
  const { vm } = found;
  // A VM that is stopped or halted must first pass the checks for a start.
  if (command.power === 'running') {
    const next = withSharedClaims(vm, command.shares);
    const refusal = isAtRest(vm) && (collisionRefusal(tx.state, next) ?? startRefusal(tx.state, vm));
    return refusal || setPower(tx, next, 'running');
  }
  // `releasing`: n3x is handing the VM back to its host as it is.
  const mayKill = vm.assignment !== null && vm.releasing !== true;
  return command.force === true && mayKill ? forceStop(tx, vm) : setPower(tx, vm, 'stopped');
}

/**
 * `vmSetPower` as a step of a collection. A start without free capacity is not refused, but waits like a new VM,
 * because a later step may stop another VM.
 */
export function applyDeclaredPower(tx: Transaction, command: VmCommand<'vmSetPower'>): Verdict {
  const found = command.power === 'running' ? findTarget(tx, command) : undefined;
  return found !== undefined && 'vm' in found ? setPower(tx, found.vm, 'running') : applyVmSetPower(tx, command);
}

/**
 * Marks a VM that n3x will stop only temporarily, to work on it, so that its vCPUs and memory stay reserved meanwhile.
 */
export function withKeptReservation(state: ClusterState, vm: Vm): Vm {
  return vm.assignment === null || vm.room !== undefined || keepsRoom(state.cluster, vm) ? vm : { ...vm, room: 'kept' };
}

/** Starts a VM, or stops it until a user starts it again. */
export function setPower(tx: Transaction, vm: Vm, power: Vm['power']): Verdict {
  const busy = busyRefusal(tx.state, vm, power === 'running' ? 'start' : 'stop');
  if (busy !== undefined) return busy;
  if (vm.collision !== undefined) {
    const { collision: _, ...rest } = vm;
    if (power !== vm.power) return setPower(tx, rest, power);
    tx.put(rest);
    return done();
  }
  // A halted VM, which its host has stopped retrying, still has the power state `running`. Starting it again is a
  // change. So is a stop of a guest that has ignored the last one.
  if (vm.power === power && !isHalted(vm) && !(power === 'stopped' && isStopIgnored(tx.state, vm))) return unchanged();
  // A VM that was stopped for exceeding a quota counts with its full size once it is started.
  const { overQuota, ...free } = vm;
  const starts = power === 'running';
  const leavesQuotaStop = starts && overQuota !== undefined;
  const refusal = leavesQuotaStop ? quotaRefusal(tx.state, vm, free, 'be started') : undefined;
  if (refusal !== undefined) return refusal;
  const generation = vm.generation + 1;
  const next: Vm = { ...(leavesQuotaStop ? free : vm), power, generation, poweredGeneration: generation };
  if (vm.assignment === null) {
    // The VM has no host that would report on it, so the cluster writes its status.
    tx.putVmStatus(next, {
      ...vm.status,
      phase: starts ? 'pending' : 'stopped',
      reason: starts ? 'StartRequested' : 'NotStarted',
      message: starts ? 'waits for a host' : '',
    });
  } else {
    tx.put(next);
  }
  tx.event(aboutVm(vm.name), starts ? 'StartRequested' : 'StopRequested', starts ? 'to be started' : 'to be stopped');
  return done();
}

export function applyVmRestart(tx: Transaction, command: VmCommand<'vmRestart'>): Verdict {
  const found = findTarget(tx, command);
  if ('refusal' in found) return found.refusal;
  const { vm } = found;
  if (vm.power === 'stopped' && !vm.deleting) {
    return no(ERROR_CODES.refused, `VM ${vm.name} is stopped: start it with \`n3xctl vm start ${vm.name}\``, {
      name: vm.name,
      power: vm.power,
    });
  }
  const refusal = busyRefusal(tx.state, vm, 'restart') ?? startRefusal(tx.state, vm);
  if (refusal !== undefined) return refusal;
  // A new generation tells the outcome of this request from that of a stop which the guest has ignored.
  const next = isStopIgnored(tx.state, vm) ? { ...vm, generation: vm.generation + 1 } : vm;
  if (command.force === true) return forceRestart(tx, next);
  tx.put({ ...next, restarts: vm.restarts + 1 });
  tx.event(aboutVm(vm.name), 'RestartRequested', 'to be restarted');
  return done();
}

/** The VM with all its volumes marked to be kept. */
export function keepingVolumes(vm: Vm): Vm {
  if (vm.volumes === undefined) return vm;
  return { ...vm, volumes: vm.volumes.map((volume) => ({ ...volume, keep: true as const })) };
}

/** Whether all of its volumes are marked to be kept. */
export function keepsVolumes(vm: Vm): boolean {
  return vmVolumes(vm).every(({ keep }) => keep === true);
}

export function applyVmDelete(tx: Transaction, command: VmCommand<'vmDelete'>): Verdict {
  const vm = tx.state.vm(command.name);
  const shouldKeepVolumes = command.keepVolumes === true;
  // Deleting twice is fine, whatever index the second request names. It may still ask to keep the volumes.
  if (vm?.deleting === true) {
    if (!shouldKeepVolumes || keepsVolumes(vm)) return unchanged();
    tx.put(keepingVolumes(vm));
    return done();
  }
  const found = findTarget(tx, command);
  if ('refusal' in found) return found.refusal;
  const busy = busyRefusal(tx.state, found.vm, 'deletion');
  if (busy !== undefined) return busy;
  const next = shouldKeepVolumes ? keepingVolumes(found.vm) : found.vm;
  if (next.assignment === null) {
    removeVm(tx, next);
    tx.event(aboutVm(next.name), 'Deleted', 'deleted');
    return done();
  }
  tx.put({ ...next, deleting: true });
  tx.event(aboutVm(next.name), 'DeleteRequested', 'to be stopped and removed from its host');
  return done();
}

/** Deletes the record of a VM and releases its addresses. */
export function deleteVm(tx: Transaction, vm: Vm): void {
  tx.delete(vm);
  releaseAddresses(tx, vm);
}

/** Removes a VM from the state. Its volumes are kept or deleted as they are marked. */
export function removeVm(tx: Transaction, vm: Vm): void {
  deleteVm(tx, vm);
  releaseVolumes(tx, vm);
  markVmDeleted(tx, vm);
}
