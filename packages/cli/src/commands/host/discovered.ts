/** `host list --discovered`: lists the machines that run the installer and are not hosts yet. */

import type { Discovered, Discovery } from '@n3x/core/api/netboot-routes';
import { disksText, suggestedProfile } from '@n3x/core/model/host/hardware-text';
import { roughSizeMib } from '@n3x/core/model/quantity';
import type { Context } from '../../invocation/context.ts';
import { type Column, renderTable } from '../../output/table.ts';
import { installText, type NewMachine, newMachines } from '../../sdk/texts/install-text.ts';
import { printable } from '../../sdk/texts/printable.ts';

/** A column about the machine's own report. It shows `-` for an accepted install without such a report. */
function machineColumn(head: string, cell: (machine: Discovered) => string, wide = false): Column<NewMachine> {
  return { head, wide, cell: ({ machine }) => (machine === undefined ? '-' : printable(cell(machine))) };
}

const COLUMNS: readonly Column<NewMachine>[] = [
  machineColumn('CODE', ({ code }) => code),
  { head: 'MAC', cell: ({ machine, install }) => (machine ?? install)?.macs.join(', ') ?? '' },
  machineColumn('ADDRESS', ({ address }) => address, true),
  machineColumn('MODEL', ({ model }) => model, true),
  machineColumn('SYSTEM', ({ system, firmware }) => `${system}, ${firmware}`, true),
  machineColumn('CPU', ({ vcpu, cpu, system }) => `${vcpu} x ${cpu || system}`),
  machineColumn('MEMORY', ({ memoryMib }) => roughSizeMib(memoryMib)),
  machineColumn('DISKS', disksText),
  machineColumn('PROFILE', suggestedProfile),
  {
    head: 'STATE',
    cell: ({ install }) => (install ? printable(`${install.name}: ${installText(install)}`) : 'not accepted'),
  },
];

/** Says what the user must do or wait for, so that a machine is discovered. */
function whyEmpty({ servers, installers }: Discovery): string {
  if (servers.length === 0) return 'turn on services.n3x.netboot on a host whose role is not agent';
  const offered = installers.filter(({ isOpen }) => isOpen);
  if (offered.length === 0) return 'run "n3xctl host discover", and switch one on';
  const holders = offered.flatMap((one) => one.holders);
  if (holders.some(({ url }) => url)) return 'let one boot from the network, with Secure Boot off';
  return printable(holders[0]?.problem ?? 'the installer is still being built');
}

/** `host list --discovered`. */
export async function listDiscovered(context: Context): Promise<void> {
  const answer = await context.call('getDiscovery', { query: context.consistency });
  const rows = newMachines(answer);
  const isWide = context.options.output === 'wide';
  context.warn(
    answer.servers.flatMap(({ name, reachable }) => (reachable ? [] : `the boot server ${name} does not answer`)),
  );
  const text = () => (rows.length === 0 ? '' : renderTable(COLUMNS, rows, isWide));
  await context.show(answer, { names: answer.machines.map(({ code }) => code), text });
  if (rows.length === 0) context.tell(`no machine is discovered: ${whyEmpty(answer)}`);
  const addresses = answer.servers.flatMap((one) => one.addresses).map((one) => JSON.stringify(one));
  if (isWide && addresses.length > 0)
    context.tell(`for a USB stick: n3x.installer.servers = [ ${addresses.join(' ')} ];`);
}
