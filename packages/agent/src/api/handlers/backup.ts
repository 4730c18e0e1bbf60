/** Streams the cluster's state at one index. */
import { Readable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { BACKUP_FORMAT, BACKUP_MEDIA_TYPE, type BackupHeader, writeBackup } from '@n3x/core/api/backup-file';
import { encodeRecord, type RecordObject, recordKey } from '@n3x/core/machine/state/record-codec';
import type { Call } from '../calls/call.ts';

/**
 * Kinds that a backup leaves out. Tokens belong to a cluster that a restore replaces. Keys may have been revoked
 * since. Results of requests are only for
 * retries, which nobody sends any more. So a backup never contains the hash of a secret.
 */
const LEFT_OUT: ReadonlySet<RecordObject['kind']> = new Set<RecordObject['kind']>(['token', 'key', 'request']);

/** `GET /v1/cluster/backup` */
export async function getBackup(call: Call<'getBackup'>): Promise<void> {
  const { backend, reply } = call;
  // What this host sees without a leader is not part of the state.
  const state = call.query.consistency === 'stale' ? call.stateNow() : await call.stateFor('linearizable');
  const { version, name, term } = backend.local();
  // These objects never change, so the state may move on while they are sent.
  const objects = [...state.objects()].filter((object) => !LEFT_OUT.has(object.kind));
  const header: BackupHeader = {
    format: BACKUP_FORMAT,
    n3xVersion: version,
    commandFormat: state.cluster.commandFormat,
    clusterId: state.cluster.id,
    clusterName: state.cluster.name,
    index: state.index,
    term: Math.max(1, term),
    madeAtMs: Date.now(),
    madeOn: name,
    hosts: state.hostCount,
    vms: state.vmCount,
  };
  reply.raw.writeHead(200, { 'content-type': BACKUP_MEDIA_TYPE, 'cache-control': 'no-store' });
  await pipeline(Readable.from(pieces(header, objects), { objectMode: false, highWaterMark: 1 }), reply.raw);
  if (!call.query.temporary) await backend.diagnosis.backedUp(header.clusterId);
}

/** Encodes and yields one frame per turn of the event loop. */
async function* pieces(header: BackupHeader, objects: readonly RecordObject[]): AsyncGenerator<Uint8Array> {
  for (const piece of writeBackup(header, encoded(objects))) {
    yield piece;
    await nextTurn();
  }
}

function* encoded(objects: readonly RecordObject[]): Generator<readonly [string, Uint8Array]> {
  for (const object of objects) yield [recordKey(object), encodeRecord(object)];
}
