/** Takes over the VMs of a merged cluster. A running guest keeps all that it has booted with, or the merge is refused. */
import { firstFew } from '../../base/first-few.ts';
import { ownedAddresses } from '../../model/network/allocated-texts.ts';
import { type Vm, vmVolumes } from '../../model/vm/vm.ts';
import { hotPluggedVolumes } from '../../model/volume/hot-plug.ts';
import { activitiesOf } from '../activity/activities.ts';
import { collisionsOf, collisionText, unmanagedNameProblem } from '../claim/collisions.ts';
import { claimProblem, claimText, portClaims } from '../network/cluster-ports.ts';
import { vmSlot } from '../state/indexes.ts';
import type { ClusterState } from '../state/state.ts';
import { allocate, replaceUsedPorts } from '../vm/allocation.ts';
import { isOff } from '../vm/cold-build.ts';
import type { Arrival, Problem } from './arrival.ts';

/** Why a volume with a mirror cannot be brought: the name of the mirror has the id of its cluster. */
export const MIRRORED = 'has data in a mirrored pool: move that to another pool with `n3xctl volume move`';

/** What keeps a VM from leaving its cluster now. It follows the VM's name. */
export function vmObstacle(state: ClusterState, vm: Vm): string | undefined {
  const [activity] = activitiesOf(state, vm);
  if (activity !== undefined) return `${activity.message}: ${activity.wayOut}`;
  if (vm.fenceChange !== undefined) return 'is changing its failover: wait for that';
  if (vmVolumes(vm).some(({ mirror }) => mirror !== undefined)) return MIRRORED;
  if (vm.status.pid === undefined || hotPluggedVolumes(vm, vm.status.bootedRunner).length === 0) return undefined;
  // QEMU knows such a disk by its uid.
  return `has got a volume while it was running: run \`n3xctl vm restart ${vm.name}\``;
}

/** Whether the VM may have a process with the vsock id, the interfaces and the ports that its cluster gave it. */
export function usesAllocation(vm: Vm): boolean {
  return vm.spec.source.kind === 'inline' && (vm.power === 'running' || !isOff(vm));
}

/** The host ports of a VM that its cluster has chosen. */
export function chosenPortsOf({ spec: { source }, allocation }: Vm): number[] {
  const forwards = source.kind === 'inline' ? source.forwards : [];
  return allocation.hostPorts.filter((_, at) => forwards[at]?.hostPort === undefined);
}

/** The problem of a VM or set whose name is taken. */
export function nameProblem(state: ClusterState, name: string): Problem {
  if (state.table('vmset').get(name) !== undefined) return 'the cluster has a set with that name. Delete one of them';
  if (state.vm(name) === undefined) return unmanagedNameProblem(state, name);
  return `the cluster has a VM with that name. Rename one of them with \`n3xctl vm rename ${name} NEW\`, or where it is declared`;
}

/** The problem of a VM or set that publishes one of these ports on the cluster's virtual IP. */
export function publishedPortProblem(state: ClusterState, holder: string, claims: ReturnType<typeof portClaims>) {
  for (const claim of claims) {
    const why = claimProblem(state, holder, claim);
    if (why !== undefined) return `it publishes port ${claimText(claim)} of the cluster, and ${why}. Choose another`;
  }
  return undefined;
}

function twinProblem(state: ClusterState, vm: Vm): Problem {
  for (const other of state.vms()) {
    if (other.uid === vm.uid) return `it is the cluster's VM ${other.name}. Delete one of them`;
    const mac = vm.allocation.macs.find((one) => other.allocation.macs.includes(one));
    if (mac !== undefined) return `VM ${other.name} has its MAC ${mac}. Give one of them another, with mac= in --net`;
  }
  const collisions = vm.power === 'running' ? collisionsOf(state, vm, vm.claims ?? []) : [];
  if (collisions.length === 0) return undefined;
  return `${collisionText(vm.name, collisions)} too. Stop one of them, or change its configuration`;
}

/** Takes the addresses of a VM out of the released ones, if they are free. */
function takeAddresses({ tx }: Arrival, vm: Vm): Problem {
  const { state } = tx;
  for (const { network: name, address } of ownedAddresses(vm)) {
    const network = state.table('network').get(name);
    const user = state.indexes.addressUser(address);
    const isOfHost = [...(network?.hosts ?? []), network?.nameServer].some(
      (one) => one?.ipv4 === address || one?.ipv6 === address,
    );
    if (user !== undefined || isOfHost) {
      const holder = user === undefined ? 'a host' : `VM ${user}`;
      return `${holder} has its address ${address}. Give it a free one of network ${name}, with address= in --net`;
    }
    const released = state.addresses.released(address);
    if (released === undefined) continue;
    if (released.sequence > (network?.freed ?? 0))
      return `VM ${released.vm} had its address ${address}, which network ${name} still holds back. Wait for that`;
    tx.deleteReleased(released);
  }
  return undefined;
}

/** The VM with another slot and other ports, where the cluster uses its own. Its MACs stay, because guests keep them. */
function withFreeAllocation({ tx, chosenPorts }: Arrival, vm: Vm): Vm | string {
  const { state } = tx;
  const { cluster } = state;
  const isSlotTaken = state.indexes.slotTaken(vmSlot(vm));
  const ports = chosenPortsOf(vm).filter((port) => chosenPorts.has(port));
  if (cluster === undefined || (!isSlotTaken && ports.length === 0)) return vm;
  if (usesAllocation(vm)) {
    const what = isSlotTaken ? `vsock id ${vm.allocation.cid}` : `host port ${firstFew(ports.map(String), 2)}`;
    return `another VM has its ${what}. Stop it with \`n3xctl vm stop ${vm.name} --wait\`, and the join gives it a free one`;
  }
  const hostPorts = replaceUsedPorts(state, vm, new Set(ports));
  const fresh = allocate(state, cluster.nextVmOrdinal, vm.spec);
  if (!fresh.ok || hostPorts === undefined)
    return 'the cluster has no free host ports for it. Delete VMs that forward some';
  if (isSlotTaken) tx.put({ ...cluster, nextVmOrdinal: fresh.nextVmOrdinal });
  const { cid, interfaceNames } = isSlotTaken ? fresh.allocation : vm.allocation;
  const allocation = { ...vm.allocation, cid, interfaceNames, hostPorts };
  if (vm.spec.source.kind !== 'inline') return { ...vm, allocation };
  const generation = vm.generation + 1;
  return { ...vm, allocation, generation, portsGeneration: generation };
}

export function bringVm(arrival: Arrival, vm: Vm): Problem {
  const { state } = arrival.tx;
  const problem =
    nameProblem(state, vm.name) ??
    takeAddresses(arrival, vm) ??
    twinProblem(state, vm) ??
    publishedPortProblem(state, vm.memberOf?.set ?? vm.name, portClaims(vm.spec));
  const next = problem ?? withFreeAllocation(arrival, vm);
  if (typeof next === 'string') return next;
  arrival.tx.put(next);
  arrival.tx.event({ kind: 'vm', name: vm.name }, 'Adopted', 'came with its host');
  for (const port of chosenPortsOf(next)) arrival.chosenPorts.add(port);
  return undefined;
}
