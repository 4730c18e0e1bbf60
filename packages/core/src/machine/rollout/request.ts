/** Turns the request for a rollout into its command. */
import { hostLabels } from '../../model/host/host.ts';
import type { RolloutSpec } from '../../model/rollout/rollout.ts';
import type { Command } from '../command.ts';
import type { ClusterState } from '../state/state.ts';

type Create = Extract<Command, { type: 'rolloutCreate' }>;
type Request = Omit<Create, 'type' | 'spec'> & Omit<RolloutSpec, 'canary'> & { readonly canary?: number | undefined };

/** From this number of hosts on, one goes first unless the request says otherwise. */
const CANARY_FROM = 3;

/** How many hosts a request selects. The log decides which ones these are. */
function countOf(state: ClusterState, { hosts, select = {} }: Request): number {
  return [...state.hosts()].filter((host) => {
    const labels = hostLabels(host);
    return (
      hosts?.includes(host.name) !== false && Object.entries(select).every(([key, value]) => labels[key] === value)
    );
  }).length;
}

/** The command that creates the rollout. */
export function rolloutCommand(state: ClusterState, request: Request): Create {
  const { name, hosts, select, plan, flake, canary, lock, lockSlots, ...spec } = request;
  return {
    type: 'rolloutCreate',
    plan,
    spec: {
      ...spec,
      canary: canary ?? (countOf(state, request) >= CANARY_FROM ? 1 : 0),
      ...(flake === undefined ? {} : { flake }),
      ...(lock === undefined ? {} : { lock }),
      ...(lockSlots === undefined ? {} : { lockSlots }),
    },
    ...(name === undefined ? {} : { name }),
    ...(hosts === undefined ? {} : { hosts }),
    ...(select === undefined ? {} : { select }),
  };
}
