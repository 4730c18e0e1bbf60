/**
 * Users who manage detached volumes. They move them between hosts and cancel moves, use them in VMs and keep them
 * afterwards, and delete some.
 */
import type { Random } from '@n3x/core/base/random';
import type { Command } from '@n3x/core/machine/command';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { vmSpecSchema } from '@n3x/core/model/vm/vm';
import type { StoredVolume } from '@n3x/core/model/volume/volume';
import type { Trace } from '../trace/trace.ts';
import type { World } from '../world/world.ts';
import { type PickRandom, SimulatedUsers } from './asker.ts';

/** Name prefix of their VMs. Clients do not know these VMs. */
const PREFIX = 'kept-';
/** Maximum number of their VMs. */
const VMS_MAX = 3;

/** The users who keep volumes. */
export function volumeKeepers(world: World, random: Random, trace: Trace): SimulatedUsers<Command> {
  return new SimulatedUsers(world, random, trace, {
    name: 'volume-keeper',
    pauseMs: 700,
    choose: (state, _through, pick) => {
      const command = drawRequest(state, pick, random);
      return command === undefined ? [] : [command];
    },
    text: (command) => `asks for ${describeCommand(command)}`,
  });
}

function drawRequest(state: ClusterState, pick: PickRandom, random: Random): Command | undefined {
  const volumes = [...state.table('volume').all()].filter(({ created, deleting }) => created && deleting !== true);
  const roll = random.below(12);
  if (roll < 5) {
    const volume = pick(volumes);
    const host = pick([...state.hosts()]);
    if (volume === undefined || host === undefined) return undefined;
    return { type: 'volumeMove', uid: volume.uid, host: host.name };
  }
  if (roll < 6) {
    const moving = pick(volumes.filter((volume) => volume.moving !== undefined));
    return moving === undefined ? undefined : { type: 'volumeMoveCancel', uid: moving.uid };
  }
  if (roll < 9) return createVmWith(pick(volumes), random);
  if (roll < 11) {
    const vm = pick([...state.vms()].filter(({ name, deleting }) => name.startsWith(PREFIX) && !deleting));
    return vm === undefined ? undefined : { type: 'vmDelete', name: vm.name, keepVolumes: true };
  }
  const volume = volumes.length > VMS_MAX ? pick(volumes) : undefined;
  return volume === undefined ? undefined : { type: 'volumeDelete', uid: volume.uid };
}

/** Returns a command that creates a VM with the existing `volume`, or with a new volume if it is undefined. */
function createVmWith(volume: StoredVolume | undefined, random: Random): Command {
  const { sizeMib = 64, fsType = 'ext4', pool = 'default' } = volume ?? {};
  const from = volume === undefined ? {} : { from: volume.uid };
  const spec = vmSpecSchema.parse({
    vcpu: 1,
    memoryMib: 64,
    failover: 'restart',
    source: { kind: 'inline', volumes: [{ name: 'data', sizeMib, fsType, pool, ...from, keep: true }] },
  });
  const name = `${PREFIX}${random.below(VMS_MAX)}`;
  return { type: 'vmCreate', name, uid: `k${random.below(1_000_000_000)}`, spec, power: 'running' };
}

function describeCommand(command: Command): string {
  switch (command.type) {
    case 'volumeMove':
      return `volume ${command.uid} on ${command.host}`;
    case 'volumeMoveCancel':
      return `the move of volume ${command.uid} to be taken back`;
    case 'vmCreate':
      return `${command.name} with a volume of its own`;
    case 'vmDelete':
      return `${command.name} to go without its volume`;
    case 'volumeDelete':
      return `volume ${command.uid} to go`;
    default:
      return command.type;
  }
}
