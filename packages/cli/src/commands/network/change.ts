/** Helpers for the verbs that change a network. */
import type { NetworkView } from '@n3x/core/api/network-schemas';
import type { NetworkChanges } from '@n3x/core/model/network/network';
import type { Context } from '../../invocation/context.ts';
import { type WaitFlag, waitForHosts } from '../../wait/hosts-wait.ts';

/**
 * Waits until all hosts have applied the network's change. Returns at once if n3x does not connect the network, because
 * the hosts then have nothing to do.
 */
export async function waitForNetwork(
  context: Context,
  { name, spec }: Pick<NetworkView, 'name' | 'spec'>,
): Promise<void> {
  if (spec.link !== undefined) await waitForHosts(context, { kind: 'network', object: name });
}

/** Changes a network, and with `--wait` waits for the hosts. */
export async function setNetwork(context: Context, name: string, body: NetworkChanges, { wait }: WaitFlag) {
  const answer = await context.call('setNetwork', { params: { name }, body });
  context.showNotes(answer);
  if (wait) await waitForNetwork(context, answer.network);
  return answer;
}
