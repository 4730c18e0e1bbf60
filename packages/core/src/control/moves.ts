/**
 * Moves VMs off hosts that are being drained, and cancels moves whose targets are no longer available. All decisions
 * follow from the state alone, so a new leader continues where the last one stopped.
 */

import { firstFew } from '../base/first-few.ts';
import { rotated, rotatedBySeed } from '../base/in-turn.ts';
import { catchingUp } from '../machine/mirror/take-over.ts';
import { emptying, isLeavingAnyway, loadsWithout, whyMustStay } from '../machine/move/moving.ts';
import { transientObstacle } from '../machine/move/obstacles.ts';
import { olderSourceProblem } from '../machine/move/older-source.ts';
import { vmsToDrain } from '../machine/move/parked.ts';
import { startProblem, unstartedFrom } from '../machine/move/starts.ts';
import { mustGoBack } from '../machine/move/way-back.ts';
import { misfits } from '../machine/placement/fit.ts';
import { describeMisfit } from '../machine/placement/fit-text.ts';
import { misfitsOfReturn } from '../machine/placement/return.ts';
import { respectsSetLimits, spareBlocker } from '../machine/set/spare.ts';
import type { ClusterState } from '../machine/state/state.ts';
import { type Drain, isDraining } from '../model/host/drain.ts';
import type { Host } from '../model/host/host.ts';
import { delaysDrain, type MoveCause, moveOf } from '../model/move/move.ts';
import { formerEpoch } from '../model/vm/frozen.ts';
import type { Vm } from '../model/vm/vm.ts';
import { type Effort, searchesPerPass } from '../scheduler/effort.ts';
import { PassLoads } from '../scheduler/loads.ts';
import { type Relocation, relocate } from '../scheduler/relocation.ts';
import type { Decision, LeaderView } from './decision.ts';

type View = Pick<LeaderView, 'selfId' | 'wallMs' | 'inFlight'>;

const PREFIX = 'move/';

/** Maximum number of VMs that are examined per host in one pass. The cost of each grows with the number of hosts. */
export const EXAMINED_PER_HOST = 64;

/** The same limit for a host whose VMs fitted nowhere when last examined. */
export const EXAMINED_WHEN_STUCK = 8;

/** Time in ms after which the next VMs are examined, if a host has many. */
export const TURN_MS = 1_000;

/** Time in ms for which a new drain waits for a VM that can soon migrate live. */
const LIVE_WAIT_MS = 60_000;
/**
 * Time in ms for which a new drain waits for a VM whose mirror peer is resynchronising, as it does after its own turn
 * in a rollout.
 */
const RESYNC_WAIT_MS = 3_600_000;
/** Maximum number of VMs named in a note. */
const NAMED_MAX = 8;

function byName(a: Vm, b: Vm): number {
  return a.name < b.name ? -1 : 1;
}

/** Cancels moves that cannot succeed. */
function planCancellations(state: ClusterState): Decision[] {
  const decisions: Decision[] = [];
  for (const name of state.indexes.moving) {
    const vm = state.vm(name);
    const move = vm === undefined ? undefined : moveOf(vm);
    if (vm === undefined || move?.targetId === undefined || vm.deleting) continue;
    const target = state.host(move.targetId);
    const targetMisfits = target === undefined ? [] : misfits(vm, target, loadsWithout(state, vm));
    if (target !== undefined && targetMisfits.length === 0) continue;
    const reason = `${target?.name ?? 'its target'} ${targetMisfits.map(describeMisfit).join(' and ') || 'has left'}`;
    const command = {
      type: 'vmMoveCancel',
      name,
      uid: vm.uid,
      index: move.index,
      reason: reason.slice(0, 256),
    } as const;
    decisions.push({ type: 'command', key: `${PREFIX}${name}/cancel`, command });
  }
  return decisions;
}

/** Moves the guests back that did not come up after a move, once their former hosts can take them. */
function planWaysBack(state: ClusterState, { wallMs }: View): Decision[] {
  return [...state.indexes.withWayBack].sort().flatMap((name): Decision | [] => {
    const vm = state.vm(name);
    const target = state.host(vm?.wayBack?.hostId);
    if (vm === undefined || target === undefined || !mustGoBack(vm) || recentFailure(vm, wallMs) !== undefined)
      return [];
    const { hostId, epoch = 0 } = vm.assignment ?? {};
    const isHeld = state.host(hostId)?.reachable !== true || whyMustStay(state, vm, 'migrate') !== undefined;
    if (isHeld || misfits(vm, target, loadsWithout(state, vm)).length > 0) return [];
    const command = {
      type: 'vmMove',
      name,
      uid: vm.uid,
      epoch,
      cause: 'migrate',
      targetId: target.id,
      way: 'cold',
    } as const;
    return { type: 'command', key: PREFIX + name, command };
  });
}

/** What one pass over all hosts has decided so far. */
interface Pass {
  /** The loads of the hosts, including the moves that this pass has planned. */
  readonly loads: PassLoads;
  /** Names of the VMs that it moves. */
  readonly planned: Set<string>;
  /** How many more searches for a host this pass may make. */
  readonly effort: Effort;
}

function newPass(state: ClusterState): Pass {
  return { loads: new PassLoads(state), planned: new Set(), effort: { searches: searchesPerPass(state) } };
}

/** The result of one pass over the VMs of a host. */
interface Progress {
  readonly moves: readonly Decision[];
  /** The examined VMs that fit nowhere else, with reasons. */
  readonly stuck: readonly string[];
  /** The sets that can spare an examined VM only once other members are ready. */
  readonly awaited: ReadonlySet<string>;
  /** Number of VMs that have left, and have not started yet. */
  readonly unstarted: number;
  /** The VMs that have left and fail to start, with reasons. */
  readonly failed: readonly string[];
  /** Number of VMs that are not moving, whether examined or not. */
  readonly rest: number;
  /** Whether any VM is moving, or will move without anybody's help. */
  readonly isProgressing: boolean;
  /** Whether all VMs were examined. */
  readonly isWhole: boolean;
}

/**
 * The VMs to examine in this pass. If there are many, they take turns. `left` is the number of VMs still on the host.
 */
function toExamine(vms: readonly Vm[], drain: Drain, left: number, wallMs: number): readonly Vm[] {
  // If all VMs were stuck and nothing has changed, they probably still are.
  const limit = drain.outcome === 'stuck' && drain.left === left ? EXAMINED_WHEN_STUCK : EXAMINED_PER_HOST;
  if (vms.length <= limit) return vms;
  return rotated(vms, Math.floor(Math.max(0, wallMs) / TURN_MS) * limit).slice(0, limit);
}

/** Describes the failure if the VM's last move failed recently. Otherwise returns undefined. */
function recentFailure({ name, moveFailure: failure }: Vm, wallMs: number): string | undefined {
  const isRecent = failure !== undefined && delaysDrain(failure, wallMs);
  return isRecent ? `${name} (failed to move: ${failure.message})` : undefined;
}

/** What a pass has decided so far for one draining host. */
interface HostPlan {
  readonly state: ClusterState;
  readonly drain: Drain;
  readonly pass: Pass;
  readonly view: View;
  readonly moves: Decision[];
  readonly stuck: string[];
  readonly awaited: Set<string>;
  /** Names of the VMs that move in groups. */
  readonly grouped: Set<string>;
  /** How many more VMs may begin to move. */
  room: number;
  /**
   * Whether a VM only waits briefly: until it can migrate live, its mirror peer is in sync, or it is back on its former
   * host.
   */
  awaitsVm: boolean;
}

/** Plans the moves off one draining host, and summarises its progress. */
function planHost(state: ClusterState, host: Host, drain: Drain, pass: Pass, view: View): Progress {
  const unstarted = unstartedFrom(state, host.id);
  const failed = unstarted.flatMap((vm) => {
    const problem = startProblem(state, vm);
    return problem === undefined ? [] : `${vm.name} ${problem}`;
  });
  // A moved VM counts against `parallel` until it starts. Otherwise all VMs would be stopped before the first failure
  // shows.
  const starting = unstarted.length - failed.length;
  const room = drain.parallel - emptying(state, host.id) - starting;
  const all = vmsToDrain(state, host).sort(byName);
  const candidates = all.filter((vm) => moveOf(vm) === undefined && !isLeavingAnyway(vm));
  const examined = toExamine(candidates, drain, all.length, view.wallMs);
  const plan: HostPlan = {
    state,
    drain,
    pass,
    view,
    moves: [],
    stuck: [],
    awaited: new Set(),
    grouped: new Set(),
    room,
    awaitsVm: false,
  };
  for (const vm of examined) {
    if (plan.room <= 0 || vm.assignment === null) break;
    if (!plan.grouped.has(vm.name)) planVm(plan, vm, vm.assignment.epoch);
  }
  const { moves, stuck, awaited, grouped, awaitsVm } = plan;
  const isProgressing =
    moves.length > 0 || all.length > candidates.length || awaited.size > 0 || starting > 0 || awaitsVm;
  const singleMoves = moves.length - moves.filter(isTogether).length;
  const rest = candidates.length - singleMoves - grouped.size;
  const isWhole = examined.length === candidates.length;
  return { moves, stuck, awaited, unstarted: unstarted.length, failed, rest, isProgressing, isWhole };
}

/**
 * For a VM that found no host: returns the name of its mirror peer if that is still resynchronising, so that the VM can
 * move there soon.
 */
export function resyncingPeer(
  state: ClusterState,
  vm: Vm,
  { reason }: Relocation & { type: 'stuck' },
): string | undefined {
  return reason === 'Stays' || reason === 'Pinned' || reason === 'Manual' ? undefined : catchingUp(state, vm);
}

/**
 * Whether a VM that is stored without a host is about to be reassigned to its former host, where its frozen process
 * resumes. It moves only after that.
 */
function isReturning(state: ClusterState, { name, assignment }: Vm): boolean {
  const vm = state.vm(name);
  const host = state.host(assignment?.hostId);
  if (vm === undefined || host === undefined || formerEpoch(vm, host.id) === undefined) return false;
  return misfitsOfReturn(vm, host, state.indexes).length === 0;
}

/** Plans the move of one VM, or notes why it stays. */
function planVm(plan: HostPlan, vm: Vm, epoch: number): void {
  const { state, drain, stuck } = plan;
  const { loads, effort } = plan.pass;
  // `by` is the host that compares the targets, which the move records.
  const { wallMs, selfId: by } = plan.view;
  const failure = recentFailure(vm, wallMs);
  if (failure !== undefined) {
    stuck.push(failure);
    return;
  }
  const mayWaitForLive = drain.mode === 'drain' && Math.abs(wallMs - drain.startedAtMs) < LIVE_WAIT_MS;
  if ((mayWaitForLive && transientObstacle(state, vm) !== undefined) || isReturning(state, vm)) {
    plan.awaitsVm = true;
    return;
  }
  effort.searches -= 1;
  const goal = relocate(state, vm, drain.mode, loads);
  const mayWaitForResync = drain.mode === 'drain' && Math.abs(wallMs - drain.startedAtMs) < RESYNC_WAIT_MS;
  if (goal.type === 'stuck' && mayWaitForResync && resyncingPeer(state, vm, goal) !== undefined) {
    plan.awaitsVm = true;
  } else if (goal.type === 'stuck') {
    stuck.push(`${vm.name} ${goal.message}`);
  } else if (goal.type === 'together') {
    planGroup(plan, vm, goal);
  } else if (claimIfSetsAllow(plan, vm, [vm])) {
    const target =
      goal.type === 'to'
        ? { targetId: goal.host.id, weighing: goal.weigh(by), ...safeWay(state, [vm], goal.host) }
        : {};
    if (goal.type === 'to') loads.reserve(vm, goal.host.id);
    const command = { type: 'vmMove', name: vm.name, uid: vm.uid, epoch, cause: drain.mode, ...target } as const;
    plan.moves.push({ type: 'command', key: PREFIX + vm.name, command });
    plan.room -= 1;
  }
}

/** Makes a move offline if a live one could lose writes. */
function safeWay(state: ClusterState, vms: readonly Vm[], target: Host): { way?: 'cold' } {
  return vms.some((vm) => olderSourceProblem(state, vm, target) !== undefined) ? { way: 'cold' } : {};
}

/** Plans the move of `vm` with the VMs that it must stay near. */
function planGroup(plan: HostPlan, vm: Vm, goal: Relocation & { type: 'together' }): void {
  const { drain, pass, moves, stuck, grouped, room } = plan;
  const { wallMs, selfId: by } = plan.view;
  const failures = goal.vms.flatMap((one) => recentFailure(one, wallMs) ?? []);
  if (failures.length > 0) {
    stuck.push(`${vm.name} can only move together with ${failures.join(', ')}`);
    return;
  }
  // A group larger than the limit moves when no other VM is moving.
  if (goal.vms.length > room && room < drain.parallel) return;
  if (!claimIfSetsAllow(plan, vm, goal.vms)) return;
  moves.push(moveTogether(plan.state, goal, drain.mode, by));
  for (const one of goal.vms) {
    pass.loads.reserve(one, goal.host.id);
    grouped.add(one.name);
  }
  plan.room -= goal.vms.length;
}

/** Counts these VMs as moving if their sets can spare them. Otherwise records why `vm` waits, and returns false. */
function claimIfSetsAllow(
  { state, drain, pass: { planned }, stuck, awaited }: HostPlan,
  vm: Vm,
  vms: readonly Vm[],
): boolean {
  const isMovingOrPlanned = ({ name, moving }: Vm) => moving !== undefined || planned.has(name);
  const blocker = respectsSetLimits(drain.mode) ? spareBlocker(state, vms, isMovingOrPlanned) : undefined;
  if (blocker === undefined) for (const { name } of vms) planned.add(name);
  else if (blocker.isStuck) stuck.push(`${vm.name} waits, because ${blocker.message}`);
  else awaited.add(blocker.set);
  return blocker === undefined;
}

/** The command that moves several VMs together. */
function moveTogether(
  state: ClusterState,
  goal: Relocation & { type: 'together' },
  cause: MoveCause,
  by: number,
): Decision {
  const weighings = goal.weigh(by);
  const moves = goal.vms.map(({ name, uid, assignment }, at) => {
    const weighing = weighings[at];
    return { name, uid, epoch: assignment?.epoch ?? 0, ...(weighing === undefined ? {} : { weighing }) };
  });
  const way = safeWay(state, goal.vms, goal.host);
  const command = { type: 'vmMoveTogether', cause, targetId: goal.host.id, moves, ...way } as const;
  return { type: 'command', key: `${PREFIX}${goal.vms[0]?.name}`, command };
}

function isTogether(decision: Decision): boolean {
  return decision.type === 'command' && decision.command.type === 'vmMoveTogether';
}

/** Which VMs stay and why, in one line. */
function stuckText({ stuck, rest }: Progress): string {
  const named = stuck.slice(0, NAMED_MAX).join('; ');
  const more = rest > NAMED_MAX ? `; and ${rest - NAMED_MAX} more` : '';
  return `${rest} ${rest === 1 ? 'VM stays' : 'VMs stay'}: ${named}${more}`;
}

/** Joins the non-empty parts of a note into one line. */
function joinParts(...parts: readonly string[]): string {
  return parts
    .filter((part) => part !== '')
    .join('; ')
    .slice(0, 1024);
}

/** Plans the command that records a drain's outcome and message, if they differ from the stored ones. */
function planDrainNote(
  state: ClusterState,
  host: Host,
  drain: Drain,
  progress: Progress,
  isPastDeadline: boolean,
): Decision | undefined {
  const left = vmsToDrain(state, host).length;
  const base = { type: 'hostDrainNote', hostId: host.id, index: drain.index } as const;
  const decide = (outcome: Drain['outcome'], message: string): Decision | undefined => {
    if (drain.outcome === outcome && (drain.message ?? '') === message) return undefined;
    const command = outcome === undefined ? { ...base, message } : { ...base, outcome, message };
    return { type: 'command', key: `drain/${host.id}`, command };
  };
  const { unstarted, failed } = progress;
  if (left === 0 && unstarted === 0) return decide('drained', 'is empty, and takes no VMs until it is undrained');
  if (isPastDeadline) {
    const unstartedText = unstarted === 0 ? '' : ` and ${unstarted} not started`;
    const why = progress.stuck.length === 0 ? '' : stuckText(progress);
    const passed = `the deadline passed with ${left} of ${drain.total} VMs left${unstartedText}`;
    return decide('expired', joinParts(passed, ...failed, why));
  }
  const sets = [...progress.awaited].sort();
  const waits = sets.length === 0 ? '' : `waits for ${sets.length === 1 ? 'set' : 'sets'} ${firstFew(sets, 3)}`;
  if (progress.isProgressing) return decide(undefined, joinParts(...failed, waits));
  // The drain's note may say that it waits for a set, while those VMs were not examined in this pass. Keep the note as
  // long as any VM still waits for a set.
  if (!progress.isWhole && drain.outcome === undefined && drain.message !== undefined) {
    if ([...state.vmsOnHost(host.id)].some((vm) => spareBlocker(state, [vm])?.isStuck === false)) return undefined;
  }
  // Only some VMs were examined, so the earlier note about all of them stays valid.
  if (!progress.isWhole && drain.outcome === 'stuck' && drain.left === left) return undefined;
  return decide('stuck', joinParts(...failed, left === 0 ? '' : stuckText(progress)));
}

/** Whether the state may not show all moves that the leader has decided on. */
export function isMoveInFlight({ inFlight }: Pick<View, 'inFlight'>): boolean {
  for (const key of inFlight) if (key.startsWith(PREFIX)) return true;
  return false;
}

/** Whether a pass may run out of searches before it has examined every draining host. */
export function drainsTakeTurns(state: ClusterState): boolean {
  return Math.min(state.vmCount, state.hostCount * EXAMINED_PER_HOST) > searchesPerPass(state);
}

/**
 * Orders the draining hosts for one pass: one stuck drain, then the drains that are not stuck and may still meet their
 * deadlines, then the other stuck ones.
 */
function orderedDrains(state: ClusterState, wallMs: number): Host[] {
  const all = [...state.hosts()].filter(({ drain }) => isDraining(drain));
  const { stuck = [], others = [] } = Object.groupBy(all, ({ drain }) =>
    drain?.outcome === 'stuck' ? 'stuck' : 'others',
  );
  return rotatedBySeed(stuck, wallMs).toSpliced(1, 0, ...rotatedBySeed(others, wallMs));
}

/** Whether the drain of a host would make progress if a pass examined it now. */
export function wouldProgress(state: ClusterState, host: Host, view: View): boolean {
  return (
    host.reachable && host.drain !== undefined && planHost(state, host, host.drain, newPass(state), view).isProgressing
  );
}

/**
 * The next moves. Returns nothing while earlier decisions about moves are in flight, because the state does not include
 * them yet.
 */
export function planMoves(state: ClusterState, view: View): Decision[] {
  if (isMoveInFlight(view)) return [];
  const decisions = [...planCancellations(state), ...planWaysBack(state, view)];
  if (decisions.length > 0) return decisions;
  let pass: Pass | undefined;
  for (const host of drainsTakeTurns(state) ? orderedDrains(state, view.wallMs) : state.hosts()) {
    const { drain } = host;
    if (!isDraining(drain) || host.membership === 'leaving') continue;
    const isLate = drain.deadlineMs !== undefined && view.wallMs >= drain.deadlineMs;
    const isEmpty = state.indexes.onHost(host.id).size === 0 && vmsToDrain(state, host).length === 0;
    // An unreachable host cannot stop its VMs. They fail over, or wait for the host.
    if (!host.reachable && !isLate && !isEmpty) continue;
    if (drain.outcome === 'drained' && isEmpty) continue;
    pass ??= newPass(state);
    if (pass.effort.searches <= 0 && !isEmpty) continue;
    const progress = planHost(state, host, drain, pass, view);
    if (!isLate) decisions.push(...progress.moves);
    const noteDecision = planDrainNote(state, host, drain, progress, isLate);
    if (noteDecision !== undefined) decisions.push(noteDecision);
  }
  return decisions;
}
