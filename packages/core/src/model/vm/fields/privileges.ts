/**
 * Checks which values of a VM's fields need the role `privileged`. Each function yields nothing if the value is
 * allowed. Otherwise it yields sentences for the refusal: the reason, or the approval that would allow the value. The
 * latter begin with "Or", because they name an alternative to getting the role.
 */

import { pastedWord } from '../../../base/shell-word.ts';
import { isFixedPort, isInRange, NAME_VIEW_PORTS } from '../../network/own-ports.ts';
import { DEFAULT_READINESS, type Probe } from '../health.ts';
import type { VmSpec } from '../vm.ts';
import type { Forward, GuestModule, Interface } from '../vm-source.ts';
import type { Approvals } from './field.ts';

/** Checks that the project has approved a flake, or this one output of it. */
function* checkFlake(ref: string, attribute: string | undefined, { project, approved }: Approvals): Generator<string> {
  const exact = attribute === undefined ? ref : `${ref}#${attribute}`;
  // Only an exact match counts. A reference that merely begins with an approved one can name a commit of a fork, or
  // another server.
  if (approved?.sources.some((one) => one === ref || one === exact) === true) return;
  yield `Or an admin approves its flake: \`n3xctl project set ${project} --source ${pastedWord(exact)}\``;
}

/** Checks that the project has approved the flake that defines a guest. */
export function checkOwnFlake(ref: string, approvals: Approvals, { source }: VmSpec): Iterable<string> {
  return checkFlake(ref, source.kind === 'flake' ? source.attribute : undefined, approvals);
}

/** Nobody can check what a spec says of a runner, such as its size and its places. */
export function checkPrebuilt(prebuilt: object | undefined): string[] {
  return prebuilt === undefined ? [] : ['It names a runner, whose scripts run as root on the host'];
}

/** Checks that the project has approved a flake that replaces the host's nixpkgs or microvm.nix. */
export function checkInput(ref: string | undefined, approvals: Approvals): Iterable<string> {
  return ref === undefined ? [] : checkFlake(ref, undefined, approvals);
}

/** Checks that each module comes from an approved flake, because hosts run parts of a guest's configuration as root. */
export function* checkModules(modules: readonly GuestModule[], approvals: Approvals): Generator<string> {
  for (const one of modules) {
    if (one.kind === 'flake') yield* checkFlake(one.ref, one.attribute, approvals);
    else yield 'Its module could run programs as root on the host';
  }
}

/** Checks that the project has approved each network. */
export function* checkNetworks(
  choices: readonly { readonly network: string }[] | undefined,
  { project, approved }: Approvals,
): Generator<string> {
  for (const { network } of choices ?? []) {
    if (approved?.networks.includes(network) === true) continue;
    yield `Or an admin approves its network: \`n3xctl project set ${project} --network ${network}\``;
  }
}

/** Checks that each interface uses user networking, or is a tap that an approved network filters. */
export function* checkInterfaces(interfaces: readonly Interface[], approvals: Approvals): Generator<string> {
  for (const one of interfaces) {
    if (one.type === 'user') continue;
    if (one.type !== 'tap') yield 'It is attached to a link of the host';
    else if (one.routed === true) yield 'Its routed tap has none of the filters of a network';
    else if (one.network === undefined) yield 'It has a tap without a network';
    else yield* checkNetworks([{ network: one.network }], approvals);
  }
}

/** Whether a host port may belong to the host's own services, or to n3x. */
function isReserved(port: number): boolean {
  return port < 1024 || isFixedPort(port) || isInRange(port, NAME_VIEW_PORTS);
}

/** Checks for forwards that take a port of the cluster's virtual IP, or a reserved port of the host. */
export function* checkForwards(forwards: readonly Forward[]): Generator<string> {
  for (const { hostPort, clusterPort } of forwards) {
    if (clusterPort !== undefined) yield `It takes port ${clusterPort} of the cluster's virtual IP`;
    if (hostPort !== undefined && isReserved(hostPort)) yield `It takes port ${hostPort} of the host`;
  }
}

/** Checks for probes that run a program on the host, or whose pattern could keep the host busy. */
export function* checkProbe(probe: Probe | undefined): Generator<string> {
  if (probe?.type === 'command') yield 'Its probe runs a program on the host';
  if (probe?.type !== 'console') return;
  if (DEFAULT_READINESS.type === 'console' && probe.pattern === DEFAULT_READINESS.pattern) return;
  // Only repetitions and groups can make a match take long.
  if (/[*+?{(]/.test(probe.pattern)) yield 'Its console pattern could keep the host busy: use plain text';
}

/** Checks for a guest that may use the network as its host. */
export function checkHostAccess(hostAccess: true | undefined): string[] {
  return hostAccess === true ? ['With --host-access, its guest could act as its host'] : [];
}

/** Checks for a priority above the default, which can preempt other VMs. */
export function checkPriority(priority = 0): string[] {
  return priority > 0 ? ['Its priority lets it preempt the VMs of other projects'] : [];
}

/** n3xd reads the files as root, and other hosts get them. */
export function checkCarrySecrets(carrySecrets: true | undefined): string[] {
  return carrySecrets === true ? ['With --carry-secrets, files of its host are copied to other hosts'] : [];
}
