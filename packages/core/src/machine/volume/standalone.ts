/**
 * Creates volumes without a VM. Such a volume has its space reserved from the start, and its host creates the image.
 */

import { ERROR_CODES } from '../../base/errors.ts';
import type { Host } from '../../model/host/host.ts';
import { poolEngine } from '../../model/mirror/mirror.ts';
import { localName, projectOf } from '../../model/vm/vm-name.ts';
import { DEFAULT_POOL, type StoredVolume, volumeUid } from '../../model/volume/volume.ts';
import { findProject } from '../project/find.ts';
import { dataQuotaRefusal } from '../project/quota.ts';
import type { ClusterState } from '../state/state.ts';
import type { Transaction } from '../state/transaction.ts';
import { done, no, notFound, unchanged, type Verdict } from '../verdict.ts';
import type { VolumeCommand } from './commands.ts';
import { freeMib, roomProblem, volatileProblem } from './room.ts';

/** Why a host cannot get the volume, as text to follow its name. */
function hostProblem(state: ClusterState, host: Host, pool: string, sizeMib: number): string | undefined {
  if (!host.reachable) return 'is unreachable';
  if (host.membership !== 'voter' && host.membership !== 'learner') return `is ${host.membership}`;
  if (host.cordonedSinceMs !== undefined) return 'is cordoned';
  if (poolEngine(host, pool) !== undefined) return `mirrors its pool ${pool}, where a new volume needs a VM`;
  return volatileProblem(host, [{ pool }]) ?? roomProblem(state, host, [{ pool, sizeMib }]);
}

/**
 * Applies `volumeCreateDetached`, on the named host or else on the one with the most free space. The same request again
 * changes nothing.
 */
export function applyVolumeCreateDetached(tx: Transaction, command: VolumeCommand<'volumeCreateDetached'>): Verdict {
  const { state, index } = tx;
  const { sizeMib, fsType, pool = DEFAULT_POOL } = command;
  const project = projectOf(command.name);
  const name = localName(command.name);
  const refusalPrefix = `volume ${name} cannot be created`;
  if (findProject(state, project) === undefined) return notFound('project', project);
  for (const other of state.table('volume').all()) {
    if (other.name !== name || other.deleting === true || projectOf(other.formerVm) !== project) continue;
    const { uid, place, standalone } = other;
    const hasSameSettings = other.sizeMib === sizeMib && other.fsType === fsType && other.pool === pool;
    if (standalone && hasSameSettings && (command.host ?? place?.host) === place?.host) return unchanged({ uid });
    return no(ERROR_CODES.conflict, `${refusalPrefix}: volume ${uid} has that name. Choose another one`, { uid });
  }
  const overQuota = dataQuotaRefusal(state, command.name, refusalPrefix, { adds: { diskMib: sizeMib } });
  if (overQuota !== undefined) return overQuota;
  const hosts = [...state.hosts()]
    .filter((one) => (command.host ?? one.name) === one.name)
    .sort((a, b) => (freeMib(state, b, pool) ?? 0) - (freeMib(state, a, pool) ?? 0) || a.id - b.id);
  if (hosts.length === 0) return notFound('host', command.host ?? '');
  const host = hosts.find((one) => hostProblem(state, one, pool, sizeMib) === undefined);
  if (host === undefined) {
    const why = hosts.slice(0, 3).map((one) => `${one.name} ${hostProblem(state, one, pool, sizeMib)}`);
    return no(ERROR_CODES.refused, `${refusalPrefix}: ${why.join('; ')}. \`n3xctl volume pool list\` shows the pools`, {
      name,
    });
  }
  const uid = volumeUid(index, 0);
  tx.put<StoredVolume>({
    kind: 'volume',
    uid,
    name,
    pool,
    sizeMib,
    fsType,
    created: true,
    writer: 0,
    origin: { type: 'empty' },
    /** A volume that never had a VM keeps its own name here, with its project. */
    formerVm: command.name,
    standalone: true,
    createdAtMs: tx.atMs,
    modifiedIndex: index,
    place: { hostId: host.id, host: host.name, since: index },
  });
  tx.event({ kind: 'volume', name: uid }, 'Created', `${name} is created on ${host.name}, without a VM`);
  return done({ uid });
}
