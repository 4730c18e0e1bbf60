/** The builds of a VM, each with its differences from the one before. */
import type { RevisionView } from '@n3x/core/api/revision-routes';
import type { VmView } from '@n3x/core/api/schemas';
import { differences, shown } from '@n3x/core/machine/state/difference';
import { h } from 'preact';
import { call, LOCAL } from '../../api/client.ts';
import { useRead } from '../../live/reading.ts';
import { action } from '../../parts/action.ts';
import { age, badge, box, code, dim, prose, type View } from '../../parts/elements.ts';
import { loaded } from '../../parts/page.ts';
import { table } from '../../parts/table.ts';

const OUTCOME_TONES = { pending: 'busy', ready: 'good', failed: 'bad', replaced: 'quiet' } as const;

/**
 * Describes a build: its differences from the build `before`, its message and, unless the VM is image-based, its
 * runner.
 */
function changesCell({ spec, restores, message, runner }: RevisionView, before: RevisionView | undefined): View {
  const specChanges = before === undefined ? [] : differences(before.spec, spec);
  return [
    restores !== undefined && box('', `Restores generation ${restores}`),
    specChanges.length === 0 && box('', before === undefined ? 'The oldest known build' : 'The same spec, built again'),
    specChanges.map((one) =>
      box('', h('code', null, `${one.path}: `, h('del', null, shown(one.old)), ' → ', h('ins', null, shown(one.new)))),
    ),
    box('', prose(message)),
    (spec.source.kind === 'flake' || spec.source.boot === undefined) && dim(code(runner)),
  ];
}

/** The table of builds, newest first. */
export function Builds({ vm: { name, project } }: { vm: VmView }): View {
  const reading = useRead('getVmHistory', { params: { name }, query: LOCAL }, [`vm/${name}`]);
  const rollBackButton = (to: number) =>
    action({
      label: 'Roll back',
      needs: 'vm.rollback',
      target: { project, name },
      names: [name],
      confirm: {
        verb: `vm rollback --to ${to}`,
        effect: `The guest restarts with the spec and the build of generation ${to}.`,
      },
      run: () => call('rollbackVm', { params: { name }, body: { to } }),
    });
  return box(
    'card',
    loaded(reading, ({ items }) =>
      table({
        label: 'Builds',
        rows: items.toReversed(),
        id: (one) => one.generation,
        columns: [
          { head: 'Generation', cell: (one) => [one.generation, one.current && dim(' current')] },
          { head: 'Outcome', cell: (one) => badge(OUTCOME_TONES[one.outcome], one.outcome) },
          { head: 'Age', cell: (one) => age(one.atMs) },
          { head: 'Changes', classes: 'prose', cell: (one) => changesCell(one, items[items.indexOf(one) - 1]) },
          { head: 'Action', cell: (one) => !one.current && one.outcome === 'ready' && rollBackButton(one.generation) },
        ],
      }),
    ),
  );
}
