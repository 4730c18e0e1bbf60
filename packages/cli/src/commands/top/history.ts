/** `top --since`: shows the usage history of hosts, pools and VMs. */
import type { HostUsageHistory, VmUsageHistory } from '@n3x/core/api/usage-history-routes';
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { firstFew } from '@n3x/core/base/first-few';
import { HISTORY_DAYS } from '@n3x/core/model/usage-history';
import type { Context } from '../../invocation/context.ts';
import { historyTables, sortedHistories } from '../../output/usage-history-text.ts';
import type { UsageOrder } from '../../output/usage-text.ts';
import { UsageError } from '../../sdk/errors/usage-error.ts';
import { parseSince } from '../../sdk/requests/duration.ts';
import { printable } from '../../sdk/texts/printable.ts';
import { findEither } from '../../verbs/vm-or-set.ts';

/** Maximum number of hosts, and of VMs, in one run. Each needs its own request. */
const SUBJECTS_MAX = 200;
const CONCURRENCY = 8;

/** The flags of `top` that choose a history. */
export interface HistoryOptions {
  readonly since: string;
  readonly host?: string;
  readonly pool?: string;
  readonly allProjects?: true;
  readonly sort: UsageOrder;
}

/** Converts `--since` to a number of seconds before now. Throws `UsageError` if it is out of range. */
function secondsOf(since: string): number {
  const nowMs = Date.now();
  const seconds = Math.ceil((nowMs - parseSince('--since', since, nowMs)) / 1000);
  if (seconds >= 60 && seconds <= HISTORY_DAYS * 86_400) return seconds;
  throw new UsageError(`--since: "${since}" is out of range: the history goes from 1m to ${HISTORY_DAYS}d back`);
}

/** The named VMs and the members of the named sets. Without names, all VMs of the project or of the host. */
async function chooseVms(context: Context, names: readonly string[], options: HistoryOptions): Promise<string[]> {
  const vms = new Set<string>();
  const sets = new Set<string>();
  for (const name of names)
    ('set' in (await findEither(context, name, context.requestDeadline())) ? sets : vms).add(name);
  if (names.length > 0 && sets.size === 0) return [...vms];
  const project = options.allProjects === true || names.length > 0 ? undefined : context.chosenProject;
  const { items } = await context.call('listVms', { query: { ...context.consistency, project } });
  for (const { name, hostName, memberOf } of items) {
    // With names, add the members of the named sets. Without names, add every VM, or only those on `--host`.
    if (names.length > 0 ? memberOf !== undefined && sets.has(memberOf.set) : hostName === (options.host ?? hostName))
      vms.add(name);
  }
  return [...vms];
}

/**
 * Returns the host of `--host`, else the hosts with the pool of `--pool`, else all hosts. A member of a project gets no
 * hosts without these flags.
 */
async function chooseHosts(context: Context, { host, pool }: HistoryOptions): Promise<string[]> {
  if (host !== undefined) return [host];
  if (pool === undefined) {
    const { hosts, unanswered } = await context.call('getUsage');
    return hosts.length === 0 ? [] : [...hosts.map(({ name }) => name), ...unanswered.map((one) => one.host)].sort();
  }
  const { items } = await context.call('listHosts', { query: context.consistency });
  const hostsWithPool = items.filter(({ pools }) => pools.some(({ name }) => name === pool));
  // If no host has the pool, read all hosts, so that the error can list their pools.
  return (hostsWithPool.length > 0 ? hostsWithPool : items).map(({ name }) => name);
}

/** Reads the history of each name. If there are several, a deleted or unreachable one only adds a line to `problems`. */
async function readAll<T>(names: readonly string[], problems: string[], read: (name: string) => Promise<T>) {
  const found: T[] = [];
  const readOne = (name: string): Promise<T[]> =>
    read(name).then(
      (one) => [one],
      (error: unknown) => {
        const tolerated = ['N3X_UNREACHABLE', 'N3X_TIMEOUT', 'N3X_NOT_FOUND'];
        if (names.length === 1 || !(error instanceof N3xError) || !tolerated.includes(error.code)) throw error;
        problems.push(`no history of ${name}: ${error.message}`);
        return [];
      },
    );
  for (let at = 0; at < names.length; at += CONCURRENCY)
    found.push(...(await Promise.all(names.slice(at, at + CONCURRENCY).map(readOne))).flat());
  return found;
}

/** `top [VM...] --since TIME` */
export async function showHistory(context: Context, names: readonly string[], options: HistoryOptions): Promise<void> {
  const { pool, host, sort } = options;
  const query = { seconds: secondsOf(options.since) };
  if (names.length > 0 && (pool ?? host) !== undefined)
    throw new UsageError(`--since takes VMs or ${pool === undefined ? '--host' : '--pool'}, not both: leave one out`);
  const hostNames = names.length > 0 ? [] : await chooseHosts(context, options);
  const vmNames = pool === undefined ? await chooseVms(context, names, options) : [];
  if (Math.max(hostNames.length, vmNames.length) > SUBJECTS_MAX)
    throw new UsageError(`--since shows at most ${SUBJECTS_MAX} hosts and as many VMs: name VMs, or add --host`);
  const problems: string[] = [];
  const hostHistories: HostUsageHistory[] = await readAll(hostNames, problems, (name) =>
    context.call('getHostUsageHistory', { params: { name }, query }),
  );
  const vms: VmUsageHistory[] = await readAll(vmNames, problems, (name) =>
    context.call('getVmUsageHistory', { params: { name }, query }),
  );
  const allPools = hostHistories.flatMap(({ name, pools }) => pools.map((one) => ({ host: name, ...one })));
  const pools = allPools.filter(({ name }) => name === (pool ?? name));
  if (pool !== undefined && pools.length === 0 && problems.length === 0) {
    const known = firstFew([...new Set(allPools.map(({ name }) => name))], 8);
    const lack = host === undefined ? 'no host has a' : `host ${host} has no`;
    throw new N3xError(ERROR_CODES.notFound, `${lack} pool ${pool}: choose from ${known}`);
  }
  const shown = {
    hosts: pool === undefined ? hostHistories.map(({ pools: _, ...rest }) => rest) : [],
    pools,
    items: sortedHistories(vms, sort),
    problems: [...new Set([...problems, ...[...hostHistories, ...vms].flatMap((one) => one.problems)])],
  };
  const text = () => historyTables(shown, context.options.output === 'wide', names.length > 0 ? undefined : sort);
  await context.show(shown, { names: shown.items.map(({ name }) => name), text });
  context.warn(shown.problems.map(printable));
}
