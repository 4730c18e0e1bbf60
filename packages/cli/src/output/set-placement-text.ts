/** Where the VMs of sets are or would be, as text for people. */
import type { SetPlacementView } from '@n3x/core/api/set-routes';
import { printable } from '../sdk/texts/printable.ts';
import type { Paint } from '../terminal/terminal.ts';
import { type Column, renderTable } from './table.ts';

type Member = SetPlacementView['members'][number];

function columns(paint: Paint): Column<Member>[] {
  return [
    { head: 'NAME', cell: (member) => member.name },
    {
      head: 'HOST',
      cell: ({ host, choice }) => host ?? (choice === null ? paint('bad', 'none') : paint('busy', `(${choice})`)),
    },
    { head: 'WHY', cell: ({ summary }) => printable(summary) },
  ];
}

/** A summary, then the VMs. A host in parentheses is the one that a VM would get. */
export function setPlacementText({ name, replicas, members }: SetPlacementView, paint: Paint): string {
  const placed = members.filter(({ host }) => host !== null).length;
  // A VM that has a host has a `choice` too, so this count includes the placed ones.
  const placeable = members.filter(({ choice }) => choice !== null).length;
  const more = placeable === placed ? '' : `, ${placeable - placed} would get one`;
  const none = members.length === placeable ? '' : `, ${members.length - placeable} fit nowhere now`;
  const head = `set ${name}: ${placed} of ${replicas} VMs have a host${more}${none}\n`;
  return members.length === 0 ? head : `${head}\n${renderTable(columns(paint), members, false)}`;
}
