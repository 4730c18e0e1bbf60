/** Builds the needs (required permissions) for the secrets that lie in a project, but serve the cluster itself. */
import { clusterUse } from '../machine/secret/cluster-uses.ts';
import { secretsOf } from '../machine/secret/uses.ts';
import { same } from '../machine/state/difference.ts';
import type { ClusterState } from '../machine/state/state.ts';
import type { VmSpec } from '../model/vm/vm.ts';
import { projectOf } from '../model/vm/vm-name.ts';
import type { Need } from './decide.ts';

/** The permission that marks an admin in all matters of a secret. */
export function deliverNeed(name: string): Need {
  return { action: 'secret.deliver', name, project: projectOf(name) };
}

/** Returns the further need for reading, changing or using a secret. A project's own secret has none. */
export function clusterSecretNeeds(state: ClusterState, name: string): Need[] {
  const use = clusterUse(state, name);
  return use === undefined ? [] : [{ ...deliverNeed(name), because: `It is the cluster's own secret: ${use}` }];
}

/**
 * Returns the needs for the cluster's secrets in the spec of the VM or set `name`. With `before`, its present spec, it
 * keeps those that it has, unless its guest changes: a new ssh key or module would read them.
 */
export function specSecretNeeds(state: ClusterState, name: string, spec: VmSpec, before?: VmSpec): Need[] {
  if (spec.secrets === undefined) return [];
  const kept = before !== undefined && same(before.source, spec.source) ? secretsOf(name, before) : [];
  return secretsOf(name, spec).flatMap((secret) => (kept.includes(secret) ? [] : clusterSecretNeeds(state, secret)));
}
