/**
 * The reconciler of the runners that a standby host holds in advance. It copies missing runners (the action `hold`),
 * releases unneeded ones, and reports what it has. Pure: it decides from the current situation alone.
 */

import { STANDBY_BATCH, type StandbyReport } from '../../machine/standby/commands.ts';
import type { ClusterState } from '../../machine/state/state.ts';
import { isConfined } from '../../machine/user/guarded.ts';
import { isExpectedOn } from '../../model/move/move.ts';
import type { StandbyHost, StandbyProblem } from '../../model/standby/standby.ts';
import { type Vm, vmPriority } from '../../model/vm/vm.ts';
import { wantedBuild } from '../../model/vm/wanted-build.ts';
import { type HeldRunner, isBuiltAhead, NOT_COPIED, type StandbyAction } from '../../ports/standby.ts';
import { vouchedVm } from '../vm/vouched.ts';
import { driverVm } from '../vm/want.ts';

/** A failed copy is reported to the cluster only after this many attempts. */
const ATTEMPTS_BEFORE_REPORT = 3;
/** Maximum number of releases in progress. */
const RELEASES_MAX = 32;

/** The failed attempts at the last action for a VM. */
export interface StandbyFailure {
  /** Undefined for a release. */
  readonly runner: string | undefined;
  readonly problem: StandbyProblem;
  readonly attempts: number;
  /** Monotonic time of the next attempt. */
  readonly notBeforeMs: number;
}

/** Input of a reconciliation. Maps are by the name of the VM. */
export interface StandbyInput {
  readonly state: ClusterState;
  readonly hostId: number;
  readonly nowMs: number;
  /** The runners that the driver has found. */
  readonly held: ReadonlyMap<string, string>;
  readonly running: ReadonlyMap<string, StandbyAction>;
  /** The last failure for each VM. */
  readonly troubles: ReadonlyMap<string, StandbyFailure>;
  /** The VMs whose held runner a follow's Git commit still needs; see `ahead.ts`. */
  readonly ahead?: ReadonlySet<string>;
}

/** Result of a reconciliation. */
export interface StandbyWork {
  readonly actions: readonly StandbyAction[];
  /** What differs from the state. It fits into one command. */
  readonly reports: StandbyReport[];
  /** The VM whose copy is in progress and no longer needed. */
  readonly unwanted: string | undefined;
}

/** What the host must tell the cluster about a VM; undefined when the cluster knows it. */
function reportOf(vm: Vm, recorded: StandbyHost, { held, troubles }: StandbyInput): StandbyReport | undefined {
  const { name, uid } = vm;
  const wanted = wantedBuild(vm)?.runner;
  const has = isBuiltAhead(held.get(name)) ? undefined : held.get(name);
  const trouble = troubles.get(name);
  if (wanted !== undefined && has !== wanted) {
    const hasRecordedProblem = recorded.runner === wanted && recorded.problem !== undefined;
    // Report a copy that no host has sent only after several attempts, and any other failure at once.
    if (
      trouble?.runner === wanted &&
      (trouble.problem.reason !== NOT_COPIED || trouble.attempts >= ATTEMPTS_BEFORE_REPORT)
    ) {
      // Compare only the reason, because the message has numbers that change all the time.
      const isKnown = hasRecordedProblem && recorded.problem?.reason === trouble.problem.reason;
      return isKnown ? undefined : { name, uid, runner: wanted, problem: trouble.problem };
    }
    // A restarted daemon has forgotten its failures. The recorded problem stands until a new attempt has a result.
    if (hasRecordedProblem) return undefined;
  }
  if (recorded.runner === has && recorded.problem === undefined) return undefined;
  return has === undefined ? { name, uid } : { name, uid, runner: has };
}

/** Whether the VM is arriving on this host, so that the VM's directory may have no link to its runner yet. */
function isArriving(vm: Vm | undefined, hostId: number): boolean {
  if (vm === undefined || !isExpectedOn(vm, hostId) || vm.power !== 'running' || vm.deleting) return false;
  // During a move, the status is still that of the old host.
  if (vm.assignment?.hostId !== hostId) return true;
  return vm.status.currentRunner === undefined || vm.status.phase === 'building';
}

/** A runner that this host must still copy. */
interface MissingRunner extends HeldRunner {
  readonly vm: Vm;
  readonly attempts: number;
  readonly priority: number;
}

/**
 * Whether `a` is copied before `b`. Fewer failed attempts come first, so that a failing runner does not starve the
 * others. Then priority and name decide.
 */
function comesFirst(a: MissingRunner, b: MissingRunner): boolean {
  return (a.attempts - b.attempts || b.priority - a.priority || (a.name < b.name ? -1 : 1)) < 0;
}

/**
 * Returns the action that copies and holds a runner. No runner is copied from a confined host, so this host may have to
 * build it.
 */
function holdAction({ state, hostId }: StandbyInput, { vm, name, runner }: MissingRunner): StandbyAction {
  const own = vouchedVm(state, hostId, vm, driverVm(vm, 0));
  // `claimed` is a build that only an agent host vouches for.
  const mayBuild = own.claimed !== undefined || (vm.assignment !== null && isConfined(state, vm.assignment.hostId));
  return { type: 'hold', name, runner, ...(mayBuild && { vm: own }) };
}

/** The runner of a VM that this host should copy; undefined when there is none. */
function runnerToCopy({ hostId, held }: StandbyInput, vm: Vm): string | undefined {
  const runner = wantedBuild(vm)?.runner;
  // On its own host, the VM's build fetches the runner at full speed.
  return runner === held.get(vm.name) || vm.assignment?.hostId === hostId ? undefined : runner;
}

/** A candidate for the next copy; undefined while the VM has an action in progress or waits for a retry. */
function dueCopy({ nowMs, running, troubles }: StandbyInput, vm: Vm, runner: string): MissingRunner | undefined {
  const { name } = vm;
  const trouble = troubles.get(name)?.runner === runner ? troubles.get(name) : undefined;
  if (running.has(name) || nowMs < (trouble?.notBeforeMs ?? nowMs)) return undefined;
  return { vm, name, runner, attempts: trouble?.attempts ?? 0, priority: vmPriority(vm) };
}

/** Returns the actions that release the runners of VMs for which this host is no longer a standby host. */
function releaseActions(
  { state, hostId, nowMs, held, running, troubles, ahead }: StandbyInput,
  standbyVms: ReadonlySet<string>,
): StandbyAction[] {
  const actions: StandbyAction[] = [];
  for (const name of held.keys()) {
    if (running.size + actions.length >= RELEASES_MAX) break;
    const isNeeded = isBuiltAhead(held.get(name))
      ? ahead?.has(name)
      : standbyVms.has(name) || isArriving(state.vm(name), hostId);
    if (isNeeded || running.has(name)) continue;
    const trouble = troubles.get(name);
    // Only a failed release delays the next one. A failed copy, which names a runner, does not.
    if (trouble?.runner !== undefined || nowMs >= (trouble?.notBeforeMs ?? nowMs))
      actions.push({ type: 'release', name });
  }
  return actions;
}

/** Runs one reconciliation. Its cost grows with the number of VMs that this host stands by for. */
export function reconcileStandby(input: StandbyInput): StandbyWork {
  const { state, hostId, running } = input;
  const names = state.indexes.standbyOn(hostId);
  const reports: StandbyReport[] = [];
  const copy = [...running.values()].find((action) => action.type === 'hold');
  let isCopyWanted = false;
  let next: MissingRunner | undefined;
  for (const name of names) {
    const vm = state.vm(name);
    const known = vm?.standbyHosts?.find((one) => one.hostId === hostId);
    if (vm === undefined || known === undefined) continue;
    const report = reports.length < STANDBY_BATCH ? reportOf(vm, known, input) : undefined;
    if (report !== undefined) reports.push(report);
    const runner = runnerToCopy(input, vm);
    if (runner === undefined) continue;
    isCopyWanted ||= copy?.name === name && copy.runner === runner;
    const missing = dueCopy(input, vm, runner);
    if (missing !== undefined && (next === undefined || comesFirst(missing, next))) next = missing;
  }
  const actions = releaseActions(input, names).filter(({ name }) => name !== next?.name);
  if (copy === undefined && next !== undefined) actions.push(holdAction(input, next));
  return { actions, reports, unwanted: isCopyWanted ? undefined : copy?.name };
}
