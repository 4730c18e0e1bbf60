/** The objects that make up a cluster of k3s. Their names and labels are its only record. */

import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { SetView } from '@n3x/core/api/set-routes';
import { NAME_DOMAIN } from '@n3x/core/model/network/network-limits';
import { REPLICAS_MAX, rollbackTarget } from '@n3x/core/model/set/vm-set';
import type { VmSpec } from '@n3x/core/model/vm/vm';
import { UsageError } from '../../sdk/errors/usage-error.ts';
import { parseWholeNumber } from '../../sdk/requests/number.ts';
import { nameInProject, vmNameIn } from '../../sdk/requests/project-name.ts';

/** The roles of nodes, in the order of an upgrade. */
export const ROLES = ['server', 'agent'] as const;
/** The role of a node. */
export type Role = (typeof ROLES)[number];

/** The port on which a node says whether it is ready, as in k3s-node.nix. */
export const STATE_PORT = 6440;
/** The port of Kubernetes' API. */
export const API_PORT = 6443;

const VERSION_LABEL = 'n3x/k3s-version';
const MODULE = 'n3x-k3s.nix';

/** The full name of a cluster. Throws `UsageError`. */
export function clusterName(project: string, text: string): string {
  const name = vmNameIn(project, text);
  if (/^(?:[a-z][a-z0-9-]*\.)?[a-z](?:[a-z0-9-]{0,18}[a-z0-9])?$/.test(name)) return name;
  throw new UsageError(`"${text}" is not a name for k3s: use 1 to 20 of a-z, 0-9 and -, starting with a letter`);
}

/** The names of a cluster's objects. */
export function namesOf(name: string) {
  return {
    collection: `${name}-k3s`,
    network: `k3s-${name.replace('.', '-')}`,
    set: (role: Role) => `${name}-${role}`,
    secret: (role: Role) => `${name}-k3s-${role}`,
  };
}

/** The name in DNS of a cluster's VM or set. */
export function dnsName(name: string, vm: string): string {
  return `${vm}.${namesOf(name).network}.${NAME_DOMAIN}`;
}

/** The label that marks the VMs of a role. Its value is the cluster's name. */
export function roleLabel(role: Role): string {
  return `n3x/k3s-${role}`;
}

/** The set of a role among `sets`. A user's own set with that name does not count. */
export function setOf(sets: readonly SetView[], name: string, role: Role): SetView | undefined {
  return sets.find((set) => set.name === namesOf(name).set(role) && set.template.labels[roleLabel(role)] === name);
}

/** Reads a number of nodes. Throws `UsageError`. */
export function parseCount(role: Role, text: string): number {
  if (role === 'agent') return parseWholeNumber('--agents', text, 0, REPLICAS_MAX);
  const count = parseWholeNumber('--servers', text, 1, 7);
  if (count % 2 === 1) return count;
  throw new UsageError(
    `--servers: etcd survives no more failures with ${count} than with ${count - 1}: use ${count - 1} or ${count + 1}`,
  );
}

/** Reads a version such as 1.35, and gives its second number. Throws `UsageError`. */
export function parseMinor(flag: string, text: string): number {
  const [, minor] = /^v?1\.([1-9]\d)$/.exec(text) ?? [];
  if (minor !== undefined) return Number(minor);
  throw new UsageError(`${flag}: "${text}" is not a minor version: write it like 1.35, and nixpkgs decides the patch`);
}

/** The minor version of k3s in a spec. */
export function minorOf({ labels }: VmSpec): number {
  return parseMinor(`the label ${VERSION_LABEL}`, labels[VERSION_LABEL] ?? '');
}

function moduleText(name: string, role: Role, minor: number): string {
  const read = (file: string) => readFileSync(join(import.meta.dirname, file), 'utf8');
  const { set, secret } = namesOf(name);
  const missing = `this nixpkgs has no k3s 1.${minor}: choose another version, or run n3xctl cluster update-sources`;
  return `{ config, lib, pkgs, ... }: {
  services.k3s.package = pkgs.k3s_1_${minor} or (throw "${missing}");
  imports = [ ((${read('k3s-node.nix')}) { inherit config lib pkgs; } {
    role = "${role}";
    servers = [ "${dnsName(name, set('server'))}" ];
    serverSecret = "${nameInProject(secret('server'))}";
    agentSecret = "${nameInProject(secret('agent'))}";
    script = "${read('k3s-node.sh').replaceAll(/["\\$]/g, '\\$&')}";
  }) ];
}
`;
}

/** A template with the module and the labels for a version of k3s. Its other settings stay. */
export function withK3s(template: VmSpec, name: string, role: Role, minor: number): VmSpec {
  const { source, labels } = template;
  if (source.kind !== 'inline') throw new UsageError(`${namesOf(name).set(role)} has its own flake: change k3s there`);
  const others = source.modules.filter((one) => one.kind !== 'text' || one.name !== MODULE);
  return {
    ...template,
    labels: { ...labels, [roleLabel(role)]: name, [VERSION_LABEL]: `1.${minor}` },
    source: { ...source, modules: [{ kind: 'text', name: MODULE, text: moduleText(name, role, minor) }, ...others] },
  };
}

function roleOf({ name, template }: Pick<SetView, 'name' | 'template'>): Role | undefined {
  return ROLES.find((one) => name === namesOf(template.labels[roleLabel(one)] ?? '').set(one));
}

/** Throws `UsageError` if a rollback of a set would change its version of k3s. */
export function checkRollback(set: SetView, to: number | undefined): void {
  const role = roleOf(set);
  const back = rollbackTarget(set, to);
  const version = back?.template.labels[VERSION_LABEL];
  if (role === undefined || version === undefined || version === set.template.labels[VERSION_LABEL]) return;
  const upgrade = `n3xctl k3s upgrade ${set.template.labels[roleLabel(role)]}`;
  throw new UsageError(
    `revision ${back?.number} of ${set.name} has k3s ${version}: only \`${upgrade}\` changes the version safely`,
  );
}

/** A changed template of a set. If that is part of k3s, it keeps the labels, tokens and module that flags would replace. */
export function keepingK3s(set: Pick<SetView, 'name' | 'template'>, asked: VmSpec): VmSpec {
  const { labels, secrets = [] } = set.template;
  const role = roleOf(set);
  if (role === undefined) return asked;
  const name = labels[roleLabel(role)] ?? '';
  const tokens = ROLES.map((one) => nameInProject(namesOf(name).secret(one)));
  const all = new Set([...secrets.filter((one) => tokens.includes(one)), ...(asked.secrets ?? [])]);
  return withK3s({ ...asked, secrets: [...all] }, name, role, minorOf(set.template));
}
