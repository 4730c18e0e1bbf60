/** Gives each host an address on the networks that connect guests between hosts. */
import { needsHostUpdate } from '../machine/network/hosts.ts';
import type { ClusterState } from '../machine/state/state.ts';
import type { Decision } from './decision.ts';

/** One decision per network whose hosts have changed. */
export function planNetworkHosts(state: ClusterState): Decision[] {
  if (state.table('network').size === 0) return [];
  return [...state.table('network').all()]
    .filter((network) => needsHostUpdate(state, network))
    .map(({ name, createdIndex }) => ({
      ...({ type: 'command', key: `networkHosts/${name}/${createdIndex}` } as const),
      command: { type: 'networkHosts', name, createdIndex },
    }));
}
