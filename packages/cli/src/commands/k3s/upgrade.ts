/** `k3s upgrade`. Kubernetes allows only one minor version at a time, servers before agents, and no downgrade. */

import type { Context } from '../../invocation/context.ts';
import { UsageError } from '../../sdk/errors/usage-error.ts';
import { K3s, type K3sFlags } from './cluster.ts';
import { minorOf, parseMinor, ROLES, withK3s } from './parts.ts';

/** Throws `UsageError` unless nodes with the minor versions `now` may all be upgraded to `to`. */
export function checkUpgrade(now: readonly number[], to: number): void {
  const oldest = Math.min(...now);
  const newest = Math.max(...now);
  if (to < newest)
    throw new UsageError(`--to: k3s cannot roll back from 1.${newest}: restore a snapshot of etcd instead`);
  if (to > oldest + 1)
    throw new UsageError(`--to: k3s cannot skip a version: go from 1.${oldest} to 1.${oldest + 1} first`);
}

/** `k3s upgrade NAME --to VERSION` */
export async function upgrade(
  context: Context,
  args: readonly string[],
  flags: K3sFlags & { readonly to: string },
): Promise<void> {
  context.refuseStale();
  const k3s = new K3s(context, args, flags);
  const to = parseMinor('--to', flags.to);
  const nodes = await k3s.nodes();
  // Read the versions from the VMs, because a set's template may have a version that could not be built.
  const currentMinors = nodes.map(({ vm }) => minorOf(vm.spec));
  checkUpgrade(currentMinors, to);
  // If a VM has the new version already, this run resumes an upgrade, and skips the health check and the snapshot.
  if (!currentMinors.includes(to)) {
    await k3s.assertReady(nodes);
    const server = await k3s.server();
    // Also check the versions that the nodes report: a VM still runs its old version while the new one is built.
    checkUpgrade(
      [...(await k3s.records(server)).values()].flatMap(({ version }) => Number(version.split('.')[1]) || []),
      to,
    );
    await k3s.run(server, ['snapshot', `before-1-${to}`]);
    context.tell(`${server.name} has a snapshot of etcd in /var/lib/rancher/k3s/server/db/snapshots`);
  }
  for (const role of ROLES) {
    const { name, template: before, state, generation } = await k3s.set(role);
    // A rebuild takes the cluster's present nixpkgs, which may be the first with this version.
    const rebuild = minorOf(before) !== to || state === 'failed';
    const body = {
      template: withK3s(before, k3s.name, role, to),
      rebuild,
      onFailure: 'keep',
      ifGeneration: generation,
    } as const;
    await context.call('updateSet', { params: { name }, body });
    if (role === 'server') await k3s.settled(role);
  }
  await k3s.finish(`${flags.wait === false ? 'going to' : 'at'} version 1.${to}`);
}
