/** Merges of clusters with random histories. */
import { deepEqual, ok } from 'node:assert/strict';
import * as fc from 'fast-check';
import t from 'tap';
import { N3xError } from '../../base/errors.ts';
import { reconcileSnapshots } from '../../host/snapshots/reconcile.ts';
import { reconcileVolumes } from '../../host/volumes/reconcile.ts';
import { vmVolumes } from '../../model/vm/vm.ts';
import { checkInvariants, checkStep } from '../invariants.ts';
import { SAMPLE_START_MS, SampleCluster } from '../sample.ts';
import { arbitraryDataHistory } from '../snapshot/test-arbitrary.ts';
import { DataCluster } from '../snapshot/test-cluster.ts';
import { ClusterState } from '../state/state.ts';
import { arbitraryStep, type Step } from '../test-arbitrary.ts';
import { fresh, take } from '../test-steps.ts';
import { belongingsOf } from './belongings.ts';
import type { Belongings } from './commands.ts';
import { mergeRefusal } from './merge.ts';
import { LONE_ID, loneState, prepareMerge } from './test-merge.ts';

const history = fc.array(arbitraryStep, { minLength: 20, maxLength: 60, size: 'max' });

/** The belongings of the first host, or undefined if something keeps it at home. */
function tryBelongings(state: ClusterState): Belongings | undefined {
  try {
    return belongingsOf(state, 1);
  } catch (error) {
    if (error instanceof N3xError) return undefined;
    throw error;
  }
}

/** Takes the steps, but for configurations that drop a member which nobody has removed. No leader proposes those. */
function playOn(state: ClusterState, steps: readonly Step[]): void {
  for (const step of steps) {
    const kept = step.type === 'conf' ? [...step.confState.voters, ...step.confState.learners] : undefined;
    const members = [...state.hosts()].filter(({ membership, removed }) => membership !== 'joining' && !removed);
    if (kept === undefined || members.every(({ id }) => kept.includes(id))) take(state, step);
  }
}

/** The same steps for a host that stays alone, and whose VMs have other names and uids. */
function playAlone(steps: readonly Step[], firstVmOrdinal: number): ClusterState {
  const state = loneState(firstVmOrdinal);
  for (const step of steps) {
    const command = step.type === 'command' ? step.make(state) : undefined;
    if (step.type !== 'command' || command === undefined || /^(?:hostJoin|hostDrain|lock|rollout)/.test(command.type))
      continue;
    const isNew = command.type === 'vmCreate' || command.type === 'vmAdopt';
    const renamed = isNew ? { ...command, name: `${command.name}2`, uid: `solo-${command.name}` } : command;
    take(state, { ...step, make: () => renamed });
  }
  return state;
}

t.test(
  'a merge happens whole or not at all, as its check has said, and the invariants hold from then on',
  async (t) => {
    const seen = { merged: 0, refused: 0 };
    const property = fc.property(
      history,
      history,
      history,
      fc.constantFrom(1, 5_000),
      (here, there, later, ordinal) => {
        const target = new SampleCluster(undefined, fresh());
        playOn(target.state, here);
        const belongings = tryBelongings(playAlone(there, ordinal));
        if (belongings === undefined) return;
        const { command } = prepareMerge(target, belongings);
        const refusal = mergeRefusal(target.state, SAMPLE_START_MS, command);
        const result = target.apply(command);
        deepEqual(result.ok ? undefined : result.error.code, refusal?.error.code);
        deepEqual([...checkInvariants(target.state), ...checkStep(target.state, target.last.objectChanges)], []);
        if (!result.ok) deepEqual(target.last.objectChanges, []);
        const vms = belongings.objects.filter((one) => one.kind === 'vm');
        for (const { name, uid } of result.ok ? vms : []) deepEqual(target.state.vm(name)?.uid, uid);
        if (vms.length > 0) seen[result.ok ? 'merged' : 'refused']++;
        playOn(target.state, later);
        deepEqual(checkInvariants(target.state), []);
      },
    );
    await fc.assert(property, { numRuns: 100, endOnFailure: true });
    t.ok(seen.merged > 0 && seen.refused > 0, JSON.stringify(seen));
  },
);

/** What the first host of a cluster has when it is left alone, under the name `solo`. The other hosts are gone. */
function aloneOf({ state }: DataCluster): ClusterState {
  const alone = new ClusterState();
  for (const one of state.objects()) {
    if (one.kind === 'cluster') alone.put({ ...one, id: LONE_ID, macMask: 7 });
    else if (one.kind !== 'host') alone.put(one);
    else if (one.id === 1) alone.put({ ...one, name: 'solo', peerId: 'peer-solo' });
  }
  alone.advance(state.index);
  return alone;
}

t.test('with renumbered disks, the host removes no data that it kept in its own cluster', async (t) => {
  let merges = 0;
  const property = fc.property(arbitraryDataHistory, (play) => {
    const lone = play();
    lone.reach(1, true);
    lone.settle();
    const alone = aloneOf(lone);
    const belongings = tryBelongings(alone);
    if (belongings === undefined || [...alone.vms()].some(({ assignment }) => (assignment?.hostId ?? 1) !== 1)) return;
    // The cluster has had volumes and snapshots with the same ids.
    const target = new DataCluster();
    target.stop();
    target.run({ type: 'vmSnapshot', name: 'db' });
    target.run({ type: 'vmRename', name: 'db', to: 'theirs' });
    const objects = belongings.objects.map((one) =>
      one.kind === 'vm'
        ? {
            ...one,
            uid: `solo-${one.uid}`,
            replication: undefined,
            allocation: { ...one.allocation, cid: one.allocation.cid + 99 },
          }
        : one,
    );
    const { command, renumbering } = prepareMerge(target, { ...belongings, objects });
    const result = target.apply(command);
    ok(result.ok, JSON.stringify(result));
    merges++;
    const removed = (
      state: ClusterState,
      hostId: number,
      id: (old: string) => string,
      index: (old: number) => number,
    ) => {
      const volumes = [...(lone.volumes.get(1)?.values() ?? [])].map((one) => ({
        ...one,
        uid: id(one.uid),
        epoch: index(one.epoch),
      }));
      const snapshots = [...(lone.snapshots.get(1)?.values() ?? [])].map((one) => ({ ...one, id: id(one.id) }));
      const common = { state, hostId, trouble: () => undefined };
      const { actions } = reconcileVolumes({
        ...common,
        observed: new Map(volumes.map((one) => [one.uid, one])),
        copies: new Map(),
        isBusy: () => false,
        mayReportProgress: () => false,
        mayReport: () => false,
      });
      const observed = new Map(snapshots.map((one) => [one.id, one]));
      const drops = reconcileSnapshots({ ...common, observed, running: new Map() }).actions;
      return [
        ...actions.flatMap(({ type, volume }) => (type === 'remove' ? volume.uid : [])),
        ...drops.flatMap((one) => (one.type === 'drop' ? one.id : [])),
      ];
    };
    const newId = (old: string) => renumbering.id(old);
    const same = <T>(old: T) => old;
    deepEqual(removed(target.state, 4, newId, renumbering.index), removed(alone, 1, same, same).map(newId));
    for (const vm of alone.vms()) {
      const brought = target.state.vm(vm.name);
      deepEqual(
        brought && vmVolumes(brought).map(({ uid }) => uid),
        vmVolumes(vm).map(({ uid }) => newId(uid)),
      );
    }
  });
  await fc.assert(property, { numRuns: 40, endOnFailure: true });
  t.ok(merges > 0, `${merges} merges`);
});
