/** What the answering host adds to the state, for situations. */
import type { Standpoint } from '@n3x/core/situation/situations';
import type { Call } from './call.ts';

export function standpointOf({ backend }: Pick<Call<'getLocal'>, 'backend'>): Standpoint {
  const local = backend.local();
  const wallMs = Date.now();
  const lostMs = Math.min(backend.withoutQuorumMs(), local.uptimeSeconds * 1000);
  return { ...local, wallMs, quorumLostAtMs: Math.round(wallMs - lostMs) };
}
