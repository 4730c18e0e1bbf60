/**
 * Users who move VMs. They drain and evacuate hosts, cancel drains, move single VMs, and rebalance the hosts. Their
 * requests use the state of one host, which may be outdated.
 */

import type { Random } from '@n3x/core/base/random';
import type { Command } from '@n3x/core/machine/command';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { vmSpecSchema } from '@n3x/core/model/vm/vm';
import { planRebalance } from '@n3x/core/scheduler/rebalance';
import type { Trace } from '../trace/trace.ts';
import type { SimulatedHost } from '../world/simulated-host.ts';
import type { World } from '../world/world.ts';
import { type PickRandom, SimulatedUsers } from './asker.ts';

/** Maximum deadline of a drain, in ms. */
const DEADLINE_MS = 20_000;
/** Values for `hostLossGraceSeconds`: how long a VM waits for its lost host before it fails over. */
const GRACES = [0, 4, 8, 8];

/**
 * Returns the users who move VMs. With `withGraces`, most of their requests create or change VMs with a host-loss grace
 * period.
 */
export function movers(world: World, random: Random, trace: Trace, withGraces = false): SimulatedUsers<Command> {
  return new SimulatedUsers(world, random, trace, {
    name: 'mover',
    pauseMs: 900,
    choose: (state, through, pick) => {
      const isAboutGrace = withGraces && random.below(4) > 0;
      const command = isAboutGrace ? changeGrace(state, random) : drawRequest(state, through, pick, random);
      return command === undefined ? [] : [command];
    },
    text: (command) => `asks for ${describeCommand(command)}`,
  });
}

/** Returns a command that creates one of a few VMs with a host-loss grace period, or changes that period. */
function changeGrace(state: ClusterState, random: Random): Command {
  const name = `patient-${random.below(6)}`;
  const hostLossGraceSeconds = GRACES[random.below(GRACES.length)];
  const spec = vmSpecSchema.parse({ source: { kind: 'inline' }, memoryMib: 64, hostLossGraceSeconds });
  if (state.vm(name) !== undefined) return { type: 'vmUpdate', name, spec, rebuild: false };
  return { type: 'vmCreate', name, uid: name, spec, power: 'running' };
}

/**
 * Returns a random drain, undrain, rebalance, move or cancellation of a move. `through` is the host that receives the
 * request.
 */
function drawRequest(
  state: ClusterState,
  through: SimulatedHost,
  pick: PickRandom,
  random: Random,
): Command | undefined {
  const hosts = [...state.hosts()];
  const draining = hosts.filter(({ drain }) => drain !== undefined);
  const roll = random.below(10);
  if (roll < 4) {
    // VMs need somewhere to go, so most hosts stay in use.
    if (draining.length * 2 >= hosts.length)
      return undrain(
        pick,
        draining.map(({ name }) => name),
      );
    const name = pick(hosts)?.name;
    if (name === undefined) return undefined;
    const mode = random.below(3) === 0 ? 'evacuate' : 'drain';
    const hasDeadline = random.below(3) === 0;
    const deadlineMs = through.clock.wallMs + 1 + random.below(DEADLINE_MS);
    const parallel = 1 + random.below(3);
    return { type: 'hostDrain', name, mode, parallel, ...(hasDeadline ? { deadlineMs } : {}) };
  }
  if (roll < 6)
    return undrain(
      pick,
      draining.map(({ name }) => name),
    );
  if (roll < 7) {
    const moves = planRebalance(state, 4).moves.map(({ name, uid, epoch, targetId }) => ({
      name,
      uid,
      epoch,
      targetId,
    }));
    return moves.length === 0 ? undefined : { type: 'clusterRebalance', moves };
  }
  const moving = pick([...state.indexes.moving]);
  if (roll < 8 && moving !== undefined) return { type: 'vmMigrateCancel', name: moving };
  const vm = pick([...state.vms()].filter(({ assignment }) => assignment !== null));
  const targetId = pick(hosts)?.id;
  if (vm === undefined || vm.assignment === null || targetId === undefined) return undefined;
  const { name, uid, assignment } = vm;
  return { type: 'vmMove', name, uid, epoch: assignment.epoch, cause: 'migrate', targetId };
}

function undrain(pick: PickRandom, names: readonly string[]): Command | undefined {
  const name = pick(names);
  return name === undefined ? undefined : { type: 'hostUndrain', name };
}

function describeCommand(command: Command): string {
  switch (command.type) {
    case 'hostDrain':
      return `the ${command.mode === 'drain' ? 'drain' : 'evacuation'} of ${command.name}, ${command.parallel} at a time`;
    case 'hostUndrain':
      return `the end of the drain of ${command.name}`;
    case 'clusterRebalance':
      return `${command.moves.map(({ name, targetId }) => `${name} to host ${targetId}`).join(', ')}`;
    case 'vmMigrateCancel':
      return `the move of ${command.name} to be taken back`;
    case 'vmMove':
      return `${command.name} on host ${command.targetId}`;
    default:
      return command.type;
  }
}
