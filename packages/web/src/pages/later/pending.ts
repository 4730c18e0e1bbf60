/** The pending changes of a VM, with the buttons that apply or drop them. */
import { type PendingChange, pendingChanges, revertedSpec } from '@n3x/cli/sdk/requests/pending';
import type { VmView } from '@n3x/core/api/schemas';
import { call } from '../../api/client.ts';
import { labelOf } from '../../forms/vm/labels.ts';
import { action } from '../../parts/action.ts';
import { box, card, dim, notice, type View } from '../../parts/elements.ts';
import { actionColumn, table } from '../../parts/table.ts';

/**
 * A pending change, or a new disk (`volume`). A change waits for the VM's next `start`, or with `fence` only until the
 * host confirms it.
 */
type Row = Omit<PendingChange, 'waitsFor'> & { readonly waitsFor: PendingChange['waitsFor'] | 'volume' };

const partLabel = ({ name, flag }: Row) => (flag ? labelOf(flag) : name);

/**
 * Drops the named pending changes, or all if `changes` is empty, like `vm revert`. It fetches the newest spec first, so
 * that other users' changes are kept.
 */
async function revert(name: string, changes: readonly string[]): Promise<unknown> {
  const vm = await call('getVm', { params: { name } });
  await call('updateVm', { params: { name }, body: { spec: revertedSpec(vm, changes), ifGeneration: vm.generation } });
  // Discard the response: its notes would only repeat the list of pending changes.
  return {};
}

export function Pending({ vm }: { vm: VmView }): View {
  const { name, pending, power } = vm;
  const target = { name };
  const changes = pendingChanges(vm);
  const volumes = (pending?.volumes ?? []).map(
    (one): Row => ({ name: `Disk ${one}`, text: 'new', waitsFor: 'volume' }),
  );
  const rows: Row[] = [...changes, ...volumes];
  const dropButton = (label: string, caption: string, names: readonly string[], about?: string) =>
    action({
      label,
      caption,
      ...(about && { about }),
      needs: 'vm.update',
      target,
      names: [name],
      run: () => revert(name, names),
    });
  const needsRestart = power === 'running' && rows.some(({ waitsFor }) => waitsFor !== 'fence');
  const list = card(
    'Pending changes',
    box(
      'actions',
      needsRestart &&
        action({
          label: 'Restart',
          caption: 'Restart and apply',
          needs: 'vm.restart',
          target,
          names: [name],
          confirm: {
            verb: 'vm restart',
            effect: 'The guest shuts down now, and boots with all pending changes.',
            foretells: 'PendingTaken',
          },
          run: () => call('restartVm', { params: { name } }),
        }),
      changes.length > 1 && dropButton('Drop the pending changes of', 'Drop all', []),
    ),
    pending?.problem && notice('warn', 'They cannot take effect now', pending.problem),
    table({
      label: 'Pending changes',
      rows,
      id: (row) => row.name,
      empty: null,
      columns: [
        { head: 'Part', classes: 'part', cell: partLabel },
        {
          head: 'Change',
          classes: 'prose',
          cell: ({ text, waitsFor }) => [
            text.replaceAll(' -> ', ' → '),
            waitsFor === 'fence' && dim(' (needs no restart: its host is about to confirm it)'),
          ],
        },
        actionColumn<Row>(
          (row) =>
            row.waitsFor !== 'volume' &&
            dropButton(`Drop the change of ${row.name} of`, 'Drop', [row.name], partLabel(row)),
        ),
      ],
    }),
  );
  return box('hardware', list);
}
