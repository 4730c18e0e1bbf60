/**
 * Decides what a deploy does next for one object. Each object has its own requests, so that one that is refused holds
 * up no other.
 */

import type { Declaration } from '../api/collection-routes.ts';
import type { HandOver, HostGuest } from '../api/deploy-routes.ts';
import { presentDeclaration, volumeChanges } from '../collection/described.ts';
import { pruneSteps, stepsTowards } from '../collection/steps.ts';
import {
  type Declarable,
  findDeclarable,
  isDeleting,
  membersOf,
  type Reference,
  settingsDigest,
} from '../machine/collection/members.ts';
import { declaringHost, hasLeftBuild, owningHost } from '../machine/deploy/owners.ts';
import type { ClusterState } from '../machine/state/state.ts';
import { needsBuild } from '../machine/vm/spec-changes.ts';
import { awaitingStart } from '../machine/vm/split-update.ts';
import { type Deploy, type DeployedObject, declaredIn, hostCollection } from '../model/deploy/deploy.ts';
import type { Host } from '../model/host/host.ts';
import { wantedSpec, withFieldsOf } from '../model/pending/pending.ts';
import { guestAttribute, withNamedGuest } from '../model/vm/flake-attribute.ts';
import { isPrebuilt, type Vm } from '../model/vm/vm.ts';
import { awaitsTakeOver, bindingPlaces, isSharedFolder } from '../model/volume/vm-data.ts';
import type { DeployRequest } from '../ports/deploy.ts';

/** Names a request among those of one object. `build` applies only a guest's build, after its settings were refused. */
export type RequestName = DeployRequest['type'] | 'build';

/** What comes next for an object. `done` has a `problem` if the object is not as declared. */
export type DeployStep =
  | { readonly type: 'request'; readonly name: RequestName; readonly request: DeployRequest }
  | { readonly type: 'wait' }
  | { readonly type: 'done'; readonly problem?: string | undefined; readonly awaitsHost?: true };

/** All that the step of an object depends on. */
export interface StepInput {
  readonly state: ClusterState;
  readonly host: Host;
  readonly deploy: Deploy;
  readonly handOver: HandOver;
  /** The object's requests that have ended: null if one has succeeded, or else its refusal. */
  readonly answers: ReadonlyMap<RequestName, string | null>;
  /** Whether it still waits for a guest that boots. */
  readonly isPatient: boolean;
  /** Whether the host has just booted, and with it its guests. */
  readonly isAfterBoot: boolean;
}

type DeclaredVm = Extract<Declaration, { kind: 'vm' }>;

/** The fields of a spec that come from the guest's own configuration. */
const BUILD_FIELDS = ['source.ref', 'source.attribute', 'source.prebuilt', 'vcpu', 'memoryMib'];

const WAIT: DeployStep = { type: 'wait' };
const DONE: DeployStep = { type: 'done' };

/** Sends a request, unless it has had its answer. Then the object is done, and `otherwise` is its problem after a success. */
function once({ answers }: StepInput, name: RequestName, request: DeployRequest, otherwise?: string): DeployStep {
  return answers.has(name)
    ? { type: 'done', problem: answers.get(name) ?? otherwise }
    : { type: 'request', name, request };
}

function applying(
  { host, handOver }: StepInput,
  objects: Declaration[],
  take: boolean,
  remove?: Reference[],
): DeployRequest {
  const body = { objects, take, prune: false, ...(remove && { remove }) };
  return { type: 'apply', collection: hostCollection(host.name), body, yes: handOver.yes };
}

/** Whether an apply would change nothing. */
function isAsDeclared(state: ClusterState, stored: Declarable | undefined, declared: Declaration): boolean {
  if (stored === undefined || stored.collection?.digest !== settingsDigest(stored)) return false;
  if (declared.kind === 'vm' && volumeChanges(state, declared).length > 0) return false;
  const steps = stepsTowards(state, declared, () => '');
  return typeof steps !== 'string' && steps.length === 0;
}

/** Whether a VM outside all collections is this host's guest: an earlier adoption, or the restore of its backup. */
function isSameGuest(host: Host, vm: Vm): boolean {
  const { source } = withNamedGuest(vm);
  if (source.kind !== 'flake') return false;
  const isAdoptedHere = vm.assignment?.hostId === host.id && vm.adoptedAt === vm.assignment.epoch;
  return isAdoptedHere || isPrebuilt(source) || source.attribute === guestAttribute(host.name, vm.name);
}

/** Why this host may not set a stored VM or set, if it may not. */
function ownerProblem({ state, host, handOver }: StepInput, stored: Declarable): DeployStep | undefined {
  if (handOver.take || stored.collection?.name === hostCollection(host.name)) return undefined;
  const other = declaringHost(state, stored);
  if (other !== undefined) {
    const problem = `the configuration of ${other.name} has it too: remove it there and deploy ${other.name}, or give this one another name`;
    return { type: 'done', problem, awaitsHost: true };
  }
  if (owningHost(state, stored) !== undefined) return undefined;
  const isFree = stored.kind === 'vm' && (stored.collection === undefined || isPrebuilt(stored.spec.source));
  if (isFree && isSameGuest(host, stored)) return undefined;
  const whose =
    stored.collection === undefined ? 'was made by hand' : `belongs to collection ${stored.collection.name}`;
  const problem = `the cluster has one of this name that ${whose}: give this one another name, or take that over with \`n3xctl host deploy --take\``;
  return { type: 'done', problem };
}

/** Brings a VM that another host has declared to this one, with its data. Undefined once it is here. */
function moveStep(input: StepInput, vm: Vm): DeployStep | undefined {
  const { host } = input;
  if (vm.volumeTransfer !== undefined || vm.moving !== undefined) return WAIT;
  if (vm.assignment === null || vm.assignment.hostId === host.id) return undefined;
  const { name } = vm;
  // A folder that may be the host's stays, and the refusal of the move says what to do about it.
  const paths = bindingPlaces(vm).flatMap((place) =>
    place.role === 'host' || isSharedFolder(vm, place) ? [] : place.path,
  );
  const step =
    paths.length > 0
      ? once(
          input,
          'adoptVolumes',
          { type: 'adoptVolumes', name, paths },
          vm.transferFailure?.message ?? 'it has new data',
        )
      : once(
          input,
          'migrate',
          { type: 'migrate', name, host: host.name },
          vm.moveFailure?.message ?? 'its move was cancelled',
        );
  if (step.type !== 'done') return step;
  const where = input.state.host(vm.assignment.hostId)?.name ?? 'its host';
  return { type: 'done', problem: `it stays on ${where} with its data: ${step.problem}` };
}

/** A guest that boots may ignore a request to shut down, and has no build to return to before it was ready. */
function isBooting({ state, isPatient }: StepInput, { power, status, assignment }: Vm): boolean {
  const isUnderWay = status.phase === 'starting' || status.phase === 'building';
  return isPatient && power === 'running' && isUnderWay && state.host(assignment?.hostId)?.reachable === true;
}

/** With microvm.nix, a reboot of the host starts each guest's newest build, whatever its `restartIfChanged` says. */
function afterApplyStep(input: StepInput, vm: Vm): DeployStep {
  const isDue =
    input.isAfterBoot && vm.assignment?.hostId === input.host.id && awaitingStart(vm).includes('source.ref');
  if (!isDue || vm.power !== 'running') return DONE;
  return isBooting(input, vm) ? WAIT : once(input, 'restart', { type: 'restart', name: vm.name });
}

/** Applies a guest of the host that is a VM already. If its settings are refused, it still gets its build. */
function updateStep(input: StepInput, vm: Vm, declared: DeclaredVm): DeployStep {
  const { state, host, answers } = input;
  const isMember = vm.collection?.name === hostCollection(host.name);
  const refusal = answers.get('apply');
  if (refusal === null || (isMember && isAsDeclared(state, vm, declared))) return afterApplyStep(input, vm);
  if (!declared.atNextStart && needsBuild(vm.spec, declared.spec) && !answers.has('build') && isBooting(input, vm))
    return WAIT;
  if (refusal === undefined) return once(input, 'apply', applying(input, [declared], true));
  const { kind, name, power, atNextStart } = declared;
  const spec = withFieldsOf(declared.spec, BUILD_FIELDS, wantedSpec(vm));
  const step = once(input, 'build', applying(input, [{ kind, name, power, atNextStart, spec }], true));
  return step.type === 'done' ? { type: 'done', problem: refusal } : step;
}

/** Whether another host has recorded the adoption of a guest, and nothing has followed. Such a VM can neither start nor move. */
function isAbandoned({ host }: StepInput, vm: Vm): boolean {
  const isUnknown = vm.collection === undefined && vm.volumes === undefined && awaitsTakeOver(vm);
  return isUnknown && vm.assignment?.hostId !== host.id;
}

/** Forgets an abandoned VM, so that this host can adopt its own guest. First the other host must say that it has no files. */
function abandonedStep(input: StepInput, vm: Vm): DeployStep {
  const { name, modifiedIndex: ifModifiedIndex, status, releasing } = vm;
  if (input.isPatient && (releasing === true || status.reason === 'Adopted')) return WAIT;
  const where = input.state.host(vm.assignment?.hostId)?.name ?? 'another host';
  const problem = `${where} has not finished its adoption: run \`n3xctl vm adopt ${name}\` there, and deploy again`;
  if (status.reason !== 'Gone' || releasing === true) return { type: 'done', problem };
  return once(input, 'release', { type: 'release', name, ifModifiedIndex }, problem);
}

function hostGuestStep(input: StepInput, entry: DeployedObject, guest: HostGuest, declared: DeclaredVm): DeployStep {
  const { state, host, deploy, handOver } = input;
  const vm = state.vm(declared.name);
  // The same switch may have restarted n3xd, and until that is over the cluster gives the host no VM.
  const isArriving = vm === undefined || entry.change === 'moved';
  if (isArriving && input.isPatient && (host.restarting ?? host.shutdownIndex) !== undefined) return WAIT;
  if (vm === undefined || (vm.assignment?.hostId === host.id && !input.answers.has('adopt') && awaitsTakeOver(vm))) {
    const request = { type: 'adopt', guest, declared: declared.spec, take: handOver.take } as const;
    return once(input, 'adopt', request, 'somebody has deleted it');
  }
  const notAdopted = input.answers.get('adopt');
  const blocked =
    ownerProblem(input, vm) ??
    (isAbandoned(input, vm) ? abandonedStep(input, vm) : undefined) ??
    (entry.change === 'moved' ? moveStep(input, vm) : undefined);
  if (blocked !== undefined) return blocked;
  if (typeof notAdopted === 'string' && awaitsTakeOver(vm)) return { type: 'done', problem: notAdopted };
  if (deploy.isRepeat && entry.change === undefined && hasLeftBuild(state, entry)) return DONE;
  const starts = entry.change !== undefined && guest.autostart;
  const wanted = starts ? { ...declared, power: declared.power ?? 'running' } : declared;
  return vm.volumeTransfer === undefined ? updateStep(input, vm, wanted) : WAIT;
}

/** The next step for an object that the host declares. */
export function declaredStep(input: StepInput, declared: Declaration): DeployStep {
  const { state, host, deploy, handOver } = input;
  const entry: DeployedObject = declaredIn(deploy, declared) ?? { kind: declared.kind, name: declared.name };
  const guest = declared.kind === 'vm' ? handOver.guests.find(({ name }) => name === declared.name) : undefined;
  if (declared.kind === 'vm' && guest !== undefined) return hostGuestStep(input, entry, guest, declared);
  const stored = findDeclarable(state, declared);
  if (declared.kind !== 'vm' && declared.kind !== 'vmset') {
    // Several hosts may declare the same object, through a module that they share. The last deploy wins.
    if (declaringHost(state, declared) !== undefined && isAsDeclared(state, stored, declared)) return DONE;
    return once(input, 'apply', applying(input, [declared], handOver.take || owningHost(state, stored) !== undefined));
  }
  const blocked = stored && ownerProblem(input, stored);
  if (blocked !== undefined) return blocked;
  const wanted = entry.change ? { ...declared, power: declared.power ?? 'running' } : declared;
  if (stored?.collection?.name === hostCollection(host.name) && isAsDeclared(state, stored, wanted)) return DONE;
  return once(input, 'apply', applying(input, [wanted], true));
}

/** The next step for a VM or set that the host no longer declares. It stops, unless another host has taken it. */
export function removedStep(input: StepInput, object: Reference): DeployStep {
  const stored = findDeclarable(input.state, object);
  if (stored === undefined || owningHost(input.state, stored)?.id !== input.host.id) return DONE;
  const present = presentDeclaration(stored);
  if ((present.kind !== 'vm' && present.kind !== 'vmset') || present.power === 'stopped') return DONE;
  if (stored.kind === 'vm' && isBooting(input, stored)) return WAIT;
  return once(input, 'apply', applying(input, [{ ...present, power: 'stopped' }], false));
}

/** The objects of a host's collection that no host declares. */
export function undeclaredMembers(state: ClusterState, host: Host): Reference[] {
  const hosts = [...state.hosts()];
  return membersOf(state, hostCollection(host.name))
    .filter((one) => hosts.every(({ deploy }) => declaredIn(deploy, one) === undefined))
    .map(({ kind, name }) => ({ kind, name }));
}

/** The next step for an object that `--prune` deletes. */
export function pruneStep(input: StepInput, object: Reference): DeployStep {
  const stored = findDeclarable(input.state, object);
  if (stored === undefined || isDeleting(stored)) return DONE;
  const steps = pruneSteps(input.state, stored);
  if (typeof steps === 'string') return { type: 'done', problem: steps };
  return once(input, 'apply', applying(input, [], false, [object]), 'it is protected, or still in use');
}
