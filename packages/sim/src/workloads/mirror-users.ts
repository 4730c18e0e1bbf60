/** Chooses the requests of simulated users whose VMs have mirrors. */
import type { Random } from '@n3x/core/base/random';
import type { Command } from '@n3x/core/machine/command';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { type MirrorEngine, poolEngine } from '@n3x/core/model/mirror/mirror';
import { vmSpecSchema, vmVolumes } from '@n3x/core/model/vm/vm';
import type { StoredVolume, VmVolume } from '@n3x/core/model/volume/volume';
import type { PickRandom } from './asker.ts';

/** The users' VMs. The VM with `failover: 'stay'` runs without a lease. */
const VMS = [
  { name: 'db-0', volumes: ['data'], failover: 'restart' },
  { name: 'db-1', volumes: ['data', 'log'], failover: 'restart' },
  { name: 'db-2', volumes: ['data'], failover: 'restart' },
  { name: 'db-3', volumes: ['data'], failover: 'stay' },
] as const;

/** Returns the next request, if any. Users mostly leave their VMs alone, so that the VMs last until a failover. */
export function nextRequest(
  state: ClusterState,
  engines: readonly MirrorEngine[],
  pick: PickRandom,
  random: Random,
  sizeMib = 64,
): Command | undefined {
  const { name, volumes: names, failover } = pick(VMS) ?? VMS[0];
  const vm = state.vm(name);
  const host = pick([...state.hosts()]);
  const detached = pick([...state.table('volume').all()].filter(({ deleting }) => deleting !== true));
  // Wait until all hosts report their mirrored pools.
  if (host === undefined || [...state.hosts()].some((one) => one.settings.pools && !poolEngine(one, 'rbd')))
    return undefined;
  if (vm === undefined) {
    // Half of the new VMs reuse a detached volume as their first one, if there is any.
    const reused =
      detached !== undefined && random.below(2) === 0
        ? { from: detached.uid, pool: detached.pool, sizeMib: detached.sizeMib }
        : {};
    const volumes = names.map((one, at) => ({ name: one, sizeMib, pool: pick(engines), ...(at === 0 ? reused : {}) }));
    const spec = vmSpecSchema.parse({ memoryMib: 64, failover, source: { kind: 'inline', volumes } });
    return { type: 'vmCreate', name, uid: `m${random.below(2 ** 30)}`, spec, power: 'running' };
  }
  if (vm.power === 'stopped') return { type: 'vmSetPower', name, power: 'running' };
  const targetId = vmVolumes(vm)[0]?.mirror?.peer?.hostId ?? host.id;
  const move = { type: 'vmMove', name, uid: vm.uid, epoch: vm.assignment?.epoch ?? 1, cause: 'migrate' } as const;
  const candidates: readonly (Command | undefined)[] = [
    { ...move, targetId },
    { ...move, targetId: host.id },
    { type: 'vmRestart', name },
    { type: 'vmSetPower', name, power: 'stopped' },
    { type: 'vmDelete', name, keepVolumes: random.below(2) === 0 },
    detached && { type: 'volumeMove', uid: detached.uid, host: detached.mirror?.peer?.host ?? host.name },
    detached && { type: 'volumeDelete', uid: detached.uid },
  ];
  return candidates[random.below(8 * candidates.length)];
}

/** Sometimes returns a request that changes a mirror while its VM runs: a larger size, or a different peer. */
export function nextChange(state: ClusterState, pick: PickRandom, random: Random): Command | undefined {
  const volume = pick([...state.vms()].flatMap(vmVolumes));
  const host = pick([...state.hosts()])?.name;
  if (volume === undefined) return undefined;
  const { uid, sizeMib } = volume;
  const candidates: readonly Command[] = [
    { type: 'volumeGrow', uid, sizeMib: sizeMib + 8 },
    { type: 'volumeReplacePeer', uid, ...(random.below(2) === 0 && { host }) },
  ];
  return candidates[random.below(10 * candidates.length)];
}

/**
 * Returns the requests for the time after the faults. They bring all hosts, VMs and volumes back into use, and delete
 * the volumes that `mustGo` selects, with their VMs.
 */
export function tidyRequests(state: ClusterState, mustGo: (volume: VmVolume | StoredVolume) => boolean): Command[] {
  const commands: Command[] = [];
  for (const { name, drain } of state.hosts()) if (drain !== undefined) commands.push({ type: 'hostUndrain', name });
  for (const vm of state.vms()) {
    if (vm.deleting) continue;
    if (vmVolumes(vm).some(mustGo)) commands.push({ type: 'vmDelete', name: vm.name });
    else if (vm.power === 'stopped') commands.push({ type: 'vmSetPower', name: vm.name, power: 'running' });
  }
  for (const volume of state.table('volume').all()) {
    const { uid, deleting, place, mirror } = volume;
    if (deleting === true) {
      // A host that has left will never confirm the deletion, so the user repeats it.
      if (state.host(place?.hostId) === undefined) commands.push({ type: 'volumeDelete', uid });
      continue;
    }
    const newHost = mirror?.peer?.host ?? [...state.hosts()][0]?.name ?? '';
    if (mustGo(volume)) commands.push({ type: 'volumeDelete', uid });
    // A volume whose host has left the cluster moves to another host.
    else if (state.host(place?.hostId) === undefined) commands.push({ type: 'volumeMove', uid, host: newHost });
  }
  return commands;
}
