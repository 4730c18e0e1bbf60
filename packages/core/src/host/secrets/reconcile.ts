/**
 * Compares a host's seal keys, wraps and decrypted files with the state, and plans the changes. A "wrap" is a secret's
 * data key, encrypted for one reader, such as a host. A "recipient" is the public key that it is encrypted to.
 */

import { carryingVms } from '../../machine/secret/carried.ts';
import { WRAPS_PER_COMMAND } from '../../machine/secret/commands.ts';
import { canOpen, neededKeys, type Reader, secretsToRewrap } from '../../machine/secret/readers.ts';
import { secretUses } from '../../machine/secret/uses.ts';
import type { ClusterState } from '../../machine/state/state.ts';
import type { Host } from '../../model/host/host.ts';
import { isExpectedOn } from '../../model/move/move.ts';
import { isForHost, SEAL_KEYS_MAX, type Secret } from '../../model/secret/secret.ts';
import { isHalted } from '../../model/vm/vm.ts';
import type { FoundSecrets, SecretAction, WrapOrder, Wrapped } from '../../ports/secrets.ts';

/** What the reconciler knows. */
export interface SecretsView {
  readonly state: ClusterState;
  /** Whether the state was confirmed to be current. */
  readonly current: boolean;
  readonly host: Host;
  readonly found: FoundSecrets;
  /** Set once an API request has asked for a seal key. `replaces` names a key that must not stay the newest. */
  readonly keyRequest: { readonly replaces: string | undefined } | undefined;
  /** By host id: the last recipient for which no wrap could be made. */
  readonly invalid: ReadonlyMap<number, string>;
}

/** All that is left to do. */
export interface SecretsPlan {
  readonly actions: readonly SecretAction[];
  /** The secrets to write as decrypted files. */
  readonly writes: readonly Secret[];
  /** The wraps to make: each order is a secret with the readers that still lack one. */
  readonly orders: readonly WrapOrder[];
  /** The seal keys to report to the cluster. */
  readonly announce?: readonly string[];
}

/** Whether the cluster has secrets, or is about to. */
export function needsKeys(state: ClusterState): boolean {
  return state.table('secret').size > 0 || carryingVms(state).length > 0;
}

/** Whether the host has keys, and the cluster knows exactly these. */
export function isAnnounced(host: Host | undefined, keys: readonly string[]): boolean {
  return host?.sealKeys?.join() === keys.join();
}

/** Returns as many readers as fit into one command, this host first. */
export function firstReaders(hostId: number, readers: readonly Reader[]): Reader[] {
  const ownRank = (reader: Reader): number => Number(reader.hostId === hostId);
  return readers.toSorted((a, b) => ownRank(b) - ownRank(a)).slice(0, WRAPS_PER_COMMAND);
}

/**
 * Drops the new wraps that are no longer wanted. Every member reads the log, so even a wrap that `apply` refuses would
 * be disclosed.
 */
export function stillWanted(newWraps: readonly Wrapped[], orders: readonly WrapOrder[]): Wrapped[] {
  return newWraps.flatMap((one) => {
    const order = orders.find(({ secret }) => secret.name === one.name && secret.valueIndex === one.valueIndex);
    if (order === undefined) return [];
    const isMissing = (wrap: Reader): boolean =>
      order.missing.some(({ hostId, recipient }) => hostId === wrap.hostId && recipient === wrap.recipient);
    return { ...one, wraps: one.wraps.filter(isMissing) };
  });
}

/**
 * Returns the next action on the host's seal keys: read them, create the first, drop unused ones, or add one on
 * request.
 */
function keyAction({ state, host, found: { keys }, keyRequest }: SecretsView): SecretAction | undefined {
  if (keys === undefined) return { type: 'readKeys' };
  if (keys.length === 0) return { type: 'addKey' };
  const needed = neededKeys(state, host.id, keys);
  const recipients = keys.filter((key) => !needed.includes(key));
  if (recipients.length > 0) return { type: 'dropKeys', recipients };
  const mayAddKey = keys.length < SEAL_KEYS_MAX && isAnnounced(host, keys);
  return mayAddKey && keys[0] === keyRequest?.replaces ? { type: 'addKey' } : undefined;
}

/**
 * Returns the secrets to write as files on this host, and the files to delete. This needs no quorum, because the host
 * may need a file to reach its cluster. But a crash can roll the state back, so the files of an earlier n3xd stay as
 * they are until the state is current.
 */
function fileWork({ state, current, host, found }: SecretsView): { writes: Secret[]; unwanted: string[] } {
  const files = new Map(found.files.map(({ name, valueIndex }) => [name, valueIndex]));
  // A file of an earlier n3xd is known by its missing `valueIndex`.
  const mayChange = (name: string): boolean => current || !files.has(name) || files.get(name) !== undefined;
  const wanted = [...state.table('secret').all()].filter((secret) => isForHost(secret, host));
  const names = new Set(wanted.map(({ name }) => name));
  const outdated = wanted.filter(({ name, valueIndex }) => files.get(name) !== valueIndex);
  return {
    writes: outdated.filter((secret) => mayChange(secret.name) && canOpen(host, secret)),
    unwanted: [...files.keys()].filter((name) => !names.has(name) && mayChange(name)),
  };
}

/** Returns the secret disks of VMs that have ended without a stop, and will not start here again. */
function leftoverDisks({ state, host, found }: SecretsView): string[] {
  return found.disks.filter((name) => {
    const vm = state.vm(name);
    return vm === undefined || !isExpectedOn(vm, host.id) || vm.power !== 'running' || isHalted(vm);
  });
}

/** Decides what the host must do about secrets. */
export function reconcileSecrets(view: SecretsView): SecretsPlan {
  const { state, host, found, invalid } = view;
  const { writes, unwanted } = fileWork(view);
  const actions: SecretAction[] = unwanted.length === 0 ? [] : [{ type: 'removeFiles', names: unwanted }];
  const plan = { actions, writes, orders: [] };
  if (!view.current) return plan;
  const disks = leftoverDisks(view);
  if (disks.length > 0) actions.push({ type: 'removeDisks', names: disks });
  if (!needsKeys(state) && view.keyRequest === undefined) return plan;
  const keyChange = keyAction(view);
  if (keyChange !== undefined) actions.push(keyChange);
  if (found.keys === undefined || found.keys.length === 0) return plan;
  // Announce the keys first. Otherwise the host could replace its own wrap with one for a key that it no longer has.
  if (!isAnnounced(host, found.keys)) return { ...plan, announce: found.keys };
  const work = secretsToRewrap(state, host.id, secretUses(state), (one) => invalid.get(one.hostId) !== one.recipient);
  return { ...plan, orders: work.map(({ secret, missing }) => ({ secret, missing: firstReaders(host.id, missing) })) };
}
