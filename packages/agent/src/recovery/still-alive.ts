/** Checks whether hosts that are presumed lost still answer. */
import type { PrivateKey } from '@libp2p/interface';
import type { ReportHost } from '@n3x/core/recovery/report';
import { PeerNode } from '../transport/node.ts';

/** How long, in ms, a host may take to answer. */
const ANSWER_TIMEOUT_MS = 4_000;

/**
 * The `hosts` that still run n3xd: something answers at one of their addresses with their own key. Silence, or an
 * answer with another key, proves nothing.
 */
export async function stillAlive<Host extends Pick<ReportHost, 'peerId' | 'addresses'>>(
  self: { readonly peerId: string; readonly privateKey: PrivateKey },
  hosts: readonly Host[],
): Promise<readonly Host[]> {
  const candidates = hosts.filter((host) => host.addresses.length > 0);
  if (candidates.length === 0) return [];
  const node = await PeerNode.start({ identity: self, listen: [], log: () => undefined });
  try {
    const answers = await Promise.all(
      candidates.map(async (host) => {
        try {
          await node.connect(host.peerId, host.addresses, AbortSignal.timeout(ANSWER_TIMEOUT_MS));
          return true;
        } catch {
          return false;
        }
      }),
    );
    return candidates.filter((_, i) => answers[i]);
  } finally {
    await node.stop();
  }
}
