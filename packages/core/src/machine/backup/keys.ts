/**
 * The keys and logins that backup targets keep. Their values are in secrets that belong to no project. Such a secret never
 * changes: a target gets a new one in the entry that also changes its settings. The secret of a removed target stays,
 * because its backups do.
 */
import { ERROR_CODES } from '../../base/errors.ts';
import type { BackupTarget, TargetKeys, TargetSettings } from '../../model/backup/backup-target.ts';
import { EXPOSED_BY_MAX, isTargetSecret, type Secret } from '../../model/secret/secret.ts';
import { inForce } from '../in-force.ts';
import { partsInSecrets } from '../secret/cluster-uses.ts';
import type { NewTargetSecret } from '../secret/commands.ts';
import { isLocked, missingReaders, rewrapped } from '../secret/readers.ts';
import { same } from '../state/difference.ts';
import type { ClusterState } from '../state/state.ts';
import type { Transaction } from '../state/transaction.ts';
import { done, no, notFound, unchanged, type Verdict } from '../verdict.ts';
import type { BackupCommand } from './commands.ts';

/** Maximum number of secrets that were stored for a target that was then never added. They open no backup. */
const UNCLAIMED_MAX = 16;
/** Maximum number of secrets of targets, including those of removed targets. */
const TARGET_SECRETS_MAX = 256;

/** The answer to a change of keys that was prepared for another state. */
export function keysChangedMeanwhile(name: string): Verdict {
  const message = `the keys of backup target ${name} changed at the same time, and nothing was done: send a new request`;
  return no(ERROR_CODES.conflict, message, { name });
}

/** The private parts of a target whose files are delivered secrets. The target keeps copies of them. */
export function partsToCopy(state: ClusterState, settings: TargetSettings): TargetKeys['copied'] {
  return partsInSecrets(state, settings).filter(({ part }) => part !== 'ca' && part !== 'knownHosts');
}

/** The secrets in which a target keeps its keys. */
export function secretsOfTarget(state: ClusterState, { keys }: BackupTarget): Secret[] {
  return [keys?.secret, keys?.forAgents].flatMap((name) => state.table('secret').get(name) ?? []);
}

/** The secrets of removed targets, and of targets that were never added. The newest comes first. */
export function unusedKeys(state: ClusterState): Secret[] {
  const used = [...state.table('backuptarget').all()].flatMap(({ keys }) => [keys?.secret, keys?.forAgents]);
  return [...state.table('secret').all()]
    .filter(({ name }) => isTargetSecret(name) && !used.includes(name))
    .sort((a, b) => b.valueIndex - a.valueIndex);
}

/** Whether the cluster has an agent host, which needs its own password for each repository. */
export function hasAgents(state: ClusterState): boolean {
  return [...state.hosts()].some(({ settings }) => settings.role === 'agent');
}

/**
 * What the leader must do next about the keys of a target.
 * - `renew`: copy the delivered secrets that it names, or give agent hosts their password.
 * - `retire`: store a state that the new key opens, and then take the former keys out of the repository. That waits until
 *   somebody has read the new key, and until that key opens all secrets.
 */
export function dueKeyWork(
  state: ClusterState,
  { name, settings, keys }: BackupTarget,
): 'renew' | 'retire' | undefined {
  if (!inForce(state, 9)) return undefined;
  if (!same(keys?.copied ?? [], partsToCopy(state, settings))) return 'renew';
  if (keys === undefined) return undefined;
  if (keys.forAgents === undefined && hasAgents(state)) return 'renew';
  if (keys.retiring === undefined || keys.unseen) return undefined;
  const lacksWrap = (secret: Secret): boolean =>
    !isLocked(state, secret) && missingReaders(state, secret, new Map()).some(({ target }) => target === name);
  return [...state.table('secret').all()].some(lacksWrap) ? undefined : 'retire';
}

function newSecret(tx: Transaction, { name, sealed, wraps }: NewTargetSecret): Secret {
  const { index, atMs } = tx;
  const bare: Secret = {
    kind: 'secret',
    name,
    version: 1,
    createdAtMs: atMs,
    setAtMs: atMs,
    modifiedIndex: index,
    changedIndex: index,
    valueIndex: index,
    follow: 'none',
    hosts: [],
    sealed,
    wraps: [],
    toldHostIds: [],
    exposedBy: [],
  };
  return rewrapped(tx.state, bare, wraps, new Map());
}

/** Whether a new secret has a free name, and a server can open it. */
function isStorable(state: ClusterState, secret: Secret): boolean {
  return state.table('secret').get(secret.name) === undefined && !isLocked(state, secret);
}

/** Applies `backupKeysStore`. */
export function applyKeysStore(tx: Transaction, { target, value }: BackupCommand<'backupKeysStore'>): Verdict {
  const { state } = tx;
  const secret = newSecret(tx, value);
  if (!isStorable(state, secret)) return keysChangedMeanwhile(target);
  if ([...state.table('secret').all()].filter(({ name }) => isTargetSecret(name)).length >= TARGET_SECRETS_MAX) {
    const message = `the cluster keeps ${TARGET_SECRETS_MAX} keys of present and removed targets, which is its limit: use --key-file with a file of your own`;
    return no(ERROR_CODES.refused, message);
  }
  const unclaimed = unusedKeys(state).filter(({ keyOf }) => keyOf === undefined);
  for (const old of unclaimed.slice(UNCLAIMED_MAX - 1)) tx.delete(old);
  tx.put(secret);
  return done();
}

/** Marks the secrets that a target has begun to use. */
export function claimKeys(tx: Transaction, target: string, { secret, copied }: TargetKeys): void {
  for (const name of [secret, ...copied.map((one) => one.name)]) {
    const found = tx.state.table('secret').get(name);
    if (found !== undefined && found.keyOf !== target) tx.put({ ...found, keyOf: target });
  }
}

/** Deletes a secret that no target uses any more. One that no server can open stays, because nothing has copied it. */
export function dropKeys(tx: Transaction, name: string | undefined): void {
  const secret = unusedKeys(tx.state).find((one) => one.name === name);
  if (secret !== undefined && !isLocked(tx.state, secret)) tx.delete(secret);
}

/** Applies `backupTargetKeys` and `backupKeysRenew`. */
export function applyTargetKeys(
  tx: Transaction,
  { name, draft }: BackupCommand<'backupTargetKeys' | 'backupKeysRenew'>,
): Verdict {
  const { state } = tx;
  const before = state.table('backuptarget').get(name);
  if (before === undefined) return notFound('backuptarget', name);
  const { recipient, keyFailure: _, ...target } = before;
  const { base, settings, keys, values } = draft;
  const secrets = values.map((value) => newSecret(tx, value));
  const isPreparedForThis =
    same(
      [base.settings, base.keys ?? null, base.recipient ?? null],
      [before.settings, before.keys ?? null, recipient ?? null],
    ) &&
    settings.repository === before.settings.repository &&
    same(
      secrets.map((one) => one.name),
      [keys.secret, keys.forAgents ?? []].flat(),
    );
  if (!isPreparedForThis || !secrets.every((one) => isStorable(state, one))) return keysChangedMeanwhile(name);
  // Whoever knew the key still knows it.
  const known = draft.isNewKey ? [] : secretsOfTarget(state, before);
  const exposedBy = [...new Set(known.flatMap((one) => one.exposedBy))].slice(-EXPOSED_BY_MAX);
  for (const secret of secrets) {
    const toldHostIds = [...new Set([secret, ...known].flatMap((one) => one.toldHostIds))];
    tx.put({ ...secret, exposedBy, toldHostIds });
  }
  tx.put({ ...target, settings, keys, ...(draft.recipient !== undefined && { recipient: draft.recipient }) });
  claimKeys(tx, name, keys);
  dropKeys(tx, before.keys?.secret);
  dropAgentKeys(tx, before);
  tx.event(
    { kind: 'backuptarget', name },
    'Updated',
    draft.isNewKey ? 'has a new key' : 'has stored its key and login',
  );
  return done();
}

/** Deletes the secret that a target had for agent hosts. It can be made again. */
export function dropAgentKeys(tx: Transaction, { keys }: BackupTarget): void {
  const secret = tx.state.table('secret').get(keys?.forAgents);
  if (secret !== undefined) tx.delete(secret);
}

/** Applies `backupKeysReport`. A report on other keys than the present ones is ignored. */
export function applyKeysReport(tx: Transaction, { name, secret, report }: BackupCommand<'backupKeysReport'>): Verdict {
  const before = tx.state.table('backuptarget').get(name);
  if (before === undefined || before.keys?.secret !== secret) return unchanged();
  const next = { ...before };
  if (report.type === 'failed') next.keyFailure = report.message;
  else if (before.keys !== undefined) {
    const { unseen, retiring, ...keys } = before.keys;
    if (report.type === 'seen') next.keys = { ...keys, ...(retiring !== undefined && { retiring }) };
    else if (retiring !== undefined && unseen === undefined) {
      next.keys = keys;
      delete next.keyFailure;
      if (retiring > 0) tx.event({ kind: 'backuptarget', name }, 'Updated', 'its former key no longer opens it');
    }
  }
  if (same(before, next)) return unchanged();
  tx.put(next);
  return done();
}
