/**
 * Finds the secrets that lie in a project, but serve the cluster itself: those that hosts get as files, and those of
 * backup targets, channels, BMCs, new machines and k3s. Only admins may read them, change them, or give them to a VM.
 */
import {
  type BackupTarget,
  TARGET_PARTS,
  type TargetPart,
  type TargetSettings,
} from '../../model/backup/backup-target.ts';
import { isDelivered } from '../../model/secret/secret.ts';
import type { ClusterState } from '../state/state.ts';

/**
 * The secret that a path on the hosts may be the file of. Hosts write secrets into the folder `secrets` beside their
 * socket. `/run/secrets` belongs to sops-nix.
 */
function secretAt(path: string | undefined): string | undefined {
  const plain = path?.replace(/\/(?:\.?\/)+/g, '/') ?? '';
  return plain.startsWith('/run/secrets/') ? undefined : /\/secrets\/([^/]+)$/.exec(plain)?.[1];
}

/** The parts of a target whose files are secrets of this cluster. */
export function partsInSecrets(
  state: ClusterState,
  settings: TargetSettings,
): { part: TargetPart; name: string; valueIndex: number }[] {
  return TARGET_PARTS.flatMap((part) => {
    const secret = state.table('secret').get(secretAt(settings[`${part}File`]));
    const isFile = secret !== undefined && (isDelivered(secret) || secret.keyOf !== undefined);
    return isFile ? { part, name: secret.name, valueIndex: secret.valueIndex } : [];
  });
}

/** The backup targets that read a secret as a file, each with the part that the secret is. */
export function targetsUsing(state: ClusterState, name: string): { target: BackupTarget; part: TargetPart }[] {
  return [...state.table('backuptarget').all()].flatMap((target) =>
    partsInSecrets(state, target.settings).flatMap((one) => (one.name === name ? { target, part: one.part } : [])),
  );
}

/** The first channel that reads a secret as a file. The secret may not exist yet. */
export function channelUsing(state: ClusterState, name: string): string | undefined {
  return [...state.table('channel').all()].find(
    ({ settings }) =>
      settings.type !== 'mail' &&
      [settings.urlFile, settings.tokenFile, settings.caFile].some((path) => secretAt(path) === name),
  )?.name;
}

/** The cluster from `n3xctl k3s create` that has this secret as a token. */
export function k3sUsing(state: ClusterState, name: string): string | undefined {
  const k3s = /^(.+)-k3s-(?:server|agent)$/.exec(name)?.[1];
  const servers = state.table('vmset').get(k3s && `${k3s}-server`);
  const isK3s = servers?.revisions.some(({ template }) => template.labels['n3x/k3s-server'] === k3s);
  return isK3s ? k3s : undefined;
}

/** Says in one clause how the cluster itself uses a secret, which may not exist yet. Undefined for a project's own. */
export function clusterUse(state: ClusterState, name: string): string | undefined {
  const secret = state.table('secret').get(name);
  const target = targetsUsing(state, name)[0]?.target.name ?? secret?.keyOf;
  if (target !== undefined) return `secret ${name} opens the backups in target ${target}`;
  if (secret !== undefined && isDelivered(secret)) return `hosts get secret ${name} as a file`;
  const channel = channelUsing(state, name);
  if (channel !== undefined) return `channel ${channel} uses secret ${name}`;
  for (const { powerMethod: method } of state.hosts())
    if (method?.type === 'ipmi' && method.secret === name) return `secret ${name} is the password of a BMC`;
  for (const { files } of state.table('install').all())
    if (Object.values(files).includes(name)) return `a new machine gets secret ${name} as a file`;
  const k3s = k3sUsing(state, name);
  return k3s && `secret ${name} is a token of k3s ${k3s}`;
}
