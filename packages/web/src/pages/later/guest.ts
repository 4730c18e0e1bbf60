/** What the guest of a VM says about itself. */
import { reportFields } from '@n3x/cli/sdk/texts/guest-report-text';
import type { GuestReport } from '@n3x/core/api/guest-routes';
import { card, fields, type View } from '../../parts/elements.ts';

/** The card. It is absent for a VM without a port for an agent. */
export function Guest({ guest }: { guest: GuestReport }): View {
  if (guest.problem?.code === 'NoPort') return null;
  const said = Object.fromEntries(reportFields(guest));
  return card('Reported by the guest', null, fields({ ...said, 'SSH login': guest.login?.message }));
}
