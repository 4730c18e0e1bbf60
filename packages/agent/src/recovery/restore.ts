/** `n3xd restore`: creates a new cluster from a backup, on a host that belongs to none. */

import { randomBytes, randomUUID } from 'node:crypto';
import { join } from 'node:path';
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { isPaused } from '@n3x/core/model/cluster/cluster';
import { renew } from '@n3x/core/recovery/renew';
import { namesIn } from '../base/files.ts';
import type { AgentConfig } from '../config/config.ts';
import { readMarker } from '../drivers/microvm/marker.ts';
import { durationText } from './assessment-text.ts';
import { type LoadedBackup, loadBackup, stateOf } from './backup-source.ts';
import { type ConsentFlags, type Console, requireConsent } from './consent.ts';
import { rescueSecrets } from './secrets.ts';
import { openStopped } from './stopped-host.ts';

/** How to restore. */
export interface RestoreOptions extends ConsentFlags {
  readonly config: Pick<AgentConfig, 'name' | 'dataDir' | 'settings' | 'microvm'>;
  readonly file: string;
  /** File with the recovery key for secrets. */
  readonly recoveryKey?: string;
}

/**
 * Checks the backup, explains the plan, asks, and makes this host the first of the restored cluster. Returns the new
 * id.
 */
export async function restore(options: RestoreOptions, console: Console): Promise<string> {
  const { config, file } = options;
  const { name, dataDir } = config;
  const backup = await loadBackup(file);
  const { header } = backup;
  const state = stateOf(backup, file);
  const data = await openStopped(dataDir);
  try {
    const member = data.identity.cluster;
    if (member !== undefined) {
      throw new N3xError(
        ERROR_CODES.alreadyMember,
        `nothing was changed: the host of ${dataDir} is a member of cluster ${member.clusterId}. Restore on a host that belongs to no cluster, or use "n3xd recover" to rebuild this cluster from its own data`,
      );
    }
    const heldBack = await vmsWithoutData(state, config);
    const secrets = await rescueSecrets(state, dataDir, options.recoveryKey);
    console.stdout.write(restoreText(backup, state, config, heldBack) + (secrets?.text ?? ''));
    await requireConsent(console, options, { kind: 'cluster', name: header.clusterName, clusterId: header.clusterId });
    await secrets?.keep();
    const clusterId = randomBytes(16).toString('hex');
    const { hostId, meta, records } = renew(state, {
      clusterId,
      cause: 'restored',
      atMs: Date.now(),
      lastIndex: header.index,
      term: header.term + 1,
      successor: {
        type: 'new',
        host: { name, uid: randomUUID(), peerId: data.identity.peerId, addresses: [], settings: config.settings },
      },
      keepStopped: heldBack,
      secrets: secrets?.rescued,
    });
    await data.becomeMember({ clusterId, hostId, name, peers: [] }, { meta, records });
    console.stdout.write(doneText(clusterId, state, name));
    return clusterId;
  } finally {
    await data.close();
  }
}

/**
 * The uids of the VMs that have files in a state directory. Names would not do, because the backup may know the VMs
 * under earlier ones.
 */
async function uidsIn(stateDir: string): Promise<Set<string | undefined>> {
  const uids = new Set<string | undefined>();
  // Ignore errors, because the directory also holds files and microVMs that n3x does not manage. A VM whose marker
  // (n3x's file with its uid) is unreadable counts as absent.
  for (const name of await namesIn(stateDir))
    uids.add((await readMarker(join(stateDir, name)).catch(() => undefined))?.uid);
  return uids;
}

/**
 * Returns the VMs that must not start on this host, by name, with the reason. When this host takes the place of a
 * former host, those whose files are not in its state directory would start with new, empty disks.
 */
export async function vmsWithoutData(
  state: ClusterState,
  { name, microvm }: RestoreOptions['config'],
): Promise<ReadonlyMap<string, string>> {
  const heldBack = new Map<string, string>();
  const former = state.hostByName(name);
  if (former === undefined) return heldBack;
  const localUids = await uidsIn(microvm.stateDir);
  for (const vm of state.vmsOnHost(former.id)) {
    if (vm.power === 'stopped' || vm.deleting) continue;
    // A VM with created volumes need not be held back, because it never starts without them. Holding it back would stop
    // it, even on a host to which it has moved since the backup.
    if (localUids.has(vm.uid) || vm.volumes?.some(({ created }) => created)) continue;
    heldBack.set(
      vm.name,
      `its files are not on ${name}: copy them back before you start it, or start it as it is, with new, empty disks`,
    );
  }
  return heldBack;
}

/** What a user must check after any restore of this state. */
export function restoreWarnings(state: ClusterState, { madeOn }: LoadedBackup['header']): string[] {
  return [
    state.table('user').size > 0 && 'A backup has no logins and keys: check the grants, then invite the users again.',
    state.cluster?.recoveryRecipient !== undefined &&
      'The recovery key of that time applies again. If you have replaced it since, replace it once more.',
    state.hostByName(madeOn)?.divergence !== undefined &&
      `Warning: the state of ${madeOn} differed from another host's. Prefer a backup from another host or time.`,
  ].filter((line) => line !== false);
}

function restoreText(
  { header }: LoadedBackup,
  state: ClusterState,
  { name, dataDir }: RestoreOptions['config'],
  heldBack: ReadonlyMap<string, string>,
): string {
  const others = [...state.hosts()].filter((host) => host.name !== name).map((host) => host.name);
  const roleText = state.hostByName(name) === undefined ? 'is new in it' : `takes the place of ${name} in it`;
  const lines = [
    `Backup of cluster ${header.clusterName} (${header.clusterId}), made on ${header.madeOn} ${durationText(Date.now() - header.madeAtMs)} ago`,
    `  as of index ${header.index}: ${header.hosts} hosts, ${header.vms} VMs. The backup is complete.`,
    '',
    `This host, ${name}, becomes the only member of a new cluster with these objects, in ${dataDir}; it ${roleText}.`,
    'Changes made after the backup are lost.',
    ...restoreWarnings(state, header),
    others.length === 0
      ? 'The old cluster had no other hosts.'
      : `The other hosts (${others.join(', ')}) and their VMs show as lost until they join again.`,
    'Restore only if the old cluster is permanently gone. Otherwise both clusters run the same VMs.',
  ];
  if (heldBack.size > 0) {
    lines.push(`Not started, because their files are not on this host: VM ${[...heldBack.keys()].join(', ')}`);
  }
  return `${lines.join('\n')}\n`;
}

function doneText(clusterId: string, state: ClusterState, name: string): string {
  const others = [...state.hosts()].filter((host) => host.name !== name).map((host) => host.name);
  const steps = [
    'systemctl start n3xd, then n3xctl cluster status',
    ...(others.length === 0
      ? []
      : [
          `On each of ${others.join(', ')} that still has its data: n3xctl cluster join TOKEN, with a new token for each host (n3xctl token create)`,
          'For hosts that will never return: n3xctl host delete HOST, then restart or delete their VMs',
        ]),
    ...(isPaused(state.cluster)
      ? ['Unless this is a drill, resume backup schedules and notifications: n3xctl cluster set paused=off']
      : []),
  ];
  return `\nDone. The cluster continues as ${clusterId}.\n\nNext:\n${steps.map((step, i) => `  ${i + 1}. ${step}\n`).join('')}`;
}
