/**
 * Simulates users who place VMs by hand. They choose a host with free capacity from the state of the host that they
 * ask, which may be outdated. The scheduler places VMs at the same time, and only `apply` sees both placements.
 */
import type { Random } from '@n3x/core/base/random';
import type { Command } from '@n3x/core/machine/command';
import { misfits } from '@n3x/core/machine/placement/fit';
import type { ClusterState } from '@n3x/core/machine/state/state';
import type { Trace } from '../trace/trace.ts';
import type { World } from '../world/world.ts';
import { type PickRandom, SimulatedUsers } from './asker.ts';

/** Number of VMs that a user places at once. */
const AT_ONCE = 2;

type PlaceCommand = Extract<Command, { type: 'vmPlace' }>;

/** The users who place VMs. */
export function placers(world: World, random: Random, trace: Trace): SimulatedUsers<PlaceCommand> {
  return new SimulatedUsers(world, random, trace, {
    name: 'placer',
    pauseMs: 250,
    choose: (state, _through, pick) => drawPlacements(state, pick),
    text: (command) => `places ${command.name} on ${command.host}`,
  });
}

/** Returns commands that place several pending VMs on one host. The host is chosen to fit the first of them. */
function drawPlacements(state: ClusterState, pick: PickRandom): PlaceCommand[] {
  const waiting = [...state.waiting].flatMap((name) => state.vm(name) ?? []);
  const first = pick(waiting);
  if (first === undefined) return [];
  const fits = (host: Parameters<typeof misfits>[1]) => misfits(first, host, state.indexes).length === 0;
  const host = pick([...state.hosts()].filter(fits))?.name;
  if (host === undefined) return [];
  const others = waiting.filter((vm) => vm !== first).slice(0, AT_ONCE - 1);
  return [first, ...others].map(({ name }) => ({ type: 'vmPlace', name, host }));
}
