/** `top`: the usage of hosts and VMs, once, live or in the past. */
import type { Usage } from '@n3x/core/api/usage-routes';
import { type Context, REQUEST_TIMEOUT_MS } from '../../invocation/context.ts';
import { sortedUsage, type UsageOrder, unansweredLines, usageTables } from '../../output/usage-text.ts';
import { Deadline } from '../../sdk/client/deadline.ts';
import { UsageError } from '../../sdk/errors/usage-error.ts';
import { parseDuration } from '../../sdk/requests/duration.ts';
import { findEither } from '../../verbs/vm-or-set.ts';
import { showHistory } from './history.ts';
import { showLive } from './live.ts';

export interface TopOptions {
  readonly host?: string;
  readonly allProjects?: true;
  readonly sort: UsageOrder;
  readonly interval: string;
  readonly once?: true;
  readonly since?: string;
  readonly pool?: string;
}

/**
 * Returns a filter that accepts the VMs in `names` and the members of the sets in `names`, or all VMs if it is empty.
 * Prints a note for a VM that is not running, and rejects for an unknown name.
 */
async function filterOf(context: Context, names: readonly string[]): Promise<(vm: string) => boolean> {
  const sets = new Set<string>();
  for (const name of names) {
    const found = await findEither(context, name, context.requestDeadline());
    if ('set' in found) sets.add(name);
    else if (found.vm.phase !== 'running') context.tell(`vm ${name} is ${found.vm.phase}`);
  }
  // A set's VMs are named `SET-NUMBER`.
  return (vm) => names.length === 0 || names.includes(vm) || sets.has(vm.replace(/-\d+$/, ''));
}

/** `top [VM...]` */
export async function top(context: Context, names: readonly string[], options: TopOptions): Promise<void> {
  const { since, pool } = options;
  if (since !== undefined) return await showHistory(context, names, { ...options, since });
  if (pool !== undefined) throw new UsageError(`--pool needs --since, as in \`n3xctl top --pool ${pool} --since 24h\``);
  const intervalMs = parseDuration('--interval', options.interval);
  if (intervalMs < 1000 || intervalMs > 3_600_000) throw new UsageError('--interval: use 1s to 1h');
  const { timeoutMs, terminal } = context;
  const isWanted = await filterOf(context, names);
  const query = {
    project: options.allProjects === true || names.length > 0 ? undefined : context.chosenProject,
    host: options.host,
    /** How long n3xd waits for each host's figures: half of `--timeout`, between 1 s and 60 s. */
    waitMs: timeoutMs === undefined ? undefined : Math.round(Math.min(60_000, Math.max(1000, timeoutMs / 2))),
  };
  const measure = async (signal: AbortSignal): Promise<Usage> => {
    const usage = await context.call('getUsage', {
      deadline: new Deadline(timeoutMs ?? REQUEST_TIMEOUT_MS),
      query,
      signal,
    });
    return { ...usage, items: usage.items.filter(({ name }) => isWanted(name)) };
  };
  const first = await measure(terminal.interrupted);
  const isTerminal = terminal.stdout.isTTY === true && terminal.stdin.isTTY === true && !context.hidesProgress;
  if (isTerminal && options.once !== true && !context.structured) {
    return await showLive(context, { first, measure, intervalMs, order: options.sort });
  }
  const usage = sortedUsage(first, options.sort);
  const text = () => usageTables(usage, context.options.output === 'wide');
  await context.show(usage, { names: usage.items.map(({ name }) => name), text });
  context.warn(unansweredLines(usage));
}
