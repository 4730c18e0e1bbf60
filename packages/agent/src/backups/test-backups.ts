/** Backups for hosts that tests keep in memory. They run the real restic, and do no jobs. */
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Clients } from './clients.ts';
import { Restic } from './restic.ts';

/** What the API needs of a host's backups. */
export function testBackups() {
  const host = { name: 'n1', cacheDirectory: join(tmpdir(), 'n3x-restic-cache') };
  return {
    clients: new Clients(),
    restic: (target: Restic['target'], signal: AbortSignal) => new Restic(target, host, signal),
  };
}
