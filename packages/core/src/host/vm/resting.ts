/**
 * Lets the reconciler skip the VMs in which nothing happens (`docs/internals/decisions/rest.md`). A VM rests if its last
 * step had no result, and neither the time nor another VM can change that. It is skipped until one of the step's inputs
 * changes.
 */

import { successorsOf } from '../../machine/start-order/graph.ts';
import { isConfined } from '../../machine/user/guarded.ts';
import { awaitsImages } from '../../model/image/image-uses.ts';
import { restartOf } from '../../model/vm/care.ts';
import type { Vm } from '../../model/vm/vm.ts';
import type { ObservedVm } from '../../ports/driver.ts';
import { isMigrationUnderWay } from '../../ports/live.ts';
import { FULL_PASS_MS } from '../worker.ts';
import { reconcileAssigned } from './assigned.ts';
import { isOnTrial, runsBuild } from './build-trial.ts';
import type { Pass } from './pass.ts';

/** Whether a guest runs as it should, and has nothing on trial. */
function runsSteadily(vm: Vm, found: ObservedVm): boolean {
  const { managed, ready, unhealthy, frozen, runState, lastSwitch, transfer } = found;
  if (!ready || unhealthy === true || frozen === true || runState !== undefined) return false;
  if ((lastSwitch !== undefined && lastSwitch.phase !== 'kept') || isMigrationUnderWay(transfer)) return false;
  return managed?.restarts === vm.restarts && runsBuild(vm, found) && !isOnTrial(vm);
}

/** Whether the step of a VM stays the same while only the clocks and the lease change. */
function isTimeless({ input, misnamed }: Pass, vm: Vm, found: ObservedVm | undefined): boolean {
  const { name, status, power } = vm;
  if (status.phase !== power || status.reason !== '' || vm.deleting || misnamed.has(vm.uid)) return false;
  if ((vm.moving ?? vm.fenceChange ?? vm.stoppedForRestore ?? vm.releasing) !== undefined) return false;
  if (input.inFlight.has(name) || input.backoff.stale(name) || input.backoff.isWaiting(name, input.nowMs)) return false;
  if (found === undefined) return power === 'stopped' && vm.adoptedAt !== vm.assignment?.epoch;
  const { managed } = found;
  // The status counts the restarts within a window of time.
  const windowStartMs = input.bootMs - restartOf(vm.spec).windowSeconds * 1000;
  if (managed?.uid !== vm.uid || managed.again?.some((atMs) => atMs > windowStartMs)) return false;
  return found.process === undefined ? power === 'stopped' : power === 'running' && runsSteadily(vm, found);
}

/** Whether the step of a timeless VM also reads other VMs, or what other workers have found. */
function readsOthers({ input: { state }, lost }: Pass, vm: Vm, found: ObservedVm | undefined): boolean {
  if (found === undefined && (awaitsImages(vm) || vm.clonedFrom !== undefined)) return true;
  return lost.has(vm.uid) || vm.foundVolumes !== undefined || successorsOf(state, vm).length > 0;
}

/** What the steps of all resting VMs read, apart from their own VM and its observation. */
function sharedInputs({ input: { state, hostId, facts, volumes, isAlone } }: Pass): readonly unknown[] {
  // The reports of a confined host are compared with what the others have vouched for.
  const vouching = isConfined(state, hostId) ? state.index : undefined;
  const images = state.table('image').version;
  return [state, state.cluster, state.host(hostId), images, vouching, facts, volumes.unreadable?.join(), isAlone];
}

function countResults({ result }: Pass): number {
  let count = 0;
  for (const list of Object.values(result)) count += list.length;
  return count;
}

/** The resting VMs of one host. */
export class RestingVms {
  /** Whether time alone changes the step of no assigned VM, as of the last pass. */
  areAllTimeless = false;
  /** The VMs that counted as resting in the last pass, although their step had a result. That is a bug. */
  missed: string[] = [];
  readonly #checksSkips: boolean;
  /** The observation with which each VM rests. */
  #resting = new WeakMap<Vm, ObservedVm | undefined>();
  #shared: readonly unknown[] = [];
  #nextFullPassMs = Number.NEGATIVE_INFINITY;

  /** With `checksSkips`, each pass is a full one. */
  constructor(checksSkips = false) {
    this.#checksSkips = checksSkips;
  }

  /** The monotonic time from which the next pass skips no VM. */
  get nextFullPassMs(): number {
    return this.#nextFullPassMs;
  }

  /** Adds the steps of the VMs that are assigned to the host. */
  reconcile(pass: Pass): void {
    const { state, hostId, nowMs, inFlight } = pass.input;
    const shared = sharedInputs(pass);
    if (shared.some((part, at) => part !== this.#shared[at])) this.#resting = new WeakMap();
    this.#shared = shared;
    const isFull = this.#checksSkips || nowMs >= this.#nextFullPassMs;
    if (nowMs >= this.#nextFullPassMs) this.#nextFullPassMs = nowMs + FULL_PASS_MS;
    this.areAllTimeless = true;
    this.missed = [];
    for (const vm of state.vmsOnHost(hostId)) {
      const found = pass.observed.get(vm.name);
      const isSame = this.#resting.get(vm) === found && this.#resting.has(vm);
      const rests = isSame && !inFlight.has(vm.name) && !pass.misnamed.has(vm.uid) && !readsOthers(pass, vm, found);
      if (rests && !isFull) continue;
      if (this.#step(pass, vm, found) && rests) this.missed.push(vm.name);
    }
  }

  /** Adds the step of a VM, and notes whether the VM rests. Returns whether the step has a result. */
  #step(pass: Pass, vm: Vm, found: ObservedVm | undefined): boolean {
    const mayRest = isTimeless(pass, vm, found);
    const before = mayRest || this.#resting.has(vm) ? countResults(pass) : undefined;
    reconcileAssigned(pass, vm);
    const hasResult = before !== undefined && countResults(pass) > before;
    if (mayRest && !hasResult && !readsOthers(pass, vm, found)) this.#resting.set(vm, found);
    else this.#resting.delete(vm);
    this.areAllTimeless &&= mayRest;
    return hasResult;
  }
}
