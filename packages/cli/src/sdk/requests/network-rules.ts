/** Parses the rules of a network, which list the connections that its VMs may open. */

import type { GuestSelector, NetworkRule } from '@n3x/core/model/network/network-rule';
import { UsageError } from '../errors/usage-error.ts';
import { parsePort } from './network.ts';
import { DEFAULT_PROJECT, vmNameIn } from './project-name.ts';

type Ports = NonNullable<NetworkRule['ports']>[number];

const OUTSIDE = 'outside:';
const RULE_SYNTAX = 'from=VMS, to=VMS or port=PORT, for example from=label:role=web';

/**
 * Parses a selector of VMs: `vm:NAME`, `project:NAME`, `[label:]KEY=VALUE` or `any`. `where` begins the error message.
 */
function parseSelector(where: string, text: string): GuestSelector {
  const [, kind, name = ''] = /^(vm|project):(.*)$/.exec(text) ?? [];
  if (kind === 'vm') return { vm: vmNameIn(DEFAULT_PROJECT, name) };
  if (kind === 'project') return { project: name };
  const [, key, value] = /^(?:label:)?([^=]+)=(.*)$/.exec(text) ?? [];
  if (text === 'any') return {};
  if (key !== undefined && value !== undefined) return { labels: { [key]: value } };
  throw new UsageError(
    `${where}: "${text}" is not label:KEY=VALUE, vm:NAME, project:NAME or any; to= also takes outside:SUBNET and outside:internet`,
  );
}

function parsePorts(where: string, text: string): Ports {
  const [, first = '', last = first, protocol = 'tcp'] = /^(\d+)(?:-(\d+))?(?:\/(tcp|udp))?$/.exec(text) ?? [];
  if (first === '') throw new UsageError(`${where}: "${text}" is not PORT, FIRST-LAST or PORT/udp`);
  return {
    protocol: protocol === 'udp' ? 'udp' : 'tcp',
    first: parsePort(where, first),
    last: parsePort(where, last),
  };
}

/**
 * Combines two selectors into one for the VMs that match both. Throws `UsageError` if both set the same field or label.
 */
function intersect(where: string, a: GuestSelector, b: GuestSelector): GuestSelector {
  const labels = { ...a.labels, ...b.labels };
  const repeatedLabel = Object.keys(b.labels ?? {}).find((key) => a.labels?.[key] !== undefined);
  if (repeatedLabel !== undefined || (a.vm && b.vm) || (a.project && b.project)) {
    const what = repeatedLabel ?? (b.vm ? 'vm' : 'project');
    throw new UsageError(`${where}: ${what} is given twice, and no VM can match both: make two rules`);
  }
  return { ...a, ...b, ...(Object.keys(labels).length === 0 ? {} : { labels }) };
}

/** Reads one rule, with commas or spaces between its parts. Throws `UsageError` that begins with `where`. */
export function parseRule(where: string, text: string): NetworkRule {
  const rule: { from: GuestSelector; to: GuestSelector; ports: Ports[] } = { from: {}, to: {}, ports: [] };
  const outsides: string[] = [];
  for (const part of text.trim().split(/[,\s]+/)) {
    const [, key, value = ''] = /^(from|to|port)=(.+)$/.exec(part) ?? [];
    if (key === undefined) throw new UsageError(`${where}: "${part}" is not ${RULE_SYNTAX}`);
    if (key === 'port') rule.ports.push(parsePorts(where, value));
    else if (key === 'from') rule.from = intersect(where, rule.from, parseSelector(where, value));
    else if (value.startsWith(OUTSIDE)) outsides.push(value.slice(OUTSIDE.length));
    else rule.to = intersect(where, rule.to, parseSelector(where, value));
  }
  const { from, to, ports } = rule;
  const [outside, second] = outsides;
  if (second !== undefined) throw new UsageError(`${where}: outside is given twice: make two rules`);
  return { from, to, ...(outside === undefined ? {} : { outside }), ...(ports.length === 0 ? {} : { ports }) };
}

/**
 * Parses the values of `--allow`. Returns null for `any`, which removes the rules, and an empty list for `none`. Throws
 * `UsageError`.
 */
export function parseRules(texts: readonly string[] | undefined): NetworkRule[] | null | undefined {
  if (texts === undefined) return undefined;
  const [first] = texts;
  if (first !== 'any' && first !== 'none') return texts.map((text) => parseRule('--allow', text));
  if (texts.length > 1) throw new UsageError(`--allow: "${first}" cannot go with other rules`);
  return first === 'any' ? null : [];
}
