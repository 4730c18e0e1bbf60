/**
 * Fits the VMs of a lost cluster onto the only host of the restored cluster, by removing the settings that would keep
 * them off that host. A drop is one such change of a spec. The drops of a set's member also apply to the set's
 * templates.
 */
import {
  applyDrops,
  type Drop,
  dropCdrom,
  dropHost,
  dropPool,
  dropsFor,
  reportsOf,
} from '../machine/backup/left-out.ts';
import { restoredMachine } from '../machine/backup/restored-vm.ts';
import { type Misfit, misfits } from '../machine/placement/fit.ts';
import { ClusterState } from '../machine/state/state.ts';
import type { Transaction } from '../machine/state/transaction.ts';
import { freeMib } from '../machine/volume/room.ts';
import { withVolumes } from '../machine/volume/volumes.ts';
import type { Host } from '../model/host/host.ts';
import { copyOn, imageNameFor } from '../model/image/image.ts';
import { specImages } from '../model/image/image-uses.ts';
import { poolEngine } from '../model/mirror/mirror.ts';
import { type Vm, vmVolumes } from '../model/vm/vm.ts';
import { poolNames } from '../model/volume/pool.ts';

/**
 * The rules that may be dropped: they need no new build, and `vm update` can restore them. A VM that lacks memory or a
 * device waits for a user instead.
 */
const DROPPABLE_RULES: readonly Drop['rule'][] = ['require', 'feature', 'apart', 'at-most', 'max-loss', 'failover'];

/**
 * Returns the drops for what the VM names but the host lacks: another host that the VM must run on, pools and CD-ROM
 * images.
 */
function missingDrops(state: ClusterState, vm: Vm, host: Host): Drop[] {
  const pools = poolNames(host).sort((a, b) => (freeMib(state, host, b) ?? 0) - (freeMib(state, host, a) ?? 0));
  // The replacement is the pool with the most free space. A DRBD pool needs two hosts, so it is the last choice.
  const replacementPool = pools.find((pool) => poolEngine(host, pool) !== 'drbd') ?? pools[0];
  const { host: pinned = host.name } = vm.spec.placement;
  const drops = pinned === host.name ? [] : [dropHost(pinned, `host ${pinned} is lost`)];
  for (const { name, pool } of vmVolumes(vm)) {
    const why = `${host.name} has no pool ${pool}`;
    if (!pools.includes(pool) && replacementPool !== undefined) drops.push(dropPool(name, pool, replacementPool, why));
  }
  for (const { ref } of specImages(vm.spec, () => false)) {
    const image = state.table('image').get(imageNameFor(vm.name, ref));
    if (image === undefined || copyOn(image, host.id) === undefined) drops.push(dropCdrom(vm.name, ref));
  }
  return drops;
}

/** Returns the VM with the drops applied to its spec and to the pools of its volumes. */
function withDrops(vm: Vm, drops: readonly Drop[]): Vm {
  const spec = applyDrops(vm.spec, drops);
  if (!drops.some(({ rule }) => rule === 'pool')) return { ...vm, spec };
  const newPool = (name: string) => drops.find(({ moves }) => moves?.volume === name)?.moves?.pool;
  const volumes = vmVolumes(vm).map((one) => ({ ...one, pool: newPool(one.name) ?? one.pool }));
  return withVolumes({ ...vm, spec }, volumes);
}

/** Returns the drops that each VM needs, assuming that all the other VMs are already on the host. */
function dropsOf(state: ClusterState, vms: readonly Vm[], host: Host): Map<Vm, Drop[]> {
  const stateWithAllVms = ClusterState.fromRecords(state.index, [...state.records()]);
  const assignment = { hostId: host.id, epoch: state.index };
  for (const vm of vms) stateWithAllVms.put({ ...vm, assignment });
  // The host may still be testing its fencing watchdog. Until it reports the result, a misfit about fencing does not
  // count.
  const isCertain = ({ rule }: Misfit) => rule !== 'fence' || host.facts?.fence !== undefined;
  const found = new Map<Vm, Drop[]>();
  for (const vm of vms) {
    const missing = missingDrops(state, vm, host);
    const adjustedVm = withDrops(vm, missing);
    // The VM is unassigned for its own check, so that it does not count against itself.
    stateWithAllVms.put(vm);
    const against = misfits(adjustedVm, host, stateWithAllVms.indexes).filter(isCertain);
    stateWithAllVms.put({ ...vm, assignment });
    const drops = against.flatMap((one) => dropsFor(one, adjustedVm.spec, host));
    found.set(vm, [...missing, ...drops.filter(({ rule }) => DROPPABLE_RULES.includes(rule))]);
  }
  return found;
}

/**
 * Changes the unassigned VMs and their sets so that they fit onto `host`. Returns a note for each dropped setting,
 * which says how to restore it.
 */
export function fitOnto(tx: Transaction, host: Host): string[] {
  const vms = [...tx.state.vms()].filter(({ assignment }) => assignment === null);
  const notes = new Set<string>();
  for (const [vm, drops] of dropsOf(tx.state, vms, host)) {
    const machine = restoredMachine(vm, host);
    // The identity of an image-based VM is replaced only if this host needs a different machine, which the notes then
    // say.
    const identity = machine !== undefined && machine.notes.length > 0 ? { identity: machine.identity } : {};
    tx.put({ ...withDrops(vm, drops), ...identity });
    const set = tx.state.table('vmset').get(vm.memberOf?.set);
    if (set !== undefined)
      tx.put({
        ...set,
        revisions: set.revisions.map((one) => ({ ...one, template: applyDrops(one.template, drops) })),
      });
    const { name } = set ?? vm;
    for (const message of [...reportsOf(name, vm.spec, drops).map((one) => one.message), ...(machine?.notes ?? [])]) {
      tx.event({ kind: 'vm', name: vm.name }, 'RestoredWithout', message, 'warning');
      notes.add(`${name}: ${message}`);
    }
  }
  return [...notes];
}
