/** A secret in the form for clients. */

import type { SecretView } from '@n3x/core/api/secret-routes';
import { secretsOfTarget } from '@n3x/core/machine/backup/keys';
import { clusterUse } from '@n3x/core/machine/secret/cluster-uses';
import { canOpen, isLocked, isRecoverable } from '@n3x/core/machine/secret/readers';
import { type SecretUses, secretUses } from '@n3x/core/machine/secret/uses';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { isOfProject, type Secret } from '@n3x/core/model/secret/secret';
import { projectOf } from '@n3x/core/model/vm/vm-name';
import { replacementAdvice } from '@n3x/core/notes/cluster-secrets';

/**
 * Builds the view from an explicit list of fields, so that the ciphertext and the encrypted keys (`wraps`) never reach
 * a client.
 */
export function secretView(state: ClusterState, secret: Secret, uses: SecretUses = secretUses(state)): SecretView {
  const { kind, name, version, createdAtMs, setAtMs, modifiedIndex, follow, hosts, exposedBy } = secret;
  const use = clusterUse(state, name);
  return {
    kind,
    name,
    project: projectOf(name),
    version,
    createdAtMs,
    setAtMs,
    modifiedIndex,
    follow,
    hosts,
    exposedBy,
    /** `locked`: no server can open the secret. `exposed`: a removed host could read it. */
    state: isLocked(state, secret) ? 'locked' : exposedBy.length > 0 ? 'exposed' : 'ready',
    vms: (uses.get(name) ?? []).map((vm) => vm.name),
    readers: [...state.hosts()].filter((host) => canOpen(host, secret)).map((host) => host.name),
    ...(exposedBy.length > 0 && { advice: replacementAdvice(state, secret) }),
    ...(use !== undefined && { clusterUse: use }),
    recoverable: isRecoverable(state, secret),
    backupTargets: secret.wraps.flatMap(({ target }) => target ?? []),
  };
}

/**
 * Counts the secrets that a removed host could read. Returns a field for an API response, or no field if there are
 * none.
 */
export function exposedSecretsField(state: ClusterState, host: string): { exposedSecrets?: number } {
  const isExposed = ({ exposedBy }: Secret): boolean => exposedBy.includes(host);
  const { length } = [
    ...[...state.table('secret').all()].filter((one) => isOfProject(one.name) && isExposed(one)),
    ...[...state.table('backuptarget').all()].filter(
      (one) => one.keys?.own.length && secretsOfTarget(state, one).some(isExposed),
    ),
  ];
  return length === 0 ? {} : { exposedSecrets: length };
}
