/** Planted bugs in what guests need of their hosts. */
import { bug, type Mutation } from './mutation.ts';

const NEEDS = { workload: 'needs', profile: 'default', hosts: 3, durationMs: 30_000, budget: 20 } as const;

export const NEEDS_MUTATIONS: readonly Mutation[] = [
  bug('start-before-cable', 'a host starts a guest before it has connected its network', NEEDS, {
    find: 'input.needs?.blocker(state, vm) ??\n    deviceBlocker',
    replace: 'deviceBlocker',
  }),
  bug('credentials-unchecked', 'a host counts as having every credential', NEEDS, {
    find: 'overrideLack(site, vm, need.override) : pathLack(site, need);',
    replace: 'overrideLack(site, vm, need.override) : undefined;',
  }),
  bug('no-way-back', 'a guest that does not come up after a move stays there', NEEDS, {
    find: '[...planCancellations(state), ...planWaysBack(state, view)]',
    replace: 'planCancellations(state)',
  }),
  bug('vpn-forgotten', 'hosts whose VPN is down take the path on which they still talk', NEEDS, {
    find: "if (path.kind !== 'routed' || byHost.get(path.hostId)?.kind !== 'tunnel') byHost",
    replace: 'byHost',
  }),
  bug('two-gateways', 'the host of a guest is its gateway although its origin is up', NEEDS, {
    find: 'hasGateway: gateway.id === hostId,',
    replace: 'hasGateway: gateway.id === hostId || host.id === hostId,',
  }),
];
