/** Random commands about link profiles and shaped hosts. */
import * as fc from 'fast-check';
import { builtInParams } from '../model/host/link-profile.ts';
import type { Command } from './command.ts';
import type { ClusterState } from './state/state.ts';

/** Makes one such command for a state. */
export const arbitraryShaping = fc
  .tuple(fc.constantFrom('create', 'delete', 'order', 'report'), fc.constantFrom('edge', 'lossy', null), fc.boolean())
  .map(([verb, shape, isOn]) => (state: ClusterState): Command => {
    if (verb === 'create') return { type: 'linkProfileCreate', name: 'edge', links: builtInParams('lossy') };
    if (verb === 'delete') return { type: 'linkProfileDelete', name: 'edge' };
    if (verb === 'order') return { type: 'hostShape', name: 'n1', shape, seconds: 60, acceptFreeze: true };
    return { type: 'hostShaped', hostId: 1, index: state.host(1)?.shape?.index ?? 1, isOn };
  });
