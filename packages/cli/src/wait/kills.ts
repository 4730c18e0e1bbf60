/** Reports, after a wait, which guests did not shut down and had to be killed. */
import { N3xError } from '@n3x/core/base/errors';
import { STOPPED_HARD } from '@n3x/core/model/vm/killed-text';
import type { Context } from '../invocation/context.ts';
import { Deadline } from '../sdk/client/deadline.ts';
import { ConnectionError } from '../sdk/errors/connection-error.ts';
import { printable } from '../sdk/texts/printable.ts';

/** Time limit in ms for reading the events, and how many of the latest are read. */
const EVENTS_MS = 3_000;
const EVENTS_MAX = 4096;

/** Writes a note for each of these VMs that a stop has killed since `index`. It reads events, which outlast a deleted VM. */
export async function reportKills(context: Context, names: ReadonlySet<string>, index: number): Promise<void> {
  const [name, ...others] = names;
  if (name === undefined || context.structured) return;
  try {
    const { items } = await context.call('listEvents', {
      deadline: new Deadline(EVENTS_MS),
      query: { kind: 'vm', limit: EVENTS_MAX, ...(others.length === 0 ? { name } : {}) },
    });
    const kills = items.filter((one) => one.reason === STOPPED_HARD && one.index >= index && names.has(one.about.name));
    context.warn(kills.map(({ about, message }) => printable(`vm ${about.name} was ${message}`)));
  } catch (error) {
    // The command itself has succeeded, and `n3xctl events` keeps the warning.
    if (!(error instanceof N3xError || error instanceof ConnectionError)) throw error;
  }
}
