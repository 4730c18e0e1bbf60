/**
 * `volume grow`, `volume set` and `volume pool list`: change a volume's size, replicas, snapshots and backups, and list
 * the pools.
 */
import type { HostUsage } from '@n3x/core/api/usage-routes';
import type { VolumeView } from '@n3x/core/api/volume-routes';
import { N3xError } from '@n3x/core/base/errors';
import { isExcludedFromBackups } from '@n3x/core/model/volume/protection';
import type { Context } from '../../invocation/context.ts';
import { type PoolRow, poolTable } from '../../output/pool-text.ts';
import { replicationText, scheduleText } from '../../output/replica-text.ts';
import { UsageError } from '../../sdk/errors/usage-error.ts';
import { parseProtection } from '../../sdk/requests/protection.ts';
import { parseSize, requireUnit } from '../../sdk/requests/volume.ts';
import { formatMemory } from '../../sdk/texts/memory.ts';
import { showList } from '../../verbs/listing.ts';
import { waitDeadlines } from '../../wait/vm-wait.ts';
import { waitForVolumeWork } from '../../wait/volume-wait.ts';

/** Time in ms for each host to answer. It is a little longer than the host's limit for one pool. */
const POOL_WAIT_MS = 4_000;

/** `volume grow VOLUME SIZE`. */
export async function grow(
  context: Context,
  [volumeArg = '', size = '']: readonly string[],
  flags: { readonly wait?: boolean },
): Promise<void> {
  context.refuseStale();
  requireUnit('size', size);
  const mib = parseSize('size', size.replace(/^\+/, ''));
  const waits = flags.wait !== false;
  const { request: deadline, whole } = waitDeadlines(context, waits);
  const before = await context.call('getVolume', { deadline, params: { ref: volumeArg } });
  const { uid } = before;
  const sizeMib = size.startsWith('+') ? before.sizeMib + mib : mib;
  const answer = await context.call('growVolume', { deadline, params: { ref: uid }, body: { sizeMib } });
  const volume = waits ? await waitForVolumeWork(context, 'growing', uid, whole) : answer.volume;
  const sizes = `from ${formatMemory(before.sizeMib)} to ${formatMemory(sizeMib)}`;
  const done = answer.changed ? `${waits ? 'grown' : 'grows'} ${sizes}` : 'unchanged';
  context.showNotes(answer);
  await context.show({ ...answer, volume }, { names: [uid], text: () => `volume ${uid}: ${done}\n` });
}

/** `volume set VOLUME KEY=VALUE...`. */
export async function set(
  context: Context,
  [ref = '', ...given]: readonly string[],
  { backup }: { readonly backup?: boolean },
): Promise<void> {
  context.refuseStale();
  const settings = backup === undefined ? given : [...given, `backup=${backup}`];
  if (settings.length === 0) throw new UsageError('name a setting, such as snapshots=1h or --no-backup');
  const body = parseProtection(settings);
  const excluded = (one: VolumeView | null) => (one && isExcludedFromBackups(one) ? '; excluded from backups' : '');
  const answer = await context.call('setVolume', { params: { ref }, body });
  const { volume, changed } = answer;
  const uid = volume?.uid ?? ref;
  context.showNotes(answer);
  const settingsText = `replicas: ${replicationText(volume?.replicas)}; snapshots: ${(volume && scheduleText(volume)) ?? 'off'}`;
  await context.show(answer, {
    names: [uid],
    text: () => `volume ${uid}: ${changed ? 'changed' : 'unchanged'} (${settingsText}${excluded(volume)})\n`,
  });
}

/**
 * Fetches the hosts' usage, with the measured space in their pools. Returns nothing if that fails, because the list is
 * useful without it.
 */
async function measuredHosts(context: Context, host: string | undefined): Promise<HostUsage[]> {
  const query = { pools: true, waitMs: POOL_WAIT_MS, ...(host === undefined ? {} : { host }) };
  try {
    return (await context.call('getUsage', { query })).hosts;
  } catch (error) {
    if (!(error instanceof N3xError)) throw error;
    context.note(`note: the free space is not known: ${error.message}`);
    return [];
  }
}

/** A list of pools. */
type Pools = { readonly items: PoolRow[]; readonly index: number; readonly stale: boolean };

/** The pools with their space. */
async function poolsOfHosts(context: Context, name: string | undefined): Promise<Pools> {
  const read = { deadline: context.requestDeadline(), query: context.consistency };
  const answer = await context.call('listHosts', read);
  const hosts = name === undefined ? answer.items : [await context.call('getHost', { ...read, params: { name } })];
  const measured = context.quiet ? [] : await measuredHosts(context, name);
  const items = hosts.flatMap((host) => {
    const usages = measured.find((one) => one.name === host.name)?.pools;
    return host.pools.map((pool) => {
      // Ignore the usage of a failed pool: a file system that has shut down still reports its last values.
      const usage = pool.failure === undefined ? usages?.find(({ name }) => name === pool.name) : undefined;
      const freeBytes = usage?.freeBytes ?? null;
      return { host: host.name, ...pool, freeBytes };
    });
  });
  return { ...answer, items };
}

/** Lists the pools without their space, for a user who may not see hosts. */
async function poolsWithoutSpace(context: Context, name: string | undefined): Promise<Pools> {
  const answer = await context.call('listPools', { query: context.consistency });
  const items = answer.items.filter(({ host }) => (name ?? host) === host);
  if (name === undefined || items.length > 0) return { ...answer, items };
  throw new N3xError('N3X_NOT_FOUND', `host ${name} has no pools: \`n3xctl volume pool list\` shows all hosts`);
}

/** `volume pool list`. */
export async function pools(
  context: Context,
  _args: readonly string[],
  { host }: { readonly host?: string },
): Promise<void> {
  const answer = await poolsOfHosts(context, host).catch((error: unknown) => {
    if (!(error instanceof N3xError) || error.code !== 'N3X_FORBIDDEN') throw error;
    return poolsWithoutSpace(context, host);
  });
  await showList(context, answer, {
    name: (pool) => `${pool.host}/${pool.name}`,
    table: (rows, paint, _nowMs, wide) => poolTable(rows, paint, wide),
  });
}
