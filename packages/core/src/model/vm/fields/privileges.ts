/** Why the value of a field needs the role `privileged`. Each reason is one sentence. */

import { pastedWord } from '../../../base/shell-word.ts';
import { DEFAULT_READINESS, type Probe } from '../health.ts';
import type { VmSpec } from '../vm.ts';
import type { Forward, GuestModule, Interface } from '../vm-source.ts';
import type { Approvals } from './field.ts';

function* ofFlake(ref: string, attribute: string | undefined, { project, approved }: Approvals): Generator<string> {
  const exact = attribute === undefined ? ref : `${ref}#${attribute}`;
  // Only the whole text counts. A longer reference can name a commit of a fork, or another server.
  if (approved?.sources.some((one) => one === ref || one === exact) === true) return;
  yield `Or an admin approves its flake: \`n3xctl project set ${project} --source ${pastedWord(exact)}\``;
}

/** For the flake that defines a guest. */
export function ofOwnFlake(ref: string, approvals: Approvals, { source }: VmSpec): Iterable<string> {
  return ofFlake(ref, source.kind === 'flake' ? source.attribute : undefined, approvals);
}

/** For a flake that replaces the host's nixpkgs or microvm.nix. */
export function ofInput(ref: string | undefined, approvals: Approvals): Iterable<string> {
  return ref === undefined ? [] : ofFlake(ref, undefined, approvals);
}

/** Hosts run parts of a guest's configuration as root. */
export function* ofModules(modules: readonly GuestModule[], approvals: Approvals): Generator<string> {
  for (const one of modules) {
    if (one.kind === 'flake') yield* ofFlake(one.ref, one.attribute, approvals);
    else yield 'Its module could run programs as root on the host';
  }
}

/** For the networks that a project has not approved. */
export function* ofNetworks(
  choices: readonly { readonly network: string }[] | undefined,
  { project, approved }: Approvals,
): Generator<string> {
  for (const { network } of choices ?? []) {
    if (approved?.networks.includes(network) === true) continue;
    yield `Or an admin approves its network: \`n3xctl project set ${project} --network ${network}\``;
  }
}

/** For interfaces whose packets no approved network filters. */
export function* ofInterfaces(interfaces: readonly Interface[], approvals: Approvals): Generator<string> {
  for (const one of interfaces) {
    if (one.type === 'user') continue;
    if (one.type !== 'tap') yield 'It is attached to a link of the host';
    else if (one.routed === true) yield 'Its routed tap has none of the filters of a network';
    else if (one.network === undefined) yield 'It has a tap without a network';
    else yield* ofNetworks([{ network: one.network }], approvals);
  }
}

/** Whether a host port may belong to the host's own services, or to n3x. */
function isReserved(port: number): boolean {
  return port < 1024 || (port >= 7420 && port <= 7449);
}

/** For ports that others may need. */
export function* ofForwards(forwards: readonly Forward[]): Generator<string> {
  for (const { hostPort, clusterPort } of forwards) {
    if (clusterPort !== undefined) yield `It takes port ${clusterPort} of the cluster's virtual IP`;
    if (hostPort !== undefined && isReserved(hostPort)) yield `It takes port ${hostPort} of the host`;
  }
}

/** Probes run on the host. */
export function* ofProbe(probe: Probe | undefined): Generator<string> {
  if (probe?.type === 'command') yield 'Its probe runs a program on the host';
  if (probe?.type !== 'console') return;
  if (DEFAULT_READINESS.type === 'console' && probe.pattern === DEFAULT_READINESS.pattern) return;
  // Only repetitions and groups can make a match take long.
  if (/[*+?{(]/.test(probe.pattern)) yield 'Its console pattern could keep the host busy: use plain text';
}

/** A priority above the default takes room from others. */
export function ofPriority(priority = 0): string[] {
  return priority > 0 ? ['Its priority lets it preempt the VMs of other projects'] : [];
}
