/** `events`: prints or follows the history of the cluster. */
import type { RouteResult } from '@n3x/core/api/routes';
import { ERROR_CODES } from '@n3x/core/base/errors';
import type { ClusterEvent } from '@n3x/core/model/event';
import { SOCKET_PRINCIPAL } from '@n3x/core/model/user/actor';
import type { Context } from '../../invocation/context.ts';
import { CommandFailure } from '../../output/error-report.ts';
import { Deadline } from '../../sdk/client/deadline.ts';
import { RECONNECT_MS, watch } from '../../sdk/client/watch.ts';
import { parseSince } from '../../sdk/requests/duration.ts';
import { parseWholeNumber } from '../../sdk/requests/number.ts';
import { vmNameIn } from '../../sdk/requests/project-name.ts';
import { formatTime } from '../../sdk/texts/age.ts';
import { printable } from '../../sdk/texts/printable.ts';

/** The default and the maximum for `--lines`. */
const LINES = 100;
const LINES_MAX = 4096;

export interface EventsOptions {
  readonly follow?: true;
  readonly lines?: string;
  readonly since?: string;
  readonly kind?: ClusterEvent['about']['kind'];
  readonly name?: string;
}

function eventLine(context: Context, event: ClusterEvent): string {
  const tone = event.severity === 'error' ? 'bad' : event.severity === 'warning' ? 'busy' : 'faint';
  const about = `${event.about.kind}/${event.about.name}`;
  const position = context.options.output === 'wide' ? `${event.index}.${event.ordinal}  ` : '';
  const severity = context.paint(tone, event.severity.padEnd(7));
  // Name the socket only in wide output. On a cluster without users, every line would name it.
  const who = event.by?.principal;
  const by = who === undefined || (who === SOCKET_PRINCIPAL && position === '') ? '' : ` (by ${printable(who)})`;
  const text = `${printable(event.reason)}: ${printable(event.message)}${by}`;
  return `${formatTime(event.atMs)}  ${position}${severity}  ${about.padEnd(20)}  ${text}\n`;
}

/**
 * Filters by project only if `--project` is given. Using a context's default project would hide the events of hosts
 * from an admin.
 */
function projectFilter({ options, project }: Context): { project?: string } {
  return options.project === undefined ? {} : { project };
}

function isEvent(object: unknown): object is ClusterEvent {
  return typeof object === 'object' && object !== null && 'kind' in object && object.kind === 'event';
}

/** `events`. With `--follow` it lists, then watches from the list's index on, so nothing is missed or shown twice. */
export async function events(context: Context, _args: readonly string[], given: EventsOptions): Promise<void> {
  const { kind, name } = given;
  const options = kind === 'vm' && name !== undefined ? { ...given, name: vmNameIn(context.project, name) } : given;
  const { lines, since } = options;
  const sinceMs = since === undefined ? undefined : parseSince('--since', since, Date.now());
  const defaultCount = sinceMs === undefined ? LINES : LINES_MAX;
  const count = lines === undefined ? defaultCount : parseWholeNumber('--lines', lines, 0, LINES_MAX);
  const filter = {
    ...projectFilter(context),
    ...(options.kind === undefined ? {} : { kind: options.kind }),
    ...(options.name === undefined ? {} : { name: options.name }),
  };
  // Ask for at least one event even with `--lines 0`, because following needs the index of the answer.
  const query = { ...context.consistency, limit: Math.max(1, count), ...filter };
  const list = await context.call('listEvents', { query });
  const items = count === 0 ? [] : list.items.filter(({ atMs }) => sinceMs === undefined || atMs >= sinceMs);
  const answer = { ...list, items };
  if (options.follow !== true) {
    return context.show(answer, {
      names: answer.items.map((event) => `${event.about.kind}/${event.about.name}`),
      text: () => answer.items.map((event) => eventLine(context, event)).join(''),
      mark: answer,
    });
  }
  for (const event of items) await context.showItem(event, () => eventLine(context, event));
  await follow(context, options, answer);
}

/** Prints new events from the index of `list` on, until Ctrl-C or `--timeout`. */
async function follow(context: Context, options: EventsOptions, list: RouteResult<'listEvents'>): Promise<void> {
  const timeLimit = context.timeoutMs === undefined ? undefined : new Deadline(context.timeoutMs).signal();
  const { interrupted } = context.terminal;
  const signal = timeLimit === undefined ? interrupted : AbortSignal.any([interrupted, timeLimit.signal]);
  let from = list.index;
  try {
    while (!signal.aborted) {
      const changes = watch(context.client, {
        query: { from, kinds: 'event', ...projectFilter(context) },
        signal,
        reconnectMs: RECONNECT_MS,
        onConnection: (connected) => context.note(connected ? 'n3xctl: connected again' : 'n3xctl: connection lost'),
      });
      for await (const line of changes) {
        // `relist` means that the watch cannot continue from its index. Start a new one at the present index.
        if (line.type === 'relist') break;
        if (line.type !== 'changed' || !isEvent(line.object)) continue;
        const event = line.object;
        if (options.kind !== undefined && event.about.kind !== options.kind) continue;
        if (options.name !== undefined && event.about.name !== options.name) continue;
        await context.showItem(event, () => eventLine(context, event));
      }
      if (signal.aborted) break;
      context.note('n3xctl: some events are missing here');
      const query = { consistency: 'stale' as const, limit: 1 };
      from = (await context.call('listEvents', { query })).index;
    }
  } finally {
    timeLimit?.stop();
  }
  if (timeLimit?.signal.aborted === true && !interrupted.aborted) {
    throw new CommandFailure(ERROR_CODES.timeout, `stopped following after ${context.options.timeout} (--timeout)`);
  }
}
