/** Derives what is the case in an outage, since when, what n3x does next and when, and what a user can do. */
import type { Situation } from '../api/situation-schemas.ts';
import { NONE } from '../base/none.ts';
import type { ClusterState } from '../machine/state/state.ts';
import type { Host } from '../model/host/host.ts';
import type { Vm } from '../model/vm/vm.ts';
import { clusterSituation, hostSituation, type Standpoint } from './hosts.ts';
import { outlookOf, type Start } from './outlook.ts';
import { hostOf, vmInOutage, vmSituation } from './vms.ts';

export type { Standpoint };

const HOSTS_MAX = 20;
const VMS_MAX = 100;

/** Whether the caller may see an object. */
type Sees = (kind: 'host' | 'vm', name: string) => boolean;

function startsOf(state: ClusterState, { leaderId, wallMs }: Standpoint): ReadonlyMap<string, Start> {
  return leaderId === NONE ? new Map() : outlookOf(state, wallMs);
}

/** Those that will start come first, and stopped ones last. */
function ofVms(state: ClusterState, vms: readonly Vm[], standpoint: Standpoint): Situation[] {
  const starts = vms.length === 0 ? undefined : startsOf(state, standpoint);
  const rank = ({ name, power }: Vm): number => (starts?.has(name) ? 0 : power === 'running' ? 1 : 2);
  return vms
    .toSorted((a, b) => rank(a) - rank(b))
    .values()
    .flatMap((vm) => [vmInOutage(state, vm, standpoint, starts?.get(vm.name)) ?? []].flat())
    .take(VMS_MAX)
    .toArray();
}

/** Undefined while there is nothing to say. */
export function situationOfVm(state: ClusterState, vm: Vm, standpoint: Standpoint): Situation | undefined {
  const isLost = hostOf(state, vm)?.reachable === false;
  return vmSituation(state, vm, standpoint, isLost ? startsOf(state, standpoint).get(vm.name) : undefined);
}

/** The situation of a host, and those of the VMs that depend on it. */
export function situationsOfHost(state: ClusterState, host: Host, standpoint: Standpoint, sees: Sees): Situation[] {
  const vms = [...state.vms()].filter((vm) => hostOf(state, vm) === host && sees('vm', vm.name));
  return [hostSituation(host, standpoint) ?? [], ofVms(state, vms, standpoint)].flat();
}

/** The situations of an outage: of the cluster, then of its hosts, then of their VMs. */
export function situationsOf(state: ClusterState, standpoint: Standpoint, sees: Sees): Situation[] {
  const hosts = [...state.hosts()].flatMap((host) => hostSituation(host, standpoint) ?? []);
  const isCalm = hosts.length === 0 && standpoint.leaderId !== NONE;
  const vms = isCalm ? [] : [...state.vms()].filter(({ name }) => sees('vm', name));
  return [
    clusterSituation(state, standpoint) ?? [],
    hosts.filter(({ name }) => sees('host', name)).slice(0, HOSTS_MAX),
    ofVms(state, vms, standpoint),
  ].flat();
}
