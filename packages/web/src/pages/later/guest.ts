/** The card that shows what the guest of a VM reports about itself. */
import { reportFields } from '@n3x/cli/sdk/texts/guest-report-text';
import type { GuestReport } from '@n3x/core/api/guest-routes';
import { card, fields, type View } from '../../parts/elements.ts';

/** Renders nothing for a VM that has no port for a guest agent. */
export function Guest({ guest }: { guest: GuestReport }): View {
  if (guest.problem?.code === 'NoPort') return null;
  const reported = Object.fromEntries(reportFields(guest));
  return card('Reported by the guest', null, fields({ ...reported, 'SSH login': guest.login?.message }));
}
