/** Checks and applies changes to the access rules of a network. */
import { ERROR_CODES } from '../../base/errors.ts';
import type { Network, NetworkChanges, NetworkSpec } from '../../model/network/network.ts';
import {
  fits,
  type GuestSelector,
  isEverybody,
  type NetworkRule,
  namedProject,
  RULES_MAX,
  ruleText,
  selectorWords,
} from '../../model/network/network-rule.ts';
import type { Vm } from '../../model/vm/vm.ts';
import { projectOf } from '../../model/vm/vm-name.ts';
import { inForce } from '../in-force.ts';
import type { ClusterState } from '../state/state.ts';
import { no, type Verdict } from '../verdict.ts';

/**
 * Returns the first selector of a rule (`from` or `to`) that matches no VM on the network, or undefined if both match.
 * From command format 9 on, a `from` that names another project, or a VM of one, may match on any network.
 */
export function unmatchedSelector(
  state: ClusterState,
  network: string,
  { from, to }: NetworkRule,
): GuestSelector | undefined {
  const all = [...state.vms()];
  const members = all.filter((vm) => vm.allocation.addresses?.some((one) => one.network === network));
  const project = namedProject(from);
  const joins = inForce(state, 9) && project !== undefined && members.some(({ name }) => projectOf(name) !== project);
  const isUnmatched = (selector: GuestSelector, vms: readonly Vm[]) =>
    !isEverybody(selector) && !vms.some((vm) => fits(vm, selector));
  if (isUnmatched(from, joins ? all : members)) return from;
  return isUnmatched(to, members) ? to : undefined;
}

function hasRule(rules: readonly NetworkRule[] | undefined, rule: NetworkRule): boolean {
  return rules?.some((one) => ruleText(one) === ruleText(rule)) === true;
}

/** Why a rule cannot be added or removed; undefined when it can. */
export function ruleRefusal(
  state: ClusterState,
  { name, spec }: Network,
  changes: NetworkChanges,
): Verdict | undefined {
  const { removeRule, force } = changes;
  const facts = { kind: 'network', name };
  if (removeRule !== undefined && !hasRule(spec.rules, removeRule)) {
    const message = `network ${name} has no rule "${ruleText(removeRule)}": \`n3xctl network acl list ${name}\` shows its rules`;
    return no(ERROR_CODES.refused, message, facts);
  }
  if (spec.link === undefined) return undefined;
  const { rules = [] } = changedRules(spec, changes);
  if (rules.length > RULES_MAX) {
    const message = `network ${name} has ${RULES_MAX} rules, which is the limit: remove one, or give one rule several ports`;
    return no(ERROR_CODES.refused, message, facts);
  }
  const added = force === true ? [] : rules.filter((rule) => !hasRule(spec.rules, rule));
  const [unmatched] = added.flatMap((rule) => unmatchedSelector(state, name, rule) ?? []);
  if (unmatched === undefined) return undefined;
  const message = `no VM on network ${name} matches ${selectorWords(unmatched).join(' and ')}: correct the rule, or add --force if such VMs come later`;
  return no(ERROR_CODES.refused, message, facts);
}

/**
 * Returns the rules after a change, and `open` if they are kept but not enforced. Without `rules`, all traffic is
 * allowed. A new list of rules is enforced, even if the network was open.
 */
export function changedRules(spec: NetworkSpec, changes: NetworkChanges): Pick<NetworkSpec, 'rules' | 'open'> {
  const { addRule, removeRule } = changes;
  let rules = changes.rules === undefined ? spec.rules : (changes.rules ?? undefined);
  if (removeRule !== undefined) rules = rules?.filter((one) => !hasRule([one], removeRule));
  // If the first rule limits outbound traffic, also allow all traffic to the VMs, so that it does not cut off their
  // clients.
  if (addRule?.outside !== undefined) rules ??= [{ from: {}, to: {} }];
  if (addRule !== undefined && !hasRule(rules, addRule)) rules = [...(rules ?? []), addRule];
  if (changes.default === 'closed') return { rules: rules ?? [] };
  const isOpen = changes.default === 'open' || (spec.open === true && changes.rules === undefined);
  return { ...(rules === undefined ? {} : { rules }), ...(isOpen ? { open: true } : {}) };
}
