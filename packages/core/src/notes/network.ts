/** Notes about networks. */
import { unmatchedSelector } from '../machine/network/rules.ts';
import { same } from '../machine/state/difference.ts';
import type { ClusterState } from '../machine/state/state.ts';
import { interfacesOf } from '../machine/vm/reallocation.ts';
import { mtuOf, type Network } from '../model/network/network.ts';
import { fits, ruleText, selectorWords } from '../model/network/network-rule.ts';
import type { Note } from '../model/note.ts';
import type { Vm } from '../model/vm/vm.ts';

/** Returns the settings that a guest gets from its network, for comparing two versions of the network. */
function guestSettings({ spec }: Network): unknown {
  return [spec.dns ?? [], spec.ipv4?.gateway, spec.ipv6?.gateway];
}

/** Returns the notes for a new or changed network on a bridge with VLANs. */
function vlanNotes(state: ClusterState, before: Network | undefined, { name, spec }: Network): Note[] {
  const { bridge, vlan, trunk, untagged } = spec.link ?? {};
  if (bridge === undefined) return [];
  if (before !== undefined) {
    const old = before.spec.link;
    if ((old?.vlan === vlan && old?.untagged === untagged) || state.indexes.networkUses(name) === 0) return [];
    const message =
      'running VMs change their VLAN now, and still have their old addresses: run `n3xctl vm restart VM` for each';
    return [{ code: 'VlanChanged', message }];
  }
  if (trunk !== undefined) {
    const message = 'its VMs may use any MAC and serve DHCP, so they need the permission vm.privileged';
    return [{ code: 'TrunkUnfiltered', message }];
  }
  if (vlan === undefined) return [];
  const message = `n3x gives the hosts no address on VLAN ${vlan}: vm ssh, probes and published ports need your router to let them in`;
  return [{ code: 'BehindRouter', message }];
}

/** Returns a note if a network with VMs no longer enforces its rules, or no longer limits where a VM may connect. */
function endedRuleNotes(state: ClusterState, { spec: old }: Network, { name, spec }: Network): Note[] {
  const enforced = ({ rules, open }: Network['spec']) => (open === true ? undefined : rules);
  const before = enforced(old);
  const after = enforced(spec);
  if (before === undefined || same(before, after) || state.indexes.networkUses(name) === 0) return [];
  if (after === undefined) return [{ code: 'RulesEnd', message: `network ${name} allows all connections` }];
  const isLimited = (vm: Vm, rules: typeof before) => rules.some(({ from, outside }) => outside && fits(vm, from));
  const opened = [...state.vms()].filter(
    (vm) =>
      interfacesOf(vm.spec).some(({ network }) => network === name) && isLimited(vm, before) && !isLimited(vm, after),
  );
  // It names no VM, because these may belong to other projects.
  const message = `no rule of network ${name} limits the connections to the outside of ${opened.length} of its VMs any more: \`n3xctl network acl allow\` adds a rule, and keeps the others`;
  return opened.length === 0 ? [] : [{ code: 'RulesEnd', message }];
}

/** Returns the notes for a new or changed network. */
export function networkNotes(state: ClusterState, before: Network | undefined, after: Network): Note[] {
  const notes = vlanNotes(state, before, after);
  if (before !== undefined) notes.push(...endedRuleNotes(state, before, after));
  if (before !== undefined && !same(guestSettings(before), guestSettings(after)))
    notes.push({
      code: 'AddressesStay',
      message: 'existing VMs keep the gateway and name servers that they were given',
    });
  if (before !== undefined && mtuOf(before.spec) !== mtuOf(after.spec) && state.indexes.networkUses(after.name) > 0) {
    const message = 'its VMs get the new MTU with their next build, as by `n3xctl vm update VM --rebuild`';
    notes.push({ code: 'MtuAtNextBuild', message });
  }
  const known = new Set(before?.spec.rules?.map(ruleText));
  const added = after.spec.rules?.filter((rule) => !known.has(ruleText(rule))) ?? [];
  if (added.some(({ outside }) => outside !== undefined)) {
    const message = 'these VMs reach only the outside machines that their rules name: that includes name servers';
    notes.push({ code: 'OutsideLimited', message });
  }
  // A new network has no VMs that could match.
  const [unmatched] =
    before === undefined ? [] : added.flatMap((rule) => unmatchedSelector(state, after.name, rule) ?? []);
  if (unmatched !== undefined) {
    const message = `no VM on network ${after.name} matches ${selectorWords(unmatched).join(' and ')} yet`;
    notes.push({ code: 'RuleUnmatched', message });
  }
  return notes;
}
