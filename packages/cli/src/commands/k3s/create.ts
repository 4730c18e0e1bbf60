/** `k3s create`: creates two token secrets, and one collection with a network and two sets. */

import { randomBytes } from 'node:crypto';
import { type Declaration, declarationSchema } from '@n3x/core/api/collection-routes';
import type { SetView } from '@n3x/core/api/set-routes';
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { overlaps, parseSubnet } from '@n3x/core/model/network/ip';
import { K3S_STOP_SECONDS } from '@n3x/core/model/vm/boot-limits';
import type { VmSpec } from '@n3x/core/model/vm/vm';
import type { Context } from '../../invocation/context.ts';
import { stringify } from '../../output/yaml.ts';
import { UsageError } from '../../sdk/errors/usage-error.ts';
import { networkRequest } from '../../sdk/requests/network-request.ts';
import { nameInProject } from '../../sdk/requests/project-name.ts';
import { callerKeys } from '../../sdk/requests/ssh-keys.ts';
import { checkedSpec, vmRequest } from '../../sdk/requests/vm-request.ts';
import { printable } from '../../sdk/texts/printable.ts';
import { FRESH, K3s, type K3sFlags } from './cluster.ts';
import { initialiseIfNew } from './found.ts';
import {
  API_PORT,
  namesOf,
  parseCount,
  parseMinor,
  ROLES,
  type Role,
  roleLabel,
  STATE_PORT,
  setOf,
  withK3s,
} from './parts.ts';

/** The subnets that k3s uses internally. */
const INTERNAL_SUBNETS = { pods: '10.42.0.0/16', services: '10.43.0.0/16' };

interface CreateFlags extends K3sFlags {
  readonly servers: string;
  readonly agents: string;
  readonly version: string;
  readonly ipv4?: string;
  readonly shareHosts?: true;
  readonly dryRun?: true;
}

function subnetsOverlap(one: string, other: string | undefined): boolean {
  const a = parseSubnet(one);
  const b = parseSubnet(other ?? '');
  return a !== undefined && b !== undefined && overlaps(a, b);
}

/** Returns the network's subnet if it already has one, or else a free /24 in 10.44.0.0/16. */
async function subnetFor(context: Context, network: string): Promise<string> {
  const { items } = await context.call('listNetworks', FRESH);
  const all = Array.from({ length: 256 }, (_, at) => `10.44.${at}.0/24`);
  const subnet =
    items.find(({ name }) => name === network)?.spec.ipv4?.subnet ??
    all.find((one) => !items.some(({ spec }) => subnetsOverlap(one, spec.ipv4?.subnet)));
  if (subnet === undefined) throw new UsageError('other networks use 10.44.0.0/16: name a subnet with --ipv4');
  return subnet;
}

function forwardsOf({ source }: VmSpec) {
  return source.kind === 'inline' ? source.forwards : [];
}

/**
 * Chooses the port of Kubernetes' API on the virtual IP: the port of the existing set `existingSet`, or else the first free
 * one from 6443. Returns undefined for a new set if the n3x cluster has no IPv4 virtual IP.
 */
async function portFor(context: Context, sets: readonly SetView[], existingSet: SetView | undefined) {
  if (existingSet !== undefined)
    return forwardsOf(existingSet.template).find((one) => one.guestPort === API_PORT)?.clusterPort;
  const { cluster } = await context.call('getCluster', FRESH);
  if (!cluster.settings.address?.includes('.')) return undefined;
  const { items } = await context.call('listVms', FRESH);
  const specs = [...sets.map(({ template }) => template), ...items.map(({ spec }) => spec)];
  const taken = new Set(specs.flatMap(forwardsOf).map(({ clusterPort }) => clusterPort));
  let port = API_PORT;
  while (taken.has(port)) port += 1;
  return port;
}

/**
 * Builds the VM template of a role, still without k3s itself. Servers must be on different hosts, unless
 * `--share-hosts` is set.
 */
async function templateOf(
  { context, name }: K3s,
  role: Role,
  flags: CreateFlags,
  sets: readonly SetView[],
): Promise<VmSpec> {
  const { set, network, secret } = namesOf(name);
  const existingSet = setOf(sets, name, role);
  const port = role === 'server' ? await portFor(context, sets, existingSet) : undefined;
  const vmFlags = {
    ...flags,
    start: true,
    net: [network],
    ready: `http:${STATE_PORT}`,
    readyTimeout: '10m',
    healthTimeout: '12s',
    stopTimeout: `${K3S_STOP_SECONDS}s`,
    /** A server needs both tokens, and an agent only its own. */
    secret: (role === 'server' ? ROLES : [role]).map((one) => nameInProject(secret(one))),
    ...(port !== undefined && { forward: [`${port}:${API_PORT},cluster`] }),
  };
  // Without `--ssh-key`, an existing set keeps its keys, and a new set gets the user's.
  const findKeys = async () => {
    const source = existingSet?.template.source;
    const keys = (source?.kind === 'inline' && source.sshKeys) || (await callerKeys(context.terminal.env));
    if (keys.length > 0) return keys;
    throw new UsageError('the setup of k3s needs ssh, and you have no key: run ssh-keygen, or give --ssh-key FILE');
  };
  const spec = await checkedSpec((await vmRequest(set(role), vmFlags, context.pathBase, undefined, findKeys)).spec);
  if (role === 'agent' || flags.shareHosts) return spec;
  return {
    ...spec,
    placement: { ...spec.placement, limits: [{ label: `${roleLabel(role)}=${name}`, per: 'host', max: 1 }] },
  };
}

/**
 * Plans the collection without applying it. Rejects if an object would be refused, a new VM would get no host, or an
 * existing cluster would change.
 */
async function checkPlan(k3s: K3s, declared: Declaration[], exists: boolean): Promise<void> {
  const { context, name } = k3s;
  // The secrets are created only after this check, so plan a new cluster's sets without them.
  const objects = declared.map((one) =>
    one.kind === 'vmset' && !exists ? { ...one, template: { ...one.template, secrets: undefined } } : one,
  );
  const plan = await context.call('planCollection', { params: { name: namesOf(name).collection }, body: { objects } });
  for (const { action, fields, notes, placements, ...object } of plan.objects) {
    if (exists && (action === 'change' || action === 'refuse')) {
      const [field] = fields;
      const values = typeof field?.old === 'number' ? `${field.old} and not ${field.new}` : 'different';
      const difference = field === undefined ? 'has other settings' : `${field.path} of ${object.name} is ${values}`;
      const message = `k3s ${name} exists already, and ${difference}: use \`n3xctl k3s scale\`, \`k3s upgrade\` or \`vm update\`. If it has never come up, delete it first`;
      throw new N3xError(ERROR_CODES.conflict, message);
    }
    if (action === 'refuse')
      throw k3s.refusal(printable(`nothing was created, because of ${object.kind} ${object.name}: ${notes[0]}`));
    const unplaced = action === 'create' ? placements.find(({ host }) => host === null) : undefined;
    if (unplaced === undefined) continue;
    const orShare = object.name === namesOf(name).set('server') ? '. Servers share a host only with --share-hosts' : '';
    throw k3s.refusal(`nothing was created, because ${unplaced.name} fits on no host: ${unplaced.summary}${orShare}`);
  }
}

/**
 * Creates the token secrets that are missing. An existing token is never replaced, because k3s encrypts its data with
 * it.
 */
async function makeTokens(k3s: K3s): Promise<void> {
  const { context, name } = k3s;
  const known = await k3s.tokenSecretNames();
  for (const secret of ROLES.map(namesOf(name).secret)) {
    if (known.includes(secret)) continue;
    const body = { value: randomBytes(32).toString('hex'), follow: 'none' } as const;
    await context.call('setSecret', { params: { name: secret }, body });
  }
}

/** `k3s create NAME` */
export async function create(context: Context, args: readonly string[], flags: CreateFlags): Promise<void> {
  context.refuseStale();
  const k3s = new K3s(context, args, flags);
  const { collection, network, set } = namesOf(k3s.name);
  const counts = { server: parseCount('server', flags.servers), agent: parseCount('agent', flags.agents) };
  const minor = parseMinor('--version', flags.version);
  for (const [what, subnet] of Object.entries(INTERNAL_SUBNETS)) {
    if (!subnetsOverlap(subnet, flags.ipv4)) continue;
    throw new UsageError(
      `--ipv4: ${flags.ipv4} overlaps ${subnet}, which k3s gives to its ${what}: choose another subnet`,
    );
  }
  const ipv4 = flags.ipv4 ?? (await subnetFor(context, network));
  const request = await networkRequest(network, { ipv4, vxlan: 'auto', hold: '0' });
  const objects = [declarationSchema.parse({ kind: 'network', ...request })];
  const { items: sets } = await context.call('listSets', FRESH);
  for (const role of ROLES) {
    const template = withK3s(await templateOf(k3s, role, flags, sets), k3s.name, role, minor);
    objects.push({
      kind: 'vmset',
      name: set(role),
      replicas: counts[role],
      maxUnavailable: 1,
      onFailure: 'keep',
      template,
    });
  }
  await checkPlan(
    k3s,
    objects,
    ROLES.some((role) => setOf(sets, k3s.name, role) !== undefined),
  );
  if (flags.dryRun) {
    const all = [{ collection }, ...objects];
    return await context.show(all, { names: objects.map(({ name }) => name), text: () => stringify(all) });
  }
  await makeTokens(k3s);
  const { changed } = await context.call('applyCollection', { params: { name: collection }, body: { objects } });
  // A new cluster also needs its etcd initialised.
  await k3s.finish((await initialiseIfNew(k3s)) || changed ? 'created' : 'unchanged');
}
