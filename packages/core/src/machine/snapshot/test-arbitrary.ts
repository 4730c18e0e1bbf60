/** Random histories of a VM with data, for property tests. Most steps fit the current state. */
import * as fc from 'fast-check';
import { SnapshotControl } from '../../control/snapshots.ts';
import { isPending } from '../../model/snapshot/snapshot.ts';
import { vmVolumes } from '../../model/vm/vm.ts';
import type { Command } from '../command.ts';
import { renewableRound } from './renewal.ts';
import { newestReplica } from './replicas.ts';
import { DataCluster } from './test-cluster.ts';

/** One step. `pick` chooses among the things that exist. */
type Move<Result = Command | undefined> = (lab: DataCluster, pick: <T>(list: readonly T[]) => T | undefined) => Result;

const snapshot = (lab: DataCluster, pick: Parameters<Move>[1]): string => pick(lab.all())?.id ?? 's1';
const volume = (lab: DataCluster, pick: Parameters<Move>[1]): string =>
  pick([...vmVolumes(lab.db), ...lab.state.table('volume').all()])?.uid ?? 'v1-0';

const EVENTS: readonly Move<void>[] = [
  (lab) => lab.settle(1),
  (lab) => lab.settle(400),
  (lab) => (lab.db.assignment === null ? undefined : lab.stop()),
  (lab) => (lab.db.assignment === null ? undefined : lab.lose()),
  (lab, pick) => lab.reach(pick([1, 2, 3]) ?? 1, true),
  (lab, pick) => lab.snapshots.get(pick([1, 2, 3]) ?? 1)?.clear(),
];

const COMMANDS: readonly Move[] = [
  (lab, pick) => {
    // One decision alone, so that other steps come between a request and its effect.
    lab.wallMs += 400_000;
    const decision = pick(new SnapshotControl().plan(lab.state, 0, { wallMs: lab.wallMs }));
    return decision?.type === 'command' ? decision.command : undefined;
  },
  () => ({ type: 'vmSetPower', name: 'db', power: 'running' }),
  () => ({ type: 'vmSnapshot', name: 'db' }),
  (lab, pick) => ({ type: 'volumeSnapshot', uid: volume(lab, pick) }),
  (lab, pick) => ({ type: 'snapshotDelete', id: snapshot(lab, pick) }),
  (lab, pick) => ({ type: 'snapshotExpire', id: snapshot(lab, pick) }),
  (lab, pick) => ({ type: 'snapshotFailed', hostId: pick([1, 2]) ?? 1, id: snapshot(lab, pick), failure: 'DiskFull' }),
  (lab, pick) => ({
    type: 'snapshotUnchanged',
    hostId: pick([1, 2]) ?? 1,
    id: snapshot(lab, pick),
    since: snapshot(lab, pick),
  }),
  (lab) => {
    // The next round is requested, and finds nothing written.
    lab.settle(400);
    lab.wallMs += 400_000;
    for (const decision of new SnapshotControl().plan(lab.state, 0, { wallMs: lab.wallMs }))
      if (decision.type === 'command') lab.apply(decision.command);
    const round = lab.all().find((one) => isPending(one) && one.purpose === 'replica');
    const last = round && renewableRound(lab.state, round);
    return last && { type: 'snapshotUnchanged', hostId: last.hostId, id: round.id, since: last.id };
  },
  (lab, pick) => ({ type: 'vmRestore', name: 'db', snapshot: snapshot(lab, pick) }),
  (lab, pick) => ({ type: 'volumeRestore', uid: volume(lab, pick), snapshot: snapshot(lab, pick) }),
  (lab, pick) => ({ type: 'volumeRestore', uid: volume(lab, pick), snapshot: snapshot(lab, pick), as: 'copy' }),
  (lab, pick) => ({ type: 'volumeGrow', uid: volume(lab, pick), sizeMib: pick([110, 120]) ?? 100 }),
  (lab, pick) => ({ type: 'volumeSet', uid: volume(lab, pick), changes: { replicas: 2, snapshotSeconds: 60 } }),
  (lab, pick) => ({ type: 'volumeDelete', uid: volume(lab, pick) }),
  (lab, pick) => ({ type: 'volumeDetach', uid: volume(lab, pick) }),
  (lab, pick) => ({ type: 'volumeAttach', name: 'db', uid: volume(lab, pick) }),
  () => ({ type: 'volumeRecreate', name: 'db' }),
  () => ({ type: 'volumeCreateDetached', name: 'spare', sizeMib: 8, fsType: 'ext4' }),
  (lab) => {
    // A second clone would have the same uid.
    if (lab.state.vm('other') !== undefined) return undefined;
    if (lab.state.vm('copy') !== undefined) return { type: 'vmRename', name: 'copy', to: 'other' };
    return { type: 'vmClone', name: 'db', to: 'copy', uid: 'uid-copy', power: 'stopped' };
  },
  (lab) => {
    const { id = 's1' } = newestReplica(lab.state, lab.db)?.snapshot ?? {};
    return { type: 'vmUseReplica', name: 'db', snapshot: id, acceptLoss: true };
  },
];

/** A history. Calling it plays it on a new cluster, and returns that cluster. */
export const arbitraryDataHistory = fc
  .array(fc.tuple(fc.nat(EVENTS.length + COMMANDS.length - 1), fc.nat(11)), { minLength: 20, maxLength: 50 })
  .map((steps) =>
    Object.assign(
      (): DataCluster => {
        const lab = new DataCluster({ failover: 'restart', maxLossSeconds: 900 });
        for (const [move, which] of steps) {
          const pick = <T>(list: readonly T[]): T | undefined => list[which % list.length];
          EVENTS[move - COMMANDS.length]?.(lab, pick);
          const command = COMMANDS[move]?.(lab, pick);
          if (command !== undefined) lab.apply(command);
        }
        return lab;
      },
      { [fc.toStringMethod]: () => JSON.stringify(steps) },
    ),
  );
