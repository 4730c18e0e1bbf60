/**
 * Decides who may read a secret. A secret's value is encrypted with a data key, and a "wrap" is that key encrypted for
 * one reader's public key (its "recipient"). Servers use these rules to make wraps, and `apply` uses them to check each
 * wrap. The recovery key and backup targets are readers too, with the `hostId` `NO_HOST_ID`.
 */

import { isActive } from '../../model/backup/backup-job.ts';
import type { Host } from '../../model/host/host.ts';
import { imageState } from '../../model/image/image.ts';
import { moveTargetId } from '../../model/move/move.ts';
import { isCarriedName } from '../../model/secret/carried.ts';
import { isForHost, NO_HOST_ID, readerOf, type Secret, type Wrap } from '../../model/secret/secret.ts';
import type { Vm } from '../../model/vm/vm.ts';
import { declaringHost } from '../deploy/owners.ts';
import { memo } from '../state/memo.ts';
import type { ClusterState } from '../state/state.ts';
import type { SecretUses } from './uses.ts';

/** A host, the recovery key or a backup target, with its newest recipient. */
export type Reader = Omit<Wrap, 'key'>;
type Readable = Pick<Secret, 'name' | 'hosts' | 'wraps' | 'keyOf'>;

function isInRaftGroup({ membership }: Host): boolean {
  return membership === 'voter' || membership === 'learner';
}

const nonAgentHosts = memo((state): readonly Host[] =>
  [...state.hosts()].filter((host) => host.settings.role !== 'agent'),
);

/** The members that read all secrets, so that they can wrap them for others. */
export function secretServers(state: ClusterState): Host[] {
  return nonAgentHosts(state).filter(isInRaftGroup);
}

/** Whether the secret has a wrap for one of the host's keys. */
export function canOpen({ id, sealKeys = [] }: Host, { wraps }: Pick<Secret, 'wraps'>): boolean {
  return wraps.some(({ hostId, recipient }) => hostId === id && sealKeys.includes(recipient));
}

/** Whether no server can open the secret. */
export function isLocked(state: ClusterState, secret: Pick<Secret, 'wraps'>): boolean {
  return !secretServers(state).some((host) => canOpen(host, secret));
}

/** Whether the cluster's recovery key opens the secret. */
export function isRecoverable(state: ClusterState, { wraps }: Secret): boolean {
  return wraps.some(({ hostId, recipient }) => hostId === NO_HOST_ID && recipient === state.cluster?.recoveryRecipient);
}

/** The hosts that have work in a backup target: a job, or a template to restore. */
export function hostsAtWork(state: ClusterState, target: string): number[] {
  const jobs = [...state.table('backup').all()].filter(
    (job) => isActive(job) && [job.target, job.source].includes(target),
  );
  const lostTemplates = [...state.table('image').all()].filter(
    (image) => image.backups?.some((one) => one.target === target) && imageState(image) === 'lost',
  );
  return [...jobs, ...lostTemplates.flatMap(({ copies }) => copies)].map(({ hostId }) => hostId);
}

/** The further readers of a VM's carried secrets: its standby hosts, and the hosts that have read or will read the files. */
function carriers(state: ClusterState, vm: Vm): (Host | undefined)[] {
  const standby = (vm.standbyHosts ?? []).map(({ hostId }) => state.host(hostId));
  return [...standby, state.host(vm.carried?.hostId), declaringHost(state, vm)];
}

/**
 * Returns the hosts that may read a secret: all but agents, the hosts that run or are receiving its VMs, the hosts that
 * it is delivered to, and those that need it for their work in a backup target.
 */
function entitledHosts(state: ClusterState, secret: Readable, uses: SecretUses): Host[] {
  if (secret.hosts === 'all' && secret.keyOf === undefined) return [...state.hosts()];
  const ofVms = new Set((uses.get(secret.name) ?? []).flatMap((vm) => [vm.assignment?.hostId, moveTargetId(vm)]));
  const target = [...state.table('backuptarget').all()].find(({ keys }) => keys?.forAgents === secret.name);
  const atWork = target === undefined ? [] : hostsAtWork(state, target.name);
  const named = secret.hosts === 'all' ? [] : secret.hosts.flatMap((name) => state.hostByName(name) ?? []);
  const others = [
    ...[...ofVms].map((id) => state.host(id)),
    ...(isCarriedName(secret.name) ? (uses.get(secret.name) ?? []).flatMap((vm) => carriers(state, vm)) : []),
    ...atWork.map((id) => state.host(id)),
    ...named.filter((one) => isForHost(secret, one)),
  ];
  return [...new Set([...nonAgentHosts(state), ...others])]
    .filter((host) => host !== undefined)
    .sort((a, b) => a.id - b.id);
}

function isSameReader(one: Reader, other: Reader): boolean {
  return one.hostId === other.hostId && one.target === other.target && one.recipient === other.recipient;
}

/** The backup targets whose keys open the secrets. */
export function targetReaders(state: ClusterState): Reader[] {
  return [...state.table('backuptarget').all()].flatMap(({ name, recipient }) =>
    recipient === undefined ? [] : { hostId: NO_HOST_ID, target: name, recipient },
  );
}

/** Returns the readers that need a new wrap. A lost or leaving host gets none, because it may be compromised. */
export function missingReaders(state: ClusterState, secret: Readable, uses: SecretUses): Reader[] {
  const all = [
    { hostId: NO_HOST_ID, recipient: state.cluster?.recoveryRecipient },
    ...targetReaders(state),
    ...entitledHosts(state, secret, uses)
      .filter(isInRaftGroup)
      .map(({ id, sealKeys }) => ({ hostId: id, recipient: sealKeys?.[0] })),
  ];
  const has = new Map(secret.wraps.map((wrap) => [readerOf(wrap), wrap.recipient]));
  return all.flatMap(({ recipient, ...reader }) =>
    recipient === undefined || has.get(readerOf(reader)) === recipient ? [] : { ...reader, recipient },
  );
}

/**
 * Returns the secret with these wraps added, each replacing its reader's earlier wrap. Their hosts are added to
 * `toldHostIds`, the hosts that could ever read this version.
 */
export function addWraps(secret: Secret, added: readonly Wrap[]): Secret {
  const wraps = [...new Map([...secret.wraps, ...added].map((wrap) => [readerOf(wrap), wrap])).values()];
  const informed = new Set([...secret.toldHostIds, ...added.map(({ hostId }) => hostId)]);
  informed.delete(NO_HOST_ID);
  return { ...secret, wraps, toldHostIds: [...informed] };
}

/**
 * Returns the secret with those offered wraps that it lacks, and without the wraps that are no longer needed. A secret
 * that no server can open keeps all its wraps.
 */
export function rewrapped(state: ClusterState, secret: Secret, offered: readonly Wrap[], uses: SecretUses): Secret {
  const missing = offered.length === 0 ? [] : missingReaders(state, secret, uses);
  const next = addWraps(
    secret,
    offered.filter((wrap) => missing.some((reader) => isSameReader(reader, wrap))),
  );
  // Records the hosts of rejected wraps too. Such a wrap is still in the log, where its host can read it.
  const { toldHostIds } = addWraps(
    secret,
    offered.filter(({ hostId }) => state.host(hostId) !== undefined),
  );
  if (isLocked(state, next)) return { ...next, toldHostIds };
  const kept = new Set([
    NO_HOST_ID,
    ...targetReaders(state).map(readerOf),
    ...entitledHosts(state, secret, uses).map(({ id }) => id),
  ]);
  return { ...next, toldHostIds, wraps: next.wraps.filter((wrap) => kept.has(readerOf(wrap))) };
}

/**
 * Returns the secrets that this server can open and that have missing or surplus wraps, each with the readers that lack
 * one.
 */
export function secretsToRewrap(
  state: ClusterState,
  hostId: number,
  uses: SecretUses,
  isValid: (reader: Reader) => boolean = () => true,
): { secret: Secret; missing: Reader[] }[] {
  const host = secretServers(state).find(({ id }) => id === hostId);
  if (host === undefined) return [];
  return [...state.table('secret').all()].flatMap((secret) => {
    if (!canOpen(host, secret)) return [];
    const missing = missingReaders(state, secret, uses).filter(isValid);
    const isDue = missing.length > 0 || rewrapped(state, secret, [], uses).wraps.length < secret.wraps.length;
    return isDue ? { secret, missing } : [];
  });
}

/**
 * Returns the seal keys that a host must keep, out of those that it holds (`held`, newest first). Once the cluster
 * knows the newest, `apply` accepts no more wraps for the others, so an old key without wraps is never needed again.
 */
export function neededKeys(state: ClusterState, hostId: number, held: readonly string[]): readonly string[] {
  if (held.length < 2 || state.host(hostId)?.sealKeys?.[0] !== held[0]) return held;
  const wraps = [...state.table('secret').all()].flatMap((secret) =>
    secret.wraps.filter((one) => one.hostId === hostId),
  );
  return held.filter((one, at) => at === 0 || wraps.some(({ recipient }) => recipient === one));
}
