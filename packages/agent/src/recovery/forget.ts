/** `n3xd recover forget`: makes a host forget its cluster, but keep its key and its VMs. */
import { join } from 'node:path';
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { N3X_VERSION } from '../base/version.ts';
import { archiveIdentity, resetFormat } from '../store/data-directory.ts';
import { noteDeparture } from '../store/departure.ts';
import { readIdentity, writeIdentity } from '../store/identity.ts';
import { lockHolder } from '../store/lock-holder.ts';
import { type ConsentFlags, type Console, requireConsent } from './consent.ts';

/**
 * Takes the host out of its cluster and keeps its database as an archive. Works even if the database is unreadable.
 * Returns the name of the archive. Throws `N3X_CONFIG` when n3xd runs, `N3X_NOT_INITIALISED` when there is nothing to
 * forget.
 */
export async function forget(options: ConsentFlags & { readonly dataDir: string }, console: Console): Promise<string> {
  const { dataDir } = options;
  const { clusterId, name } = (await stoppedMember(dataDir)).cluster;
  console.stdout.write(
    `Host ${name} will forget cluster ${clusterId}, including its votes there. Its key and VMs stay, and its database is archived.\n` +
      'Do not let it join the same cluster again before that has removed it, or was recovered or restored without it.\n',
  );
  await requireConsent(console, options, { kind: 'host', name, clusterId });
  // n3xd may have been started during the question.
  const { identity, cluster, database } = await stoppedMember(dataDir);
  if (cluster.clusterId !== clusterId) {
    throw new N3xError(ERROR_CODES.conflict, 'nothing was changed: this host has joined another cluster meanwhile');
  }
  await archiveIdentity(dataDir, identity);
  await noteDeparture(dataDir, cluster);
  // The old database stays where it is. The next one gets an unused name.
  const { cluster: _, ...rest } = identity;
  await writeIdentity(join(dataDir, 'identity.json'), { ...rest, database: `db-${Date.now()}` });
  await resetFormat(dataDir, N3X_VERSION);
  return database;
}

/** Returns the host's identity, cluster and database path. Throws if it is in no cluster, or if n3xd runs. */
async function stoppedMember(dataDir: string) {
  const identity = await readIdentity(join(dataDir, 'identity.json'));
  const database = join(dataDir, identity?.database ?? 'db');
  const pid = await lockHolder(join(database, 'LOCK'));
  if (identity?.cluster === undefined) {
    // Finish an earlier `forget` that was interrupted after it had rewritten the identity.
    if (identity !== undefined && pid === undefined) await resetFormat(dataDir, N3X_VERSION);
    throw new N3xError(
      ERROR_CODES.notInitialised,
      `there is nothing to forget: the host of ${dataDir} belongs to no cluster`,
    );
  }
  if (pid !== undefined) {
    throw new N3xError(
      ERROR_CODES.config,
      `n3xd is running on ${dataDir} (process ${pid}): stop it first, with "systemctl stop n3xd"`,
    );
  }
  return { identity, cluster: identity.cluster, database };
}
