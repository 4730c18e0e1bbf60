/** The results of `network check` as text for people. */
import type { NetworkCheck } from '@n3x/core/api/host-network-routes';
import { printable } from '../sdk/texts/printable.ts';
import type { Paint } from '../terminal/terminal.ts';
import { renderTable } from './table.ts';

/** One line per host, and one per problem. */
export function checkTable(rows: readonly NetworkCheck[], paint: Paint): string {
  const lines = rows.flatMap(({ host, problems: own, notes, items }) => {
    const failedLinks = items.filter((one) => one.problem !== '');
    const problems = [...own, ...failedLinks.map((one) => `${one.to}: ${one.problem}`)].map((text) =>
      paint('bad', printable(text)),
    );
    const reaches = `${items.length - failedLinks.length} of ${items.length}`;
    const texts = [
      ...(problems.length === 0 ? [paint('good', 'none')] : problems),
      ...notes.map((note) => `note: ${printable(note)}`),
    ];
    return texts.map((text, at) => ({ host: at === 0 ? host : '', reaches: at === 0 ? reaches : '', text }));
  });
  return renderTable<(typeof lines)[number]>(
    [
      { head: 'HOST', cell: ({ host }) => host },
      { head: 'REACHES', cell: ({ reaches }) => reaches },
      { head: 'PROBLEM', cell: ({ text }) => text },
    ],
    lines,
    false,
  );
}
