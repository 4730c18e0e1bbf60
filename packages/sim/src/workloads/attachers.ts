/**
 * Users who attach volumes to VMs and detach them again. They stop a VM, detach and attach volumes, create new ones,
 * change the VM in other ways, and start it again. Their requests use the state of one host, which may be outdated.
 * Some requests must be refused, because the VM is running or the data is on another host.
 */
import type { Random } from '@n3x/core/base/random';
import type { Command } from '@n3x/core/machine/command';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { type Vm, type VmSpec, vmSpecSchema, vmVolumes } from '@n3x/core/model/vm/vm';
import type { StoredVolume, VmVolume } from '@n3x/core/model/volume/volume';
import type { Trace } from '../trace/trace.ts';
import type { World } from '../world/world.ts';
import { type PickRandom, SimulatedUsers } from './asker.ts';

const VM_COUNT = 4;
const VOLUME_NAMES = ['data', 'log', 'old'] as const;
const SIZE_MIB = 64;
/** Maximum number of detached volumes. Beyond that, one is deleted. */
const DETACHED_MAX = 6;

/** The spec of a new VM. */
function specOf(volumeCount: number, failover: VmSpec['failover'], strategy: VmSpec['placement']['strategy']): VmSpec {
  return vmSpecSchema.parse({
    vcpu: 1,
    memoryMib: 64,
    placement: { strategy },
    ...(failover === undefined ? {} : { failover }),
    source: {
      kind: 'inline',
      volumes: VOLUME_NAMES.slice(0, volumeCount).map((name) => ({ name, sizeMib: SIZE_MIB })),
    },
  });
}

/** The users who attach and detach. */
export function attachers(world: World, random: Random, trace: Trace): SimulatedUsers<Command> {
  let createdCount = 0;
  let justStarted: string | undefined;
  return new SimulatedUsers(world, random, trace, {
    name: 'attacher',
    pauseMs: 120,
    choose: (state, _through, pick) => {
      if (justStarted !== undefined) {
        const name = justStarted;
        justStarted = undefined;
        // Stops the VM that was just started and detaches a volume at once, while its host's last report still predates
        // the start.
        const detachCommand = detach(vmVolumes(state.vm(name) ?? {}), pick);
        return [
          { type: 'vmSetPower', name, power: 'stopped' },
          ...(detachCommand === undefined ? [] : [detachCommand]),
        ];
      }
      const command = choose(state, pick, random, () => ++createdCount);
      if (command?.type === 'vmSetPower' && command.power === 'running' && random.below(4) === 0)
        justStarted = command.name;
      return command === undefined ? [] : [command];
    },
    text,
  });
}

/** Draws a command for a random VM. A stopped VM gets far more volume commands, since most of them need it stopped. */
function choose(
  state: ClusterState,
  pick: PickRandom,
  random: Random,
  nextVmNumber: () => number,
): Command | undefined {
  const name = `vm-${random.below(VM_COUNT)}`;
  const vm = state.vm(name);
  if (vm === undefined) {
    // Most VMs land on one host, so that they can exchange volumes.
    const strategy = pick(['least-available', 'least-available', 'most-available'] as const);
    const spec = specOf(random.below(3), pick(['restart', 'stay', undefined] as const), strategy);
    return { type: 'vmCreate', name, uid: `a${nextVmNumber()}`, spec, power: 'running' };
  }
  const detached = [...state.table('volume').all()].filter(({ deleting }) => deleting !== true);
  const isStopped = vm.power === 'stopped' && vm.status.phase === 'stopped';
  const roll = random.below(isStopped ? 16 : 20);
  if (roll < (isStopped ? 5 : 1)) return attach(state, vm, detached, pick, random);
  if (roll < (isStopped ? 8 : 2)) return detach(vmVolumes(vm), pick);
  if (roll < (isStopped ? 9 : 3)) return createVolume(vm, pick);
  if (roll < (isStopped ? 10 : 4)) return otherChange(state, vm, pick, random);
  if (roll < (isStopped ? 11 : 5)) {
    const volume = pick(detached);
    const host = pick([...state.hosts()]);
    if (volume === undefined || host === undefined) return undefined;
    return detached.length > DETACHED_MAX
      ? { type: 'volumeDelete', uid: volume.uid }
      : { type: 'volumeMove', uid: volume.uid, host: host.name };
  }
  // A running VM may write for a while, and a stopped one is usually started.
  if (isStopped) return { type: 'vmSetPower', name, power: 'running' };
  return roll < 12 ? undefined : { type: 'vmSetPower', name, power: 'stopped' };
}

/**
 * Draws a command that attaches a volume to a VM: usually a detached volume on the VM's host, otherwise any volume,
 * even another VM's.
 */
function attach(
  state: ClusterState,
  vm: Vm,
  detached: readonly StoredVolume[],
  pick: PickRandom,
  random: Random,
): Command | undefined {
  const here = detached.filter(({ place }) => vm.assignment === null || place?.hostId === vm.assignment.hostId);
  const others = [...state.vms()].flatMap((other) => [...vmVolumes(other)]);
  const chance = random.below(8);
  const volume = chance < 6 ? pick(here) : pick([...detached, ...others]);
  if (volume === undefined) return undefined;
  const as = pick(VOLUME_NAMES);
  return { type: 'volumeAttach', name: vm.name, uid: volume.uid, ...(as === undefined ? {} : { as }) };
}

function detach(volumes: readonly VmVolume[], pick: PickRandom): Command | undefined {
  const volume = pick(volumes);
  return volume === undefined ? undefined : { type: 'volumeDetach', uid: volume.uid };
}

function createVolume({ name }: Vm, pick: PickRandom): Command {
  const volume = { name: pick(VOLUME_NAMES) ?? 'data', sizeMib: SIZE_MIB, fsType: 'ext4' } as const;
  return { type: 'volumeCreate', name, volume };
}

/**
 * Draws another change to the VM: a rollback, an update, a deletion or a move. Such changes must never affect a volume.
 */
function otherChange(state: ClusterState, vm: Vm, pick: PickRandom, random: Random): Command | undefined {
  const { name, uid, spec, assignment } = vm;
  const roll = random.below(10);
  if (roll < 3) return { type: 'vmRollback', name };
  if (roll < 5) {
    const before = pick(vm.revisions ?? [])?.spec ?? spec;
    return { type: 'vmUpdate', name, spec: { ...before, memoryMib: 64 + random.below(8) }, rebuild: false };
  }
  if (roll < 7) return { type: 'vmDelete', name, keepVolumes: random.below(2) === 0 };
  const targetId = pick([...state.hosts()])?.id;
  if (assignment === null || targetId === undefined) return undefined;
  return { type: 'vmMove', name, uid, epoch: assignment.epoch, cause: 'migrate', targetId };
}

function text(command: Command): string {
  switch (command.type) {
    case 'volumeAttach':
      return `gives volume ${command.uid} to ${command.name}`;
    case 'volumeDetach':
      return `takes volume ${command.uid} from its VM`;
    case 'volumeCreate':
      return `gives ${command.name} a new volume ${command.volume.name}`;
    case 'volumeMove':
      return `wants volume ${command.uid} on ${command.host}`;
    case 'volumeDelete':
      return `deletes volume ${command.uid}`;
    case 'vmSetPower':
      return `wants ${command.name} ${command.power}`;
    case 'vmMove':
      return `wants ${command.name} on host ${command.targetId}`;
    default:
      return `asks for ${command.type}${'name' in command ? ` of ${command.name}` : ''}`;
  }
}
