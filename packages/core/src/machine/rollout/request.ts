/** Turns the request for a rollout into its command, and chooses the default number of canaries. */
import { hostLabels } from '../../model/host/host.ts';
import type { RolloutSpec } from '../../model/rollout/rollout.ts';
import type { Command } from '../command.ts';
import type { ClusterState } from '../state/state.ts';

type Create = Extract<Command, { type: 'rolloutCreate' }>;
type Request = Omit<Create, 'type' | 'spec'> & Omit<RolloutSpec, 'canary'> & { readonly canary?: number | undefined };

/** With at least this many hosts, a rollout has one canary by default. */
const CANARY_MIN_HOSTS = 3;

/** Counts the hosts that a request selects. The final selection is made when the command is applied. */
function countSelectedHosts(state: ClusterState, { hosts, select = {} }: Request): number {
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
      canary: canary ?? (countSelectedHosts(state, request) >= CANARY_MIN_HOSTS ? 1 : 0),
      ...(flake === undefined ? {} : { flake }),
      ...(lock === undefined ? {} : { lock }),
      ...(lockSlots === undefined ? {} : { lockSlots }),
    },
    ...(name === undefined ? {} : { name }),
    ...(hosts === undefined ? {} : { hosts }),
    ...(select === undefined ? {} : { select }),
  };
}
