/**
 * `k3s repair`: rejoins nodes that have lost their data. k3s refuses an empty node with a known name, so the node's old
 * record (its Node object in Kubernetes) is deleted first.
 */

import type { Context } from '../../invocation/context.ts';
import { nameInProject } from '../../sdk/requests/project-name.ts';
import { K3s, type K3sFlags, type K3sNode, startingNodeText } from './cluster.ts';
import { initialiseIfNew } from './found.ts';
import { namesOf, ROLES } from './parts.ts';

/**
 * Removes the records of nodes that `vm scale` has deleted, and returns their names. Otherwise etcd would keep counting
 * their votes.
 */
async function forgetDeleted(k3s: K3s, server: K3sNode, recordedNames: readonly string[]): Promise<string[]> {
  const gone: string[] = [];
  for (const role of ROLES) {
    const { replicas } = await k3s.set(role);
    const memberPattern = new RegExp(`^${nameInProject(namesOf(k3s.name).set(role))}-(\\d+)$`);
    gone.push(...recordedNames.filter((name) => Number(memberPattern.exec(name)?.[1]) >= replicas));
  }
  for (const name of gone) await k3s.run(server, ['forget', name]);
  return gone;
}

/** `k3s repair NAME` */
export async function repair(context: Context, args: readonly string[], flags: K3sFlags): Promise<void> {
  context.refuseStale();
  const k3s = new K3s(context, args, flags);
  if (await initialiseIfNew(k3s)) return await k3s.finish('founded');
  const server = await k3s.server();
  // Read the records before the states. Otherwise the record of a node that has just joined could be mistaken for a
  // stale one.
  const recordedNames = [...(await k3s.records(server)).keys()];
  const repaired = await forgetDeleted(k3s, server, recordedNames);
  const handled = new Set<string>();
  await k3s.until(async () => {
    let silent: K3sNode | undefined;
    for (const node of (await k3s.nodes()).filter(({ name }) => !handled.has(name))) {
      const { name } = node;
      const state = await k3s.state(node);
      if (state === 'silent') {
        silent ??= node;
        continue;
      }
      // `member` means that the node has its data, but is not ready.
      if (state === 'member') {
        // The node may have lost only its password. Without the old secret, k3s stores the node's new password.
        await k3s.run(server, [
          'kubectl',
          '-n',
          'kube-system',
          'delete',
          'secret',
          `${name}.node-password.k3s`,
          '--ignore-not-found',
        ]);
        // A kubelet registers only when it starts.
        if (!recordedNames.includes(name)) await k3s.run(node, ['rejoin']);
      } else if (state !== 'ready') {
        // The node has no data, or etcd has removed it.
        if (recordedNames.includes(name)) await k3s.run(server, ['forget', name]);
        if (state === 'removed') await k3s.run(node, ['rejoin']);
      }
      if (state !== 'ready') repaired.push(name);
      handled.add(name);
    }
    return silent && startingNodeText(silent);
  });
  await k3s.finish(repaired.length === 0 ? 'nothing to repair' : `repaired ${repaired.join(', ')}`);
}
