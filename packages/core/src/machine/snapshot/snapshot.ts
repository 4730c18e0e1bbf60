/**
 * Applies the commands in a snapshot's life: its host takes it, other hosts fetch it, and a user or the leader deletes
 * it. A snapshot's "holders" are the hosts that have it, and its "targets" are the hosts that still have to fetch it.
 */
import { ERROR_CODES } from '../../base/errors.ts';
import { type Holder, holds, isPending, type Snapshot, snapshotIndex } from '../../model/snapshot/snapshot.ts';
import { snapshotsInUse } from '../backup/bases.ts';
import type { ClusterState } from '../state/state.ts';
import type { Transaction } from '../state/transaction.ts';
import { done, no, notFound, unchanged, type Verdict } from '../verdict.ts';
import { volumeOf } from '../volume/volume-of.ts';
import type { SnapshotCommand } from './commands.ts';
import { snapshotsOf, volumesOf } from './find.ts';
import { canBeTaken, isNeeded, withWantedHosts } from './keeping.ts';

const HOLDERS_MAX = 32;

function aboutSnapshot({ id }: Snapshot): { kind: 'snapshot'; name: string } {
  return { kind: 'snapshot', name: id };
}

function snapshotText({ purpose, name, vm, parts }: Snapshot): string {
  const what = `${parts.map((part) => part.name).join(', ')} of ${vm}`;
  return purpose === 'replica' ? `the replica of ${vm}` : `snapshot ${name} of ${what}`;
}

/**
 * Returns the preceding replica or scheduled snapshot of the same volume. It is used to report a lasting problem once,
 * and not at every attempt.
 */
function previousSnapshot(state: ClusterState, { id, purpose, parts }: Snapshot): Snapshot | undefined {
  if (purpose !== 'replica' && purpose !== 'schedule') return undefined;
  const all = snapshotsOf(state, { uid: parts[0]?.line ?? '' }, purpose);
  return all.find((one) => snapshotIndex(one.id) < snapshotIndex(id));
}

/** Stores a snapshot, and brings its targets and holders up to date. */
export function putWithTargets(tx: Transaction, snapshot: Snapshot): void {
  const stored = tx.put(snapshot);
  const next = withWantedHosts(tx.state, stored, tx.index);
  if (next !== stored) tx.put(next);
}

function withHolder(snapshot: Snapshot, holder: Holder): Snapshot {
  const others = snapshot.holders.filter(({ hostId, host }) => hostId !== holder.hostId && host !== holder.host);
  return { ...snapshot, holders: [...others, holder].slice(-HOLDERS_MAX) };
}

/** Applies `snapshotTaken`: the host becomes the first holder. `used` has the MiB of data in each volume. */
export function applySnapshotTaken(tx: Transaction, command: SnapshotCommand<'snapshotTaken'>): Verdict {
  const { hostId, id, moment, used, isView } = command;
  const snapshot = tx.state.table('snapshot').get(id);
  const host = tx.state.host(hostId);
  if (snapshot === undefined || host === undefined || snapshot.hostId !== hostId) return unchanged();
  // After a move or a failover, what this host has is no longer the data of the volume.
  if (!isPending(snapshot) || !canBeTaken(tx.state, snapshot)) return unchanged();
  const previous = previousSnapshot(tx.state, snapshot);
  // Inherit the targets of the previous snapshot, so that their problems are not reported again.
  const targets = (previous?.targets ?? []).map(({ copiedPercent: _, ...target }) => ({ ...target, since: tx.index }));
  const parts = snapshot.parts.map((part) => {
    const mib = used?.find(({ uid }) => uid === part.uid)?.mib;
    return mib === undefined ? part : { ...part, usedMib: Math.min(mib, part.sizeMib) };
  });
  putWithTargets(
    tx,
    withHolder({ ...snapshot, parts, moment, targets }, { hostId, host: host.name, ...(isView && { isView }) }),
  );
  if (snapshot.purpose === 'user' || previous?.failure !== undefined) {
    const note = moment.note === undefined ? '' : `; ${moment.note}`;
    tx.event(aboutSnapshot(snapshot), 'SnapshotTaken', `${host.name} has taken ${snapshotText(snapshot)}${note}`);
  }
  return done();
}

export function applySnapshotFailed(tx: Transaction, command: SnapshotCommand<'snapshotFailed'>): Verdict {
  const { hostId, id, failure } = command;
  const snapshot = tx.state.table('snapshot').get(id);
  if (snapshot?.hostId !== hostId || !isPending(snapshot)) return unchanged();
  tx.put({ ...snapshot, failure });
  if (previousSnapshot(tx.state, snapshot)?.failure === undefined) {
    const message = `${tx.state.host(hostId)?.name} cannot take ${snapshotText(snapshot)}: ${failure}`;
    tx.event(aboutSnapshot(snapshot), 'SnapshotFailed', message, 'warning');
  }
  return done();
}

/**
 * Applies `snapshotFetched`. Without `problem`, the host has the whole snapshot, and from this entry on its copy counts
 * as a replica. Otherwise it reports a failure, or with an empty `problem` only its progress.
 */
export function applySnapshotFetched(tx: Transaction, command: SnapshotCommand<'snapshotFetched'>): Verdict {
  const { hostId, id, since, problem, isFull, percent } = command;
  const snapshot = tx.state.table('snapshot').get(id);
  const host = tx.state.host(hostId);
  const target = snapshot?.targets.find((one) => one.hostId === hostId);
  // `since` is the index at which the host became a target. Ignore a report from an earlier time as a target, because
  // the host may have deleted that copy.
  if (snapshot === undefined || host === undefined || target?.since !== since) return unchanged();
  if (problem === undefined) {
    putWithTargets(
      tx,
      withHolder(snapshot, { hostId, host: host.name, ...(percent !== undefined && { comparedPercent: percent }) }),
    );
    if (target.problem !== undefined)
      tx.event(aboutSnapshot(snapshot), 'SnapshotCopied', `${host.name} has ${snapshotText(snapshot)}`);
    return done();
  }
  // The time at which the pool became full survives reports of progress. Another kind of problem clears it.
  const fullSinceMs =
    isFull === true ? (target.fullSinceMs ?? tx.atMs) : problem === '' ? target.fullSinceMs : undefined;
  const isSame = problem === (target.problem ?? '') && fullSinceMs === target.fullSinceMs;
  if (isSame && percent === target.copiedPercent) return unchanged();
  const next = {
    hostId,
    since,
    ...(problem !== '' && { problem }),
    ...(fullSinceMs !== undefined && { fullSinceMs }),
    ...(percent !== undefined && { copiedPercent: percent }),
  };
  tx.put({ ...snapshot, targets: snapshot.targets.map((one) => (one === target ? next : one)) });
  if (target.problem === undefined && problem !== '') {
    const message = `${host.name} cannot copy ${snapshotText(snapshot)}, and keeps trying: ${problem}`;
    tx.event(aboutSnapshot(snapshot), 'SnapshotNotCopied', message, 'warning');
  }
  return done();
}

/** The record of a host as a holder. A host that was removed and has joined again is found by its name. */
export function holderRecord(state: ClusterState, { holders }: Snapshot, hostId: number): Holder | undefined {
  const name = state.host(hostId)?.name;
  return holders.find((one) => one.hostId === hostId || (one.host === name && state.host(one.hostId) === undefined));
}

/** Applies `snapshotSeen`, in which a holder reports that it has lost the snapshot, or found it again. */
export function applySnapshotSeen(tx: Transaction, command: SnapshotCommand<'snapshotSeen'>): Verdict {
  const { hostId, id, isThere, isUsedUp } = command;
  const snapshot = tx.state.table('snapshot').get(id);
  const holder = snapshot && holderRecord(tx.state, snapshot, hostId);
  if (snapshot !== undefined && holder !== undefined && (holder.isView ?? isUsedUp) === true) {
    // A view is a temporary image that QEMU serves. It always ends and never comes back, so its loss needs no warning.
    if (isThere || holder.missing === true) return unchanged();
    putWithTargets(tx, withHolder(snapshot, { ...holder, isView: true, missing: true }));
    return done();
  }
  if (snapshot === undefined || holder === undefined || holds(snapshot, hostId) === isThere) return unchanged();
  const { host } = holder;
  putWithTargets(tx, withHolder(snapshot, isThere ? { hostId, host } : { hostId, host, missing: true }));
  if (isThere) tx.event(aboutSnapshot(snapshot), 'SnapshotFound', `${host} has ${snapshotText(snapshot)} again`);
  else
    tx.event(aboutSnapshot(snapshot), 'SnapshotMissing', `${host} does not find ${snapshotText(snapshot)}`, 'warning');
  return done();
}

/** Applies `snapshotSpread`, which brings the targets and holders up to date. */
export function applySnapshotSpread(tx: Transaction, { id }: SnapshotCommand<'snapshotSpread'>): Verdict {
  const snapshot = tx.state.table('snapshot').get(id);
  const next = snapshot && withWantedHosts(tx.state, snapshot, tx.index);
  if (next === undefined || next === snapshot) return unchanged();
  tx.put(next);
  return done();
}

/** `snapshotExpire`. Hosts delete every snapshot that the log does not have. */
export function applySnapshotExpire(tx: Transaction, { id }: SnapshotCommand<'snapshotExpire'>): Verdict {
  const snapshot = tx.state.table('snapshot').get(id);
  if (snapshot === undefined || isNeeded(tx.state, snapshot)) return unchanged();
  tx.delete(snapshot);
  return done();
}

/** Why a user cannot delete a snapshot; undefined when that is fine. */
function deleteProblem(state: ClusterState, snapshot: Snapshot): string | undefined {
  const { id, purpose } = snapshot;
  for (const uid of state.indexes.snapshots.usersOf(id)) {
    const origin = volumeOf(state, uid)?.volume.origin;
    if (origin?.type === 'snapshot' && origin.snapshot === id) return `volume ${uid} is being restored from it`;
  }
  const image = state.indexes.images.madeFrom(id);
  if (image !== undefined) return `image ${image} is being made from it`;
  // An idle backup snapshot may be deleted. It is only the base of the next backup, which then reads more.
  if (purpose === 'backup' && !snapshotsInUse(state).has(id)) return undefined;
  if (purpose === 'move' || purpose === 'backup') return `it belongs to a ${purpose}, and is deleted when that ends`;
  const owner = volumesOf(state, snapshot).find(({ vm }) => vm?.replication !== undefined);
  if (purpose !== 'replica' || owner === undefined) return undefined;
  return `it is a replica of VM ${owner.vm?.name}. To end replication: \`n3xctl volume set ${owner.volume.uid} replicate=off\``;
}

export function applySnapshotDelete(tx: Transaction, { id }: SnapshotCommand<'snapshotDelete'>): Verdict {
  const snapshot = tx.state.table('snapshot').get(id);
  if (snapshot === undefined) return notFound('snapshot', id);
  const problem = deleteProblem(tx.state, snapshot);
  if (problem !== undefined) {
    return no(ERROR_CODES.refused, `snapshot ${snapshot.name} cannot be deleted: ${problem}`, { id });
  }
  tx.event(aboutSnapshot(snapshot), 'SnapshotDeleted', `${snapshotText(snapshot)} is deleted`);
  tx.delete(snapshot);
  return done();
}
