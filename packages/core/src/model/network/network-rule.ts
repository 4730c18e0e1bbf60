/** Which guests of a network may open connections to which others, and to which machines outside. */
import { z } from 'zod';
import { labelsSchema, nameSchema } from '../names.ts';
import type { Vm } from '../vm/vm.ts';
import { projectOf, vmNameSchema } from '../vm/vm-name.ts';
import { parseRange } from './ip.ts';

/** Maximum number of rules of a network, and of ports of one rule. */
export const RULES_MAX = 64;
const PORTS_MAX = 16;

/**
 * Selects the VMs that match all given fields. An empty selector matches everybody, including machines outside the
 * network.
 */
export const guestSelectorSchema = z.strictObject({
  vm: vmNameSchema.optional(),
  project: nameSchema.optional(),
  labels: labelsSchema.optional(),
});
/** Selects the VMs that match all given fields. */
export type GuestSelector = z.infer<typeof guestSelectorSchema>;

const portNumberSchema = z.int().min(1).max(65_535);
/** Ports of the guest that is connected to. */
export const rulePortsSchema = z
  .strictObject({ protocol: z.enum(['tcp', 'udp']), first: portNumberSchema, last: portNumberSchema })
  .refine(({ first, last }) => first <= last, 'write the lower port first, as in 8000-8080');

/** Machines outside: `any`, `none`, `internet` for public IPv4 addresses, or an address, range or subnet. */
const outsideSchema = z
  .string()
  .max(128)
  .refine(
    (text) => ['any', 'none', 'internet'].includes(text) || parseRange(text) !== undefined,
    'outside is internet, any, none, an address or a subnet',
  );

export const networkRuleSchema = z
  .strictObject({
    from: guestSelectorSchema,
    to: guestSelectorSchema,
    /**
     * The machines outside that the rule allows connections to, instead of `to`. Once a VM matches the `from` of any
     * such rule, it reaches only the outside machines that these rules name.
     */
    outside: outsideSchema.optional(),
    /** The ports that the rule allows. Absent: all traffic. */
    ports: z.array(rulePortsSchema).min(1).max(PORTS_MAX).optional(),
  })
  .refine(
    ({ to, outside }) => outside === undefined || isEverybody(to),
    'a rule leads to VMs or outside: make two rules',
  );
export type NetworkRule = z.infer<typeof networkRuleSchema>;

export const networkRulesSchema = z.array(networkRuleSchema).max(RULES_MAX);

/** Whether a selector is empty, and so matches everybody. */
export function isEverybody({ vm, project, labels }: GuestSelector): boolean {
  return vm === undefined && project === undefined && Object.keys(labels ?? {}).length === 0;
}

/** The project that a selector names, itself or through a VM. Only such a `from` admits VMs from other networks. */
export function namedProject({ vm, project }: GuestSelector): string | undefined {
  return project ?? (vm === undefined ? undefined : projectOf(vm));
}

/** Whether the rule lets everybody open every connection to the VMs. */
export function opensAll({ from, to, outside, ports }: NetworkRule): boolean {
  return isEverybody(from) && isEverybody(to) && outside === undefined && ports === undefined;
}

/** Whether a VM matches a selector. */
export function fits({ name, spec }: Pick<Vm, 'name' | 'spec'>, { vm, project, labels = {} }: GuestSelector): boolean {
  if ((vm !== undefined && vm !== name) || (project !== undefined && project !== projectOf(name))) return false;
  return Object.entries(labels).every(([key, value]) => spec.labels[key] === value);
}

/** A selector as users write it, one word per condition. */
export function selectorWords({ vm, project, labels = {} }: GuestSelector): string[] {
  const words = [
    ...(vm === undefined ? [] : [`vm:${vm}`]),
    ...(project === undefined ? [] : [`project:${project}`]),
    ...Object.entries(labels)
      .map(([key, value]) => `label:${key}=${value}`)
      .sort(),
  ];
  return words.length === 0 ? ['any'] : words;
}

/** A rule as users write it. The order of its labels and ports makes no difference. */
export function ruleText({ from, to, outside, ports = [] }: NetworkRule): string {
  return [
    ...selectorWords(from).map((word) => `from=${word}`),
    ...(outside === undefined ? selectorWords(to) : [`outside:${outside}`]).map((word) => `to=${word}`),
    ...ports
      .map(({ protocol, first, last }) => `port=${first === last ? first : `${first}-${last}`}/${protocol}`)
      .sort(),
  ].join(' ');
}
