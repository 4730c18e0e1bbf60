/** What the guest of a VM says about itself. */
import { reportFields } from '@n3x/cli/sdk/texts/guest-report-text';
import { useRead } from '../../live/reading.ts';
import { card, fields, type View } from '../../parts/elements.ts';

/** The card. It is absent until the VM's host has answered, and for a VM without a port for an agent. */
export function Guest({ name }: { name: string }): View {
  const guest = useRead('getVmGuest', { params: { name } }, [`vm/${name}`, 'clock']).data?.guest;
  if (!guest || guest.problem?.code === 'NoPort') return null;
  const said = Object.fromEntries(reportFields(guest));
  return card('What the guest says', null, fields({ ...said, 'SSH login': guest.login?.message }));
}
