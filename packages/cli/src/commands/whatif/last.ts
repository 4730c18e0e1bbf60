/**
 * `whatif last [HOST]`: shows whether the last real failure of a host went as the cluster had forecast. It reads that
 * from the events. A forecast "held" if it came true.
 */
import { ERROR_CODES } from '@n3x/core/base/errors';
import type { Context } from '../../invocation/context.ts';
import { CommandFailure } from '../../output/error-report.ts';
import { renderTable } from '../../output/table.ts';
import { formatAge, formatTime } from '../../sdk/texts/age.ts';
import { printable } from '../../sdk/texts/printable.ts';

/** The number of events that a cluster keeps. */
const EVENTS_MAX = 4096;

/** `whatif last [HOST]`. */
export async function last(context: Context, [name]: readonly string[]): Promise<void> {
  const query = { ...context.consistency, limit: EVENTS_MAX };
  const list = await context.call('listEvents', { query });
  const verdicts = list.items
    .filter(({ reason }) => reason === 'ForecastHeld' || reason === 'ForecastMissed')
    .map(({ about, reason, message, index, atMs }) => ({
      ...about,
      held: reason === 'ForecastHeld',
      message,
      index,
      atMs,
    }));
  const found = verdicts.findLast((note) => note.kind === 'host' && note.name === (name ?? note.name));
  if (found === undefined) {
    throw new CommandFailure(
      ERROR_CODES.notFound,
      `the events have no failure of ${name ?? 'a host'} with a forecast`,
      {
        hint: 'one is recorded after a host with VMs is lost, once its failovers have ended',
      },
    );
  }
  const { name: host, held, message, index, atMs } = found;
  // The verdicts for the host's VMs are recorded at the same log index as the host's.
  const vms = verdicts
    .filter((note) => note.kind === 'vm' && note.index === index)
    .map(({ name, held, message }) => ({ name, held, message }));
  const verdict = held ? context.paint('good', 'held') : context.paint('bad', 'missed');
  const table = renderTable<(typeof vms)[number]>(
    [
      { head: 'VM', cell: (vm) => vm.name },
      { head: 'HELD', cell: (vm) => (vm.held ? 'yes' : 'no') },
      { head: 'DETAILS', cell: (vm) => printable(vm.message) },
    ],
    vms,
    false,
  );
  const when = `${formatTime(atMs)}, ${formatAge(atMs, Date.now())} ago`;
  const text = () => `The forecast for the loss of ${host} ${verdict} (${when}).\n${printable(message)}\n\n${table}`;
  await context.show({ host, held, message, vms, index, atMs }, { names: [host], text, mark: list });
}
