/** Handlers that move VMs: drains of hosts, migrations to a host that a user chooses, and rebalancing. */

import type { RouteResult } from '@n3x/core/api/routes';
import { N3xError } from '@n3x/core/base/errors';
import { NONE } from '@n3x/core/base/none';
import { drainProgress } from '@n3x/core/control/drain-progress';
import type { Command } from '@n3x/core/machine/command';
import { liveObstacle } from '@n3x/core/machine/move/obstacles';
import { olderSourceProblem } from '@n3x/core/machine/move/older-source';
import { atItsData } from '@n3x/core/machine/move/parked';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { DRAIN_PARALLEL, DRAIN_PARALLEL_MAX } from '@n3x/core/model/host/drain';
import { moveTargetId } from '@n3x/core/model/move/move';
import { noteFields } from '@n3x/core/model/note';
import type { Vm } from '@n3x/core/model/vm/vm';
import { evacuationNotes, waitingDrainNotes } from '@n3x/core/notes/host';
import { relocationNotes } from '@n3x/core/notes/successors';
import { whyHeld } from '@n3x/core/scheduler/held';
import { planRebalance as planMoves } from '@n3x/core/scheduler/rebalance';
import { relocate, relocateTogether } from '@n3x/core/scheduler/relocation';
import { vmView } from '../../views/views.ts';
import type { Call } from '../calls/call.ts';
import { changedVm, condition } from '../calls/change.ts';
import { knownHost, knownVm, unknownObject } from '../calls/unknown-object.ts';

/** `POST /v1/hosts/:name/drain` */
async function drainHost(call: Call<'drainHost'>): Promise<RouteResult<'drainHost'>> {
  const { mode, parallel, deadlineSeconds, hostIsOff } = call.body;
  const notes = (mode === 'evacuate' ? evacuationNotes : waitingDrainNotes)(call.stateNow(), call.params.name);
  const answer = await call.change({
    type: 'hostDrain',
    name: call.params.name,
    mode,
    parallel: parallel ?? (mode === 'evacuate' ? DRAIN_PARALLEL_MAX : DRAIN_PARALLEL),
    ...(deadlineSeconds === undefined ? {} : { deadlineMs: Date.now() + deadlineSeconds * 1000 }),
    ...(hostIsOff === true ? { isOff: true } : {}),
  });
  return { ...answer, ...noteFields(notes) };
}

/** `POST /v1/hosts/:name/undrain` */
function undrainHost(call: Call<'undrainHost'>): Promise<RouteResult<'undrainHost'>> {
  return call.change({ type: 'hostUndrain', name: call.params.name });
}

/** `GET /v1/hosts/:name/drain` */
async function getDrain(call: Call<'getDrain'>): Promise<RouteResult<'getDrain'>> {
  const { consistency } = call.query;
  const state = await call.stateFor(consistency);
  const host = knownHost(state, call.params.name);
  const { vms, volumes, ...progress } = drainProgress(state, host, Date.now());
  return {
    ...progress,
    volumes: [...volumes],
    vms: vms.map((vm) => ({ ...vm })),
    index: state.index,
    stale: consistency === 'stale',
  };
}

/**
 * Returns the target fields of a move command: the host that the user named, else the best one. They are empty for a
 * stopped VM that fits nowhere, which may leave without a target. Throws `N3X_REFUSED` if the VM cannot move alone.
 */
function targetOf(
  state: ClusterState,
  vm: Vm,
  name: string | undefined,
  decidingHostId: number,
): Pick<Extract<Command, { type: 'vmMove' }>, 'targetId' | 'weighing'> {
  if (name !== undefined) {
    const host = knownHost(state, name);
    return { targetId: host.id };
  }
  const relocation = relocate(state, vm, 'migrate');
  switch (relocation.type) {
    case 'to':
      return { targetId: relocation.host.id, weighing: relocation.weigh(decidingHostId) };
    case 'release':
      return {};
    case 'together': {
      const others = relocation.vms.slice(1).map((one) => one.name);
      const why = `can only move together with ${others.join(', ')} (near ${relocation.labels.join(', ')})`;
      throw refused(vm, `${why}: \`n3xctl vm migrate ${vm.name} --together\` moves them all`);
    }
    case 'stuck':
      throw refused(vm, relocation.message);
  }
}

function refused({ name }: Vm, text: string): N3xError {
  return new N3xError('N3X_REFUSED', `VM ${name} ${text}`, { details: { name } });
}

/** Returns the command that moves a VM together with the VMs that it must be near; undefined when it can move alone. */
function groupMoveCommand(
  state: ClusterState,
  vm: Vm,
  host: string | undefined,
  decidingHostId: number,
): Extract<Command, { type: 'vmMoveTogether' }> | undefined {
  // The candidates are all hosts but the VM's own, or only the named one.
  const candidates = [...state.hosts()].filter(
    ({ id, name }) => id !== vm.assignment?.hostId && name === (host ?? name),
  );
  if (host !== undefined && state.hostByName(host) === undefined) throw unknownObject(state, 'host', host);
  const relocation = relocateTogether(state, vm, 'migrate', candidates);
  if (relocation === undefined) return undefined;
  if (relocation.type === 'stuck') throw refused(vm, relocation.message);
  if (relocation.type !== 'together') return undefined;
  const weighings = relocation.weigh(decidingHostId);
  const moves = relocation.vms.map(({ name, uid, assignment }, at) => {
    const weighing = weighings[at];
    return { name, uid, epoch: assignment?.epoch ?? 0, ...(weighing === undefined ? {} : { weighing }) };
  });
  return { type: 'vmMoveTogether', cause: 'migrate', targetId: relocation.host.id, moves };
}

/** Throws `N3X_REFUSED` if a VM would migrate live, and could lose writes. */
function refuseOlderSource(state: ClusterState, vm: Vm, targetId: number | undefined): void {
  const target = state.host(targetId);
  if (target === undefined || vm.moving !== undefined || liveObstacle(state, vm, target) !== undefined) return;
  const problem = olderSourceProblem(state, vm, target);
  if (problem !== undefined)
    throw refused(vm, `cannot migrate live, because ${problem}: upgrade that host first, or use --cold`);
}

/** `POST /v1/vms/:name/migrate`: this handler chooses the best host, and the state machine makes the final check. */
async function migrateVm(call: Call<'migrateVm'>): Promise<RouteResult<'migrateVm'>> {
  const { name } = call.params;
  const { ifModifiedIndex } = call.query;
  const before = await call.stateFor('linearizable');
  // A VM without a host counts as being on the host that has its data.
  const vm = atItsData(before, knownVm(before, name));
  if (vm.assignment === null) {
    const message = `VM ${name} is not on any host: \`n3xctl vm explain ${name}\` says where it would go`;
    throw new N3xError('N3X_REFUSED', message, { details: { name } });
  }
  const held = whyHeld(before, vm);
  if (held !== undefined) throw refused(vm, held);
  const { host, together, ...wishes } = call.body;
  const decidingHostId = call.backend.local().hostId ?? NONE;
  const groupMove = together ? groupMoveCommand(before, vm, host, decidingHostId) : undefined;
  // The command for a group has no `ifModifiedIndex`, so check that here.
  if (groupMove !== undefined && ifModifiedIndex !== undefined && ifModifiedIndex !== vm.modifiedIndex) {
    const message = `VM ${name} has changed: it is at index ${vm.modifiedIndex}, the request was made for ${ifModifiedIndex}. Read it again`;
    throw new N3xError('N3X_CONFLICT', message, { details: { name, modifiedIndex: vm.modifiedIndex } });
  }
  const move = groupMove ?? {
    type: 'vmMove' as const,
    name,
    uid: vm.uid,
    epoch: vm.assignment.epoch,
    cause: 'migrate' as const,
    ...targetOf(before, vm, host, decidingHostId),
    ...(ifModifiedIndex === undefined ? {} : { ifModifiedIndex }),
  };
  if (wishes.way !== 'cold')
    for (const one of groupMove?.moves ?? [vm]) refuseOlderSource(before, knownVm(before, one.name), move.targetId);
  const { changed, index } = await call.command({ ...move, ...wishes });
  const state = await call.stateAt(index);
  const after = knownVm(state, name);
  const others = groupMove?.moves.slice(1).map((one) => one.name) ?? [];
  const moving = [name, ...others].flatMap((one) => state.vm(one) ?? []);
  const notes = moving.flatMap((one) => relocationNotes(state, one, moveTargetId(one)));
  return { vm: vmView(state, after), changed, index, together: others, ...noteFields(notes) };
}

/** `POST /v1/vms/:name/migrate/cancel` */
async function cancelMigration(call: Call<'cancelMigration'>): Promise<RouteResult<'cancelMigration'>> {
  const { name } = call.params;
  const result = await call.command({ type: 'vmMigrateCancel', name, ...condition(call) });
  return await changedVm(call, name, result);
}

/** `GET /v1/cluster/rebalance` */
async function planRebalance(call: Call<'planRebalance'>): Promise<RouteResult<'planRebalance'>> {
  const { consistency, max } = call.query;
  const state = await call.stateFor(consistency);
  const { moves, considered } = planMoves(state, max);
  return { moves: moves.map((move) => ({ ...move })), considered, index: state.index, stale: consistency === 'stale' };
}

/** `POST /v1/cluster/rebalance` */
async function rebalanceCluster(call: Call<'rebalanceCluster'>): Promise<RouteResult<'rebalanceCluster'>> {
  const { changed, index, values } = await call.command({ type: 'clusterRebalance', moves: call.body.moves });
  const reason = values?.['reason'];
  return {
    changed,
    index,
    moved: Number(values?.['moved'] ?? 0),
    left: Number(values?.['left'] ?? 0),
    reason: typeof reason === 'string' ? reason : null,
  };
}

/** Handlers for moves and drains, by operation id. */
export const MOVE_HANDLERS = {
  drainHost,
  undrainHost,
  getDrain,
  cancelMigration,
  migrateVm,
  planRebalance,
  rebalanceCluster,
};
