/** `dryRun=true`: the handler runs as always, but its commands change only a copy of the state. */
import { projectOfObject } from '@n3x/core/access/needs';
import type { Route } from '@n3x/core/api/route';
import { N3xError } from '@n3x/core/base/errors';
import type { Command } from '@n3x/core/machine/command';
import type { CommandResult } from '@n3x/core/machine/command-result';
import { tryCommand } from '@n3x/core/machine/dry-run';
import type { ClusterState } from '@n3x/core/machine/state/state';
import type { Consequence } from '@n3x/core/model/consent';
import type { ClusterEvent } from '@n3x/core/model/event';
import type { Caller } from '../../access/caller.ts';
import { slicedQueue } from '../../base/sliced-queue.ts';

/** A queue that runs long computations in short slices, so that they do not block the event loop. */
export const inSlices = slicedQueue();

/** The dry run of one request. */
export class DryRun {
  /** The copy, after the first command. */
  state: ClusterState | undefined;
  /** The harms for which the real request would be refused. */
  readonly consequences: Consequence[] = [];
  readonly #events: ClusterEvent[] = [];

  /** Rejects as the real command would. */
  async command(
    before: ClusterState,
    command: Command,
    term: number,
    signal: AbortSignal,
  ): Promise<CommandResult & { ok: true }> {
    const { result, state, events } = await inSlices(tryCommand(before, command, term, Date.now()), signal);
    if (!result.ok) {
      const { code, message, details } = result.error;
      throw new N3xError(code, message, details === undefined ? {} : { details });
    }
    this.state = state;
    this.#events.push(...events);
    return result;
  }

  /** The field `dryRun` of the answer. It has the events that the caller may see. */
  reportFor(caller: Caller): { events: ClusterEvent[]; consequences?: Consequence[] } {
    const { consequences } = this;
    const events = this.#events.filter(({ about: { kind, name } }) =>
      caller.seesIn(kind, projectOfObject(this.state ?? null, kind, name)),
    );
    return consequences.length === 0 ? { events } : { events, consequences };
  }
}

/**
 * Takes `dryRun` out of a query. Throws `N3X_INVALID`. It is a query parameter, because an older n3xd would ignore an
 * unknown header and make the change.
 */
export function splitDryRun(route: Route, query: unknown): [DryRun | undefined, unknown] {
  if (typeof query !== 'object' || query === null || !('dryRun' in query)) return [undefined, query];
  const { dryRun, ...rest } = query;
  if (route.dryRun !== true)
    throw new N3xError('N3X_INVALID', `${route.method} ${route.path} has no dry run: nothing was done`);
  if (dryRun !== 'true' && dryRun !== 'false') throw new N3xError('N3X_INVALID', 'dryRun: must be true or false');
  return [dryRun === 'true' ? new DryRun() : undefined, rest];
}
