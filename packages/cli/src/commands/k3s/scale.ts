/**
 * `k3s scale`: changes the number of servers or agents. To shrink, it drains the surplus nodes and then removes them
 * one by one: first the node's record in Kubernetes and its etcd vote, and then its VM.
 */

import type { SetView } from '@n3x/core/api/set-routes';
import { firstFew } from '@n3x/core/base/first-few';
import { agree } from '../../invocation/consent.ts';
import type { Context } from '../../invocation/context.ts';
import { UsageError } from '../../sdk/errors/usage-error.ts';
import { K3s, type K3sFlags, type K3sNode } from './cluster.ts';
import { parseCount, ROLES, type Role } from './parts.ts';

/** Maximum time, in ms, to drain one node. */
const DRAIN_MS = 300_000;

interface ScaleFlags extends K3sFlags {
  readonly servers?: string;
  readonly agents?: string;
  readonly yes?: true;
}

/** Returns the number of a node's VM in its set, from 0. */
function ordinalOf({ vm }: K3sNode): number {
  return vm.memberOf?.ordinal ?? 0;
}

/** Rejects unless the new VMs would all get a host. Otherwise etcd could be left with an even number of members. */
async function checkCapacity(k3s: K3s, { name, template, replicas }: SetView, count: number): Promise<void> {
  // Plan only the additional VMs, as a separate set. Leave out the published ports, which the real set already has.
  const source = template.source.kind === 'inline' ? { ...template.source, forwards: [] } : template.source;
  const body = { name: `${name}-new`, template: { ...template, source }, replicas: count - replicas };
  const unplaced = (await k3s.context.call('planSet', { body })).members.find(({ choice }) => choice === null);
  if (unplaced === undefined) return;
  const { items: hosts } = await k3s.context.call('listHosts');
  const needsOwnHost = template.placement.limits?.some(({ per, max }) => per === 'host' && max === 1);
  const why = needsOwnHost && hosts.length < count ? 'each needs its own host, so add hosts first' : unplaced.summary;
  throw k3s.refusal(`nothing was changed, because ${name} has no capacity for ${count} VMs: ${why}`);
}

/**
 * Cordons all the nodes before draining any, so that no pod moves twice. After a failure, it uncordons those that it
 * has cordoned.
 */
async function drain(k3s: K3s, nodes: readonly K3sNode[]): Promise<void> {
  const server = await k3s.server();
  const records = await k3s.records(server);
  const names = nodes.map(({ name }) => name);
  // Only a kubelet that runs can end its pods.
  for (const name of names)
    if (records.get(name)?.isReady === false) k3s.context.tell(`${name} is not ready, so it is not drained`);
  const ready = names.filter((name) => records.get(name)?.isReady);
  if (ready.length === 0) return;
  try {
    await k3s.run(server, ['kubectl', 'cordon', ...ready]);
    for (const name of ready) {
      k3s.context.tell(`draining ${name}`);
      const seconds = Math.ceil(Math.min(DRAIN_MS, k3s.deadline.remainingMs() / 2) / 1000) + 1;
      const flags = ['--ignore-daemonsets', '--delete-emptydir-data', `--timeout=${seconds}s`];
      await k3s.run(server, ['kubectl', 'drain', name, ...flags]);
    }
  } catch (error) {
    for (const name of ready) {
      // Uncordon the node unless it was cordoned before. The result is false if it stays cordoned.
      const undo = async () => !records.get(name)?.isCordoned && (await k3s.run(server, ['kubectl', 'uncordon', name]));
      if ((await undo().catch(() => false)) === false)
        k3s.context.tell(`${name} stays cordoned until \`kubectl uncordon ${name}\``);
    }
    throw error;
  }
}

async function resize(k3s: K3s, role: Role, replicas: number): Promise<void> {
  const { name } = await k3s.set(role);
  // `scale` has asked before it drained the nodes.
  await k3s.context.call('scaleSet', { params: { name }, body: { replicas }, named: ['VolumesDeleted'] });
}

/** `k3s scale NAME` */
export async function scale(context: Context, args: readonly string[], flags: ScaleFlags): Promise<void> {
  context.refuseStale();
  const k3s = new K3s(context, args, flags);
  const wanted = new Map<Role, number>();
  for (const role of ROLES) {
    const text = flags[`${role}s`];
    if (text !== undefined) wanted.set(role, parseCount(role, text));
  }
  if (wanted.size === 0) throw new UsageError('give the new number with --servers, --agents or both');
  const growing = new Map<Role, number>();
  for (const [role, count] of wanted) {
    const set = await k3s.set(role);
    if (count <= set.replicas) continue;
    await checkCapacity(k3s, set, count);
    growing.set(role, count);
  }
  const nodes = await k3s.nodes();
  const surplus = nodes.filter((node) => ordinalOf(node) >= (wanted.get(node.role) ?? Infinity)).reverse();
  const names = firstFew(
    surplus.map(({ name }) => name),
    8,
  );
  const protectedNode = surplus.find(({ vm }) => vm.protected);
  if (protectedNode)
    throw k3s.refusal(`${protectedNode.name} is protected: first run \`n3xctl vm unprotect ${protectedNode.vm.name}\``);
  if (surplus.length > 0)
    await agree(context, `this deletes ${names} with the data of their pods`, k3s.name, flags.yes === true);
  // Each removal must leave etcd a working majority, so all servers but the last, which is removed first, must be
  // ready.
  if (surplus.some(({ role }) => role === 'server'))
    await k3s.assertReady(nodes.filter(({ role }) => role === 'server').slice(0, -1));
  for (const [role, count] of growing) {
    await resize(k3s, role, count);
    // The pods of the nodes to be removed need the new nodes.
    if (surplus.length > 0) await k3s.settled(role);
  }
  if (surplus.length > 0) await drain(k3s, surplus);
  for (const node of surplus) {
    await k3s.run(await k3s.server(), ['forget', node.name]);
    await resize(k3s, node.role, ordinalOf(node));
    // etcd may have lost its leader with that server.
    await k3s.until(async () => ((await k3s.findReadyServer())?.name === undefined ? 'a ready server' : undefined));
  }
  for (const [role, count] of wanted) await resize(k3s, role, count);
  await k3s.finish(growing.size + surplus.length === 0 ? 'unchanged' : 'scaled');
}
