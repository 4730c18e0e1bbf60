/** Who may read a secret. Servers use these rules to make wraps, and `apply` uses them to check each wrap. */

import type { Host } from '../../model/host/host.ts';
import { moveTargetId } from '../../model/move/move.ts';
import { RECOVERY, readerOf, type Secret, type Wrap } from '../../model/secret/secret.ts';
import { memo } from '../state/memo.ts';
import type { ClusterState } from '../state/state.ts';
import type { SecretUses } from './uses.ts';

/** A host, the recovery key or a backup target, with its newest recipient. */
export type Reader = Omit<Wrap, 'key'>;
type Readable = Pick<Secret, 'name' | 'hosts' | 'wraps'>;

function isInGroup({ membership }: Host): boolean {
  return membership === 'voter' || membership === 'learner';
}

const allButAgents = memo((state): readonly Host[] =>
  [...state.hosts()].filter((host) => host.settings.role !== 'agent'),
);

/** The members that read all secrets, so that they can wrap them for others. */
export function servers(state: ClusterState): Host[] {
  return allButAgents(state).filter(isInGroup);
}

/** Whether the secret has a wrap for one of the host's keys. */
export function canOpen({ id, sealKeys = [] }: Host, { wraps }: Pick<Secret, 'wraps'>): boolean {
  return wraps.some(({ hostId, recipient }) => hostId === id && sealKeys.includes(recipient));
}

/** Whether no server can open it. */
export function isLocked(state: ClusterState, secret: Pick<Secret, 'wraps'>): boolean {
  return !servers(state).some((host) => canOpen(host, secret));
}

/** Whether the cluster's recovery key opens it. */
export function isRecoverable(state: ClusterState, { wraps }: Secret): boolean {
  return wraps.some(({ hostId, recipient }) => hostId === RECOVERY && recipient === state.cluster?.recoveryRecipient);
}

function entitled(state: ClusterState, secret: Readable, uses: SecretUses): Host[] {
  if (secret.hosts === 'all') return [...state.hosts()];
  const ofVms = new Set((uses.get(secret.name) ?? []).flatMap((vm) => [vm.assignment?.hostId, moveTargetId(vm)]));
  const others = [...[...ofVms].map((id) => state.host(id)), ...secret.hosts.map((name) => state.hostByName(name))];
  return [...new Set([...allButAgents(state), ...others])]
    .filter((host) => host !== undefined)
    .sort((a, b) => a.id - b.id);
}

function isSameReader(one: Reader, other: Reader): boolean {
  return one.hostId === other.hostId && one.target === other.target && one.recipient === other.recipient;
}

/** The backup targets whose keys open the secrets. */
export function targetReaders(state: ClusterState): Reader[] {
  return [...state.table('backuptarget').all()].flatMap(({ name, recipient }) =>
    recipient === undefined ? [] : { hostId: RECOVERY, target: name, recipient },
  );
}

/** The readers that need a wrap. A lost or leaving host gets no new one, because it may be in other hands. */
export function missingReaders(state: ClusterState, secret: Readable, uses: SecretUses): Reader[] {
  const all = [
    { hostId: RECOVERY, recipient: state.cluster?.recoveryRecipient },
    ...targetReaders(state),
    ...entitled(state, secret, uses)
      .filter(isInGroup)
      .map(({ id, sealKeys }) => ({ hostId: id, recipient: sealKeys?.[0] })),
  ];
  const has = new Map(secret.wraps.map((wrap) => [readerOf(wrap), wrap.recipient]));
  return all.flatMap(({ recipient, ...reader }) =>
    recipient === undefined || has.get(readerOf(reader)) === recipient ? [] : { ...reader, recipient },
  );
}

/** The secret with these wraps in the place of their readers' earlier ones. */
export function addWraps(secret: Secret, added: readonly Wrap[]): Secret {
  const wraps = [...new Map([...secret.wraps, ...added].map((wrap) => [readerOf(wrap), wrap])).values()];
  const informed = new Set([...secret.toldHostIds, ...added.map(({ hostId }) => hostId)]);
  informed.delete(RECOVERY);
  return { ...secret, wraps, toldHostIds: [...informed] };
}

/** The secret with the offered wraps that are missing, and without unneeded ones. A locked secret keeps all its wraps. */
export function rewrapped(state: ClusterState, secret: Secret, offered: readonly Wrap[], uses: SecretUses): Secret {
  const missing = offered.length === 0 ? [] : missingReaders(state, secret, uses);
  const next = addWraps(
    secret,
    offered.filter((wrap) => missing.some((reader) => isSameReader(reader, wrap))),
  );
  // A wrap that came too late is still in the log, where its host can read it.
  const { toldHostIds } = addWraps(
    secret,
    offered.filter(({ hostId }) => state.host(hostId) !== undefined),
  );
  if (isLocked(state, next)) return { ...next, toldHostIds };
  const kept = new Set([
    RECOVERY,
    ...targetReaders(state).map(readerOf),
    ...entitled(state, secret, uses).map(({ id }) => id),
  ]);
  return { ...next, toldHostIds, wraps: next.wraps.filter((wrap) => kept.has(readerOf(wrap))) };
}

/** The work of a server: the secrets that it can open and whose wraps are not as they should be. */
export function wrapWork(
  state: ClusterState,
  hostId: number,
  uses: SecretUses,
  isValid: (reader: Reader) => boolean = () => true,
): { secret: Secret; missing: Reader[] }[] {
  const host = servers(state).find(({ id }) => id === hostId);
  if (host === undefined) return [];
  return [...state.table('secret').all()].flatMap((secret) => {
    if (!canOpen(host, secret)) return [];
    const missing = missingReaders(state, secret, uses).filter(isValid);
    const isDue = missing.length > 0 || rewrapped(state, secret, [], uses).wraps.length < secret.wraps.length;
    return isDue ? { secret, missing } : [];
  });
}

/**
 * The keys that a host must keep. `held` has its newest key first. Once the cluster knows the newest, `apply` takes
 * no more wraps for the others. So a key without wraps is never needed again.
 */
export function neededKeys(state: ClusterState, hostId: number, held: readonly string[]): readonly string[] {
  if (held.length < 2 || state.host(hostId)?.sealKeys?.[0] !== held[0]) return held;
  const wraps = [...state.table('secret').all()].flatMap((secret) =>
    secret.wraps.filter((one) => one.hostId === hostId),
  );
  return held.filter((one, at) => at === 0 || wraps.some(({ recipient }) => recipient === one));
}
