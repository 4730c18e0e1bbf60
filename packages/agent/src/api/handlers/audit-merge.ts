/** Merges the audit lines of all hosts into one stream. */

import { setTimeout } from 'node:timers/promises';
import type { AuditFilter } from '@n3x/core/api/audit-routes';
import type { RouteQuery, RouteResult } from '@n3x/core/api/routes';
import { describeError } from '@n3x/core/base/errors';
import { isConfined } from '@n3x/core/machine/user/guarded';
import type { Host } from '@n3x/core/model/host/host';
import type { AuditLine } from '@n3x/core/model/user/audit';
import { operationOf } from '@n3x/core/model/user/audit-operations';
import { byTime } from '../../audit/search.ts';
import { type AuditCall, catchUp, pageOf } from './audit-hosts.ts';

type Item = RouteResult<'getAudit'>;

/**
 * Time in ms between two polls of the hosts, and the maximum number of lines per poll from each series (sequence of
 * audit files) of a host.
 */
const POLL_MS = 1_000;
const POLL_LINES = 1_000;
/** Number of hosts that are asked at the same time. */
const HOSTS_AT_ONCE = 16;

function withOperation(line: AuditLine): AuditLine {
  return line.type === 'change' ? { ...line, operation: operationOf(line) } : line;
}

/** One reader's position in the logs of all hosts. */
class Merge {
  readonly #call: AuditCall;
  readonly #filter: AuditFilter;
  readonly #ownId: number | null;
  readonly #startedAtMs = Date.now();
  /** Where the next poll continues in each host's log, by host id. */
  readonly #cursors = new Map<number, string>();
  /** The last warning about each host, so that it is not repeated. */
  readonly #warned = new Map<number, string>();
  readonly #warnings: Item[] = [];
  /**
   * The indexes of the changes that `past` has yielded. Other hosts may have been ahead of this one, so following could
   * repeat them.
   */
  readonly #yieldedChanges = new Set<number>();
  /** Whether lines were left out because of a limit. */
  #hasMore = false;

  constructor(call: AuditCall, filter: AuditFilter) {
    this.#call = call;
    this.#filter = filter;
    this.#ownId = call.backend.local().hostId;
  }

  /**
   * Yields the newest existing lines, up to the limit. Each change appears once, from whichever server has it, so a gap
   * in one host's log is filled by the others.
   */
  async *past(): AsyncGenerator<Item> {
    const state = this.#call.stateNow();
    let kept: AuditLine[] = [];
    for await (const lines of this.#askAllHosts(({ id }) => ({
      withoutChanges: id !== this.#ownId && isConfined(state, id),
    }))) {
      // Equal changes from several hosts count once. Every other line is kept.
      const unique = new Map(
        [...kept, ...lines].map((line) => [line.type === 'change' ? JSON.stringify(line) : line, line]),
      );
      const excess = Math.max(0, unique.size - this.#filter.limit);
      kept = [...unique.values()].sort(byTime).slice(excess);
      this.#hasMore ||= excess > 0;
    }
    for (const line of kept) if (line.type === 'change') this.#yieldedChanges.add(line.index);
    if (this.#hasMore) yield { type: 'more' };
    yield* kept;
    yield* this.#warnings.splice(0);
  }

  /** Waits for the next poll, and yields the new lines. A host that was unreachable continues where it stopped. */
  async *news(): AsyncGenerator<Item> {
    await setTimeout(this.#hasMore ? 0 : POLL_MS, undefined, { signal: this.#call.signal });
    this.#hasMore = false;
    const round = this.#askAllHosts(({ id }) => ({
      withoutChanges: id !== this.#ownId,
      limit: POLL_LINES,
      /** Without a cursor, begin at the start of the log, but show only lines since this request began. */
      after: this.#cursors.get(id) ?? '0.0.0.0.0.0',
      ...(this.#cursors.has(id) ? {} : { sinceMs: this.#startedAtMs }),
    }));
    for await (const lines of round) {
      yield* lines.filter((line) => line.type !== 'change' || !this.#yieldedChanges.has(line.index)).sort(byTime);
    }
    yield* this.#warnings.splice(0);
  }

  /** Asks all hosts, a batch at a time, and yields the lines of each batch. */
  async *#askAllHosts(queryFor: (host: Host) => Partial<RouteQuery<'getLocalAudit'>>): AsyncGenerator<AuditLine[]> {
    const hosts = [...this.#call.stateNow().hosts()];
    for (let at = 0; at < hosts.length; at += HOSTS_AT_ONCE) {
      const asked = hosts.slice(at, at + HOSTS_AT_ONCE).map((host) => this.#linesOf(host, queryFor(host)));
      yield (await Promise.all(asked)).flat();
    }
  }

  async #linesOf(host: Host, query: Partial<RouteQuery<'getLocalAudit'>>): Promise<AuditLine[]> {
    if (this.#ownId !== null && host.id !== this.#ownId && isConfined(this.#call.stateNow(), this.#ownId)) {
      this.#warn(host, 'does not answer an agent host, so its own lines are missing: run this on a server');
      return [];
    }
    try {
      const page = await pageOf(this.#call, host, { ...this.#filter, withoutChanges: false, ...query });
      this.#cursors.set(host.id, page.cursor);
      this.#hasMore ||= page.more;
      this.#warn(host, page.warnings.join('; it '));
      return page.items.map(withOperation);
    } catch (error) {
      if (!this.#warned.get(host.id))
        this.#warn(host, `did not answer, so its own lines are missing: ${describeError(error)}`);
      return [];
    }
  }

  /** Queues a warning about a host, unless it is the same as the last one. An empty text only clears the last one. */
  #warn({ id, name }: Host, what: string): void {
    const isNew = what !== '' && what !== this.#warned.get(id);
    if (isNew) this.#warnings.push({ type: 'warning', host: name, message: `host ${name} ${what}` });
    this.#warned.set(id, what);
  }
}

/** The answer of `GET /v1/audit`. */
export async function* mergedLines(
  call: AuditCall,
  { follow, ...filter }: RouteQuery<'getAudit'>,
): AsyncGenerator<Item> {
  await catchUp(call);
  const merge = new Merge(call, filter);
  yield* merge.past();
  while (follow) yield* merge.news();
}
