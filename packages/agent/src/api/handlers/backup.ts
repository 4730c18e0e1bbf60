/** The handler that streams a cluster backup: the cluster's whole state at one log index. */
import { Readable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { BACKUP_MEDIA_TYPE } from '@n3x/core/api/backup-file';
import { stateFile } from '../../backups/cluster-state.ts';
import type { Call } from '../calls/call.ts';

/** `GET /v1/cluster/backup` */
export async function getBackup(call: Call<'getBackup'>): Promise<void> {
  const { backend, reply } = call;
  // For a stale read, `stateFor` would add what this host has observed without a leader. That is not part of the
  // replicated state, so use `stateNow`.
  const state = call.query.consistency === 'stale' ? call.stateNow() : await call.stateFor('linearizable');
  const { header, frames } = stateFile(state, backend.local());
  reply.raw.writeHead(200, { 'content-type': BACKUP_MEDIA_TYPE, 'cache-control': 'no-store' });
  await pipeline(Readable.from(frames, { objectMode: false, highWaterMark: 1 }), reply.raw);
  // Record the backup for `doctor`, unless the client has said that it will not keep it.
  if (!call.query.temporary) await backend.diagnosis.backedUp(header.clusterId);
}
