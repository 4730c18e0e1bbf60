/** Rules for the MACs that a spec chooses. Those that n3x allocates have their own prefix, and cannot collide. */
import { ERROR_CODES } from '../../base/errors.ts';
import { pairInterfaces } from '../../model/network/interface-pairs.ts';
import { chosenMacs, type Vm, type VmSpec } from '../../model/vm/vm.ts';
import { projectOf } from '../../model/vm/vm-name.ts';
import type { ClusterState } from '../state/state.ts';
import { no, type Verdict } from '../verdict.ts';
import { interfacesOf } from './reallocation.ts';

/** Returns the MACs in the spec that other VMs already have. Few specs choose a MAC, so there is no index. */
export function takenMacs(state: ClusterState, name: string, spec: VmSpec): { mac: string; vm: string }[] {
  const wanted = chosenMacs(spec.source);
  if (wanted.length === 0) return [];
  return [...state.vms()].flatMap((other) => {
    if (other.name === name) return [];
    const otherMacs = [...other.allocation.macs, ...(other.status.evaluated?.taps ?? []).map(({ mac }) => mac)];
    return wanted.filter((mac) => otherMacs.includes(mac)).map((mac) => ({ mac, vm: other.name }));
  });
}

/**
 * Refuses a MAC that another VM has. A VM may keep its current MAC, even if another VM's flake has named the same one
 * since.
 */
export function macRefusal(state: ClusterState, name: string, spec: VmSpec): Verdict | undefined {
  const own = state.vm(name)?.allocation.macs ?? [];
  const taken = takenMacs(state, name, spec)
    .sort((a, b) => (a.vm < b.vm ? -1 : Number(a.vm > b.vm)))
    .find(({ mac }) => !own.includes(mac));
  if (taken === undefined) return undefined;
  const other = projectOf(taken.vm) === projectOf(name) ? `VM ${taken.vm}` : 'a VM of another project';
  const message = `VM ${name} cannot have the MAC ${taken.mac}, because ${other} has it: choose another, or let n3x choose`;
  return no(ERROR_CODES.conflict, message, { name, mac: taken.mac });
}

/** Whether an interface that stays on its network gets a different chosen MAC. */
function changesMac(before: VmSpec, after: VmSpec): boolean {
  const old = interfacesOf(before);
  const next = interfacesOf(after);
  const pairs = pairInterfaces(old, next);
  return next.some(({ network, mac }, at) => {
    const from = pairs[at];
    return network !== undefined && from !== undefined && old[from]?.mac !== mac;
  });
}

/**
 * Refuses to change the MAC of a running VM on a network. The network's filter would switch to the new MAC at once, and
 * cut off the guest, which still has the old one.
 */
export function macChangeRefusal({ name, spec: before, power, assignment }: Vm, spec: VmSpec): Verdict | undefined {
  if (power === 'stopped' || assignment === null || !changesMac(before, spec)) return undefined;
  const message = `the MAC of ${name} on a network cannot change while it runs: keep its mac=, or run \`n3xctl vm stop ${name} --wait\` first`;
  return no(ERROR_CODES.refused, message, { name });
}

/** Refuses a MAC in the template of a set. */
export function templateMacRefusal(name: string, template: VmSpec): Verdict | undefined {
  const [mac] = chosenMacs(template.source);
  if (mac === undefined) return undefined;
  return no(ERROR_CODES.invalid, `the VMs of the set ${name} cannot share the MAC ${mac}: leave it out`, { name });
}
