/** Random commands about moves and drains, for property tests. Most of them fit the current state. */
import * as fc from 'fast-check';
import type { Host } from '../model/host/host.ts';
import { moveOf, moveTargetId } from '../model/move/move.ts';
import { type Vm, vmVolumes } from '../model/vm/vm.ts';
import type { Command } from './command.ts';
import { loadsWithout } from './move/moving.ts';
import { misfits } from './placement/fit.ts';
import { SAMPLE_START_MS, sampleFacts, sampleSettings } from './sample.ts';
import type { ClusterState } from './state/state.ts';
import { type Drawn, pick } from './test-draws.ts';

const KINDS = [
  'together',
  'move',
  'move',
  'move',
  'built',
  'built',
  'gone',
  'cancel',
  'copied',
  'copied',
  'rebalance',
  'drain',
  'note',
  'undrain',
] as const;

/** The join of a new host, or the creation of the token for it. */
function newcomer(state: ClusterState, count: number): Command {
  const secretHash = 'ab'.repeat(32);
  const open = [...state.table('token').all()].find(
    (token) => token.usedBy === undefined && token.secretHash === secretHash,
  );
  if (open === undefined) {
    const id = state.index.toString(16).padStart(16, '0');
    return { type: 'tokenCreate', id, secretHash, expiresAtMs: SAMPLE_START_MS + 1e6 };
  }
  return {
    type: 'hostJoin',
    tokenId: open.id,
    secretHash,
    peerId: `peer-${count + 1}`,
    uid: `host-${count + 1}`,
    name: `n${count + 1}`,
    addresses: [],
    settings: sampleSettings(),
    facts: sampleFacts(),
  };
}

/** A command that prepares a move by providing a VM or a target; undefined when both exist. */
function settle(
  state: ClusterState,
  name: string | undefined,
  takers: (vm: Vm) => readonly Host[],
  hosts: readonly Host[],
  which: number,
): Command | undefined {
  const vm = state.vm(name);
  const by = vm === undefined ? undefined : pick(takers(vm), which);
  if (vm !== undefined && by !== undefined) {
    return { type: 'vmAssign', name: vm.name, uid: vm.uid, hostId: by.id, baseIndex: vm.modifiedIndex };
  }
  if (hosts.length < 3) return newcomer(state, hosts.length);
  const away = hosts.find(({ reachable }) => !reachable);
  if (away !== undefined) return { type: 'hostReachable', hostId: away.id, reachable: true };
  const closed = hosts.find(({ cordonedSinceMs }) => cordonedSinceMs !== undefined);
  return closed === undefined ? undefined : { type: 'hostUndrain', name: closed.name };
}

/** Finds the hosts that a VM fits on. */
function takersIn(state: ClusterState): (vm: Vm) => readonly Host[] {
  return (vm) => {
    const loads = vm.assignment === null ? state.indexes : loadsWithout(state, vm);
    return [...state.hosts()].filter((host) => misfits(vm, host, loads).length === 0);
  };
}

/** A command that brings some VM closer to having its volumes copied; undefined when one is there, or none can be. */
function towardsCopies(state: ClusterState, which: number): Command | undefined {
  const hosts = [...state.hosts()];
  if (hosts.length < 2) return newcomer(state, hosts.length);
  const takers = takersIn(state);
  const vm = [...state.vms()].find(
    ({ volumes = [], deleting, power }) => volumes.length > 0 && !deleting && power === 'running',
  );
  if (vm === undefined) return undefined;
  const { name, uid, assignment } = vm;
  if (assignment === null) {
    const host = pick(takers(vm), which);
    if (host === undefined) return undefined;
    return { type: 'vmAssign', name, uid, hostId: host.id, baseIndex: vm.modifiedIndex };
  }
  const { hostId, epoch } = assignment;
  const volumes = vmVolumes(vm).filter(({ created }) => !created);
  if (volumes.length > 0) {
    return { type: 'volumesCreated', hostId, name, uid, epoch, volumes: volumes.map((volume) => volume.uid) };
  }
  const move = moveOf(vm);
  if (move?.step === 'copy') {
    const { targetId = 0, index } = move;
    const base = { hostId: targetId, name, uid, index };
    if (which % 3 === 0) return { type: 'vmMoveCopying', ...base, copiedBytes: which * 1024 };
    if (which % 3 === 1) return undefined;
    const copies = vmVolumes(vm).map((volume) => ({ uid: volume.uid, epoch: volume.writer }));
    return { type: 'vmMoveCopied', ...base, volumes: copies };
  }
  if (move?.step === 'leave') return { type: 'vmRemoved', hostId, name, uid, epoch, moveIndex: move.index };
  if (move?.targetId !== undefined) {
    return { type: 'vmMoveBuilt', hostId: move.targetId, name, uid, index: move.index };
  }
  const targetId = pick(
    takers(vm).filter(({ id }) => id !== hostId),
    which,
  )?.id;
  return targetId === undefined ? undefined : { type: 'vmMove', name, uid, epoch, cause: 'migrate', targetId };
}

const draws = fc.record({
  kind: fc.constantFrom(...KINDS),
  which: fc.nat(20),
  hostId: fc.integer({ min: 1, max: 5 }),
  cause: fc.constantFrom('drain' as const, 'evacuate' as const, 'migrate' as const),
  outcome: fc.constantFrom('drained' as const, 'stuck' as const, 'expired' as const, undefined),
  stale: fc.constantFrom(0, 0, 0, 1),
});
type Draw = Drawn<typeof draws>;

/** The fields of a command about a VM. Epoch and index are wrong in a stale draw. */
function fieldsOf(state: ClusterState, vm: Vm | undefined, { hostId, stale }: Draw) {
  const targetId = (vm && pick(takersIn(state)(vm), hostId)?.id) ?? hostId;
  return {
    of: { name: vm?.name ?? 'a', uid: vm?.uid ?? 'u1' },
    epoch: (vm?.assignment?.epoch ?? 1) + stale,
    index: ((vm && moveOf(vm)?.index) ?? 1) + stale,
    targetId,
    /** The host that reports as the target of its move. */
    reporterId: (vm && moveTargetId(vm)) ?? targetId,
  };
}

function moveOne(state: ClusterState, placed: readonly Vm[], draw: Draw): Command {
  const { which, cause, stale } = draw;
  const hosts = [...state.hosts()];
  const isBare = placed.length === 0 || hosts.length === 1;
  if (stale === 0 && (isBare || which % 3 === 0)) {
    const settled = settle(state, pick([...state.waiting], which), takersIn(state), hosts, which);
    if (settled !== undefined) return settled;
  }
  const vm = pick(placed, which);
  const { of, epoch, targetId } = fieldsOf(state, vm, draw);
  // Choose an existing host, and use a drain as the cause where there is one.
  const isDrained = hosts.some(({ id, drain }) => drain !== undefined && id === vm?.assignment?.hostId);
  const why = isDrained ? (cause === 'migrate' ? 'drain' : cause) : 'migrate';
  const to = which === 0 ? {} : { targetId };
  return { type: 'vmMove', ...of, epoch, cause: stale === 0 ? why : cause, ...to };
}

function moveTogether(state: ClusterState, placed: readonly Vm[], draw: Draw): Command {
  const { which, cause, stale } = draw;
  const vm = pick(placed, which);
  const { of, epoch, targetId } = fieldsOf(state, vm, draw);
  const group = placed.filter(({ assignment }) => assignment?.hostId === vm?.assignment?.hostId).slice(0, 2);
  const moves = group.map((one) => ({
    name: one.name,
    uid: one.uid,
    epoch: (one.assignment?.epoch ?? 1) + stale,
  }));
  if (moves.length < 2) return { type: 'vmMove', ...of, epoch, cause: 'migrate', targetId };
  return { type: 'vmMoveTogether', cause: stale === 0 ? 'migrate' : cause, targetId, moves };
}

function rebalance(state: ClusterState, placed: readonly Vm[], draw: Draw): Command {
  const { which } = draw;
  const some = placed.slice(which % 3, (which % 3) + 2);
  const moves = (some.length > 0 ? some : [pick(placed, which)]).map((vm) => {
    const { of, epoch, targetId } = fieldsOf(state, vm, draw);
    return { ...of, epoch, targetId };
  });
  return { type: 'clusterRebalance', moves };
}

/** A report about a move that has begun, or its cancellation. */
function continueMove(state: ClusterState, moving: readonly Vm[], draw: Draw): Command {
  const { kind, which, hostId } = draw;
  const copying = moving.filter((vm) => moveOf(vm)?.step === 'copy');
  const vm = pick(kind === 'copied' && copying.length > 0 ? copying : moving, which);
  const { of, epoch, index, reporterId } = fieldsOf(state, vm, draw);
  switch (kind) {
    case 'built': {
      const failed = which % 4 === 0 ? { failure: 'BuildFailed: no' } : {};
      return { type: 'vmMoveBuilt', ...of, hostId: reporterId, index, ...failed };
    }
    case 'gone':
      return {
        type: 'vmRemoved',
        ...of,
        hostId: vm?.assignment?.hostId ?? hostId,
        epoch,
        ...(vm?.deleting === true ? {} : { moveIndex: index }),
      };
    case 'copied': {
      const base = { ...of, hostId: reporterId, index } as const;
      if (which % 2 === 0) return { type: 'vmMoveCopying', ...base, copiedBytes: which * 1_048_576 };
      if (which % 7 === 0) return { type: 'vmMoveCopied', ...base, volumes: [], failure: 'DiskFull: no' };
      const volumes = vmVolumes({ volumes: vm?.volumes }).map(({ uid, writer }) => ({ uid, epoch: writer }));
      return { type: 'vmMoveCopied', ...base, volumes };
    }
    default:
      if (which % 4 === 0) return { type: 'vmMigrateCancel', name: of.name };
      return { type: 'vmMoveCancel', ...of, index, reason: 'n2 is not reachable' };
  }
}

function drainCommand(state: ClusterState, { kind, which, hostId, cause, outcome, stale }: Draw): Command {
  const hosts = [...state.hosts()];
  const draining = hosts.filter(({ drain }) => drain !== undefined);
  const host = pick(kind === 'drain' ? hosts : draining, which) ?? pick(hosts, which);
  switch (kind) {
    case 'drain': {
      const deadline = which % 2 === 0 ? {} : { deadlineMs: SAMPLE_START_MS + 1e6 };
      const mode = cause === 'evacuate' ? cause : 'drain';
      return { type: 'hostDrain', name: host?.name ?? 'n1', mode, parallel: 1 + (which % 3), ...deadline };
    }
    case 'note': {
      const note = { hostId: host?.id ?? hostId, index: (host?.drain?.index ?? 1) + stale, message: 'so it is' };
      return outcome === undefined ? { type: 'hostDrainNote', ...note } : { type: 'hostDrainNote', ...note, outcome };
    }
    default:
      return { type: 'hostUndrain', name: host?.name ?? 'n1' };
  }
}

/** Commands about moves and drains. */
export const arbitraryMove = draws.map((draw) => (state: ClusterState): Command => {
  const { kind, which, stale } = draw;
  const placed = [...state.vms()].filter(({ assignment }) => assignment !== null);
  const moving = placed.filter((vm) => moveOf(vm) !== undefined);
  if (stale === 0 && (kind === 'copied' || which % 2 === 0)) {
    const next = towardsCopies(state, which);
    if (next !== undefined) return next;
  }
  switch (kind) {
    case 'move':
      return moveOne(state, placed, draw);
    case 'together':
      return moveTogether(state, placed, draw);
    case 'rebalance':
      return rebalance(state, placed, draw);
    case 'built':
    case 'gone':
    case 'copied':
    case 'cancel':
      // A move can be completed only after it has started.
      return moving.length === 0 ? moveOne(state, placed, draw) : continueMove(state, moving, draw);
    case 'drain':
    case 'note':
    case 'undrain':
      return drainCommand(state, draw);
  }
});
