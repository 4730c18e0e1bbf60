/** The card below the list of hosts that shows the machines that run the installer. */
import { installText, type NewMachine, newMachines } from '@n3x/cli/sdk/texts/install-text';
import { disksText } from '@n3x/core/model/host/hardware-text';
import { roughSizeMib } from '@n3x/core/model/quantity';
import { useRead } from '../../live/reading.ts';
import { card, code, type View } from '../../parts/elements.ts';
import { actionColumn, table } from '../../parts/table.ts';
import { formButton } from '../form-button.ts';

/** Renders nothing while no machine runs the installer. */
export function NewMachines(): View {
  const { data } = useRead('getDiscovery', {}, ['install', 'clock']);
  const rows = data === undefined ? [] : newMachines(data);
  if (rows.length === 0) return null;
  return card(
    'New machines',
    null,
    table({
      label: 'New machines',
      rows,
      id: ({ machine, install }) => (machine ?? install)?.peerId ?? '',
      columns: [
        { head: 'Code', cell: ({ machine }) => machine && code(machine.code) },
        { head: 'MAC', cell: ({ machine, install }) => code((machine ?? install)?.macs.join(', ') ?? '') },
        {
          head: 'Hardware',
          cell: ({ machine }) => machine && `${machine.cpu || machine.model}, ${roughSizeMib(machine.memoryMib)}`,
        },
        { head: 'Disks', classes: 'prose', cell: ({ machine }) => machine && disksText(machine) },
        {
          head: 'State',
          classes: 'prose',
          cell: ({ install }) => (install ? `${install.name}: ${installText(install)}` : 'not accepted'),
        },
        actionColumn<NewMachine>(
          ({ machine, install }) =>
            machine &&
            (install === undefined || install.step === 'failed') &&
            formButton({ label: 'Accept', needs: 'install.accept', form: (forms) => forms.acceptMachine(machine) }),
        ),
      ],
    }),
  );
}
