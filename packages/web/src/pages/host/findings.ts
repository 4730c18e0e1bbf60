/** The tabs Doctor and Leftovers of a host, whose data only the host itself can supply. */
import { h } from 'preact';
import { useState } from 'preact/hooks';
import { call } from '../../api/client.ts';
import { useRead } from '../../live/reading.ts';
import { action } from '../../parts/action.ts';
import { command, ctl } from '../../parts/command.ts';
import { age, badge, box, button, card, code, prose, type View } from '../../parts/elements.ts';
import { empty, loaded } from '../../parts/page.ts';
import { table } from '../../parts/table.ts';
import { bytes } from '../../parts/words.ts';

/** The badge colour of each status, in display order: the worst first. */
const STATUS_TONES = { bad: 'bad', warn: 'warn', unknown: 'quiet', ok: 'good' } as const;

function Findings({ name }: { name: string }): View {
  return loaded(useRead('examineHost', { params: { name }, timeoutMs: 30_000 }, []), ({ findings, atMs }) => [
    table({
      label: 'Findings',
      id: (one) => one.id,
      rows: Object.keys(STATUS_TONES).flatMap((status) => findings.filter((one) => one.status === status)),
      columns: [
        { head: 'Result', cell: (one) => badge(STATUS_TONES[one.status], one.status) },
        { head: 'Check', classes: 'plain', cell: (one) => code(one.id) },
        {
          head: 'Finding',
          classes: 'prose',
          cell: (one) => [box('', prose(one.message)), one.remedy && command(one.remedy)],
        },
      ],
    }),
    box(
      'remark',
      'Checked ',
      age(atMs, ' ago'),
      `. The commands come from ${name}. Read them, and run them only there.`,
    ),
  ]);
}

/**
 * The results of the host's self-checks, as `n3xctl doctor` shows them. The checks take seconds, so they are repeated
 * only on request.
 */
export function Doctor({ name }: { name: string }): View {
  // A new key remounts the findings, which runs the checks again.
  const [runCount, setRunCount] = useState(0);
  return card(
    'Findings',
    button('Check again', () => setRunCount(runCount + 1)),
    h(Findings, { name, key: runCount }),
  );
}

/** The microVMs that n3x does not manage, and the remains of deleted ones. */
export function Leftovers({ name }: { name: string }): View {
  const params = { name };
  const [adopted, setAdopted] = useState<readonly string[]>([]);
  const adoptButton = (vm: string) =>
    action({
      label: 'Adopt',
      needs: 'host.adopt',
      names: [vm],
      confirm: {
        verb: `vm adopt --host ${name}`,
        effect: 'n3x manages this microVM from now on. Its process keeps running.',
      },
      run: () => call('adoptVm', { params, body: { vm } }),
      done: () => setAdopted((before) => [...before, vm]),
    });
  return [
    card(
      'MicroVMs that n3x does not manage',
      null,
      loaded(useRead('listFound', { params }, []), ({ items }) =>
        table({
          label: 'Other microVMs',
          rows: items.filter((one) => !adopted.includes(one.name)),
          id: (one) => one.name,
          empty: empty('None', 'Every microVM on this host belongs to the cluster.'),
          columns: [
            { head: 'Name', cell: (one) => one.name },
            { head: 'State', cell: (one) => (one.pid === null ? badge('quiet', 'stopped') : badge('good', 'running')) },
            { head: 'Origin', classes: 'prose', cell: (one) => one.reason || one.leftBy || code(one.flake) },
            { head: 'Action', cell: (one) => one.adoptable && adoptButton(one.name) },
          ],
        }),
      ),
    ),
    card(
      'Leftovers',
      null,
      // `items` are the remains of deleted microVMs. `setAside` are files that n3x did not make, and kept when it
      // removed a VM or a volume. `left` are volumes of another cluster or host, or that the cluster has forgotten.
      loaded(useRead('listOrphans', { params }, []), ({ items, left, setAside = [] }) => [
        table({
          label: 'Leftovers',
          id: (one) => one.kind + one.what,
          rows: [
            ...items,
            ...setAside.map(({ isMounted, mayBeLarger, path, usedBytes, owner }) => ({
              kind: isMounted ? 'mount' : 'set aside',
              what: path,
              why: isMounted ? `from ${owner}` : `${mayBeLarger ? 'at least ' : ''}${bytes(usedBytes)}, from ${owner}`,
            })),
            ...left.map((one) => ({
              kind: 'volume',
              what: one.what,
              why: `${bytes(one.usedBytes)}, left by ${one.leftBy}`,
            })),
          ],
          empty: empty('None', 'Deleted microVMs have left nothing behind.'),
          columns: [
            { head: 'Kind', cell: (one) => one.kind },
            { head: 'What', classes: 'prose', cell: (one) => [code(one.what), box('dim', one.why)] },
          ],
        }),
        items.length > 0 && box('remark', command(ctl('host orphans delete', name))),
      ]),
    ),
  ];
}
