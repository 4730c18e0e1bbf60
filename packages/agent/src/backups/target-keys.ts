/**
 * Prepares the keys of new targets, and changes of keys. Only servers do that. A key goes into the log only after it has
 * opened the repository, and a generated key is in the log before its repository exists.
 */
import { randomBytes, randomUUID } from 'node:crypto';
import { N3xError } from '@n3x/core/base/errors';
import type { BackupCommand } from '@n3x/core/machine/backup/commands';
import { partsToCopy, unusedKeys } from '@n3x/core/machine/backup/keys';
import type { Command } from '@n3x/core/machine/command';
import type { NewTargetSecret } from '@n3x/core/machine/secret/commands';
import { canOpen, isLocked, missingReaders } from '@n3x/core/machine/secret/readers';
import { same } from '@n3x/core/machine/state/difference';
import type { ClusterState } from '@n3x/core/machine/state/state';
import {
  type BackupTarget,
  TARGET_PARTS,
  type TargetKeys,
  type TargetSettings,
} from '@n3x/core/model/backup/backup-target';
import { readFile } from '../base/disk.ts';
import { seal, stretchedKey } from '../secrets/cipher.ts';
import type { Keyring } from '../secrets/keyring.ts';
import type { Limits } from '../secrets/secrets-host.ts';
import { masterHash, masterKeyOf, secretsKey } from './cluster-state.ts';
import { lockedKeysError } from './keys/key-files.ts';
import {
  decodeKeys,
  encodeKeys,
  FORMER_KEYS_MAX,
  randomKey,
  type StoredKeys,
  type TargetValues,
  trimmedKey,
} from './keys/stored-keys.ts';
import type { Target } from './keys/target.ts';
import { addPassword, type Opener, passwordId, removePassword } from './passwords.ts';
import type { Restic } from './restic.ts';
import { hasProblem } from './restic-error.ts';

/** What the work on keys needs of its server. */
export interface KeyWork {
  readonly hostId: number;
  readonly keyring: Keyring;
  readonly limits: Limits;
  state(): ClusterState;
  restic(target: Target): Restic;
  /** Proposes a command in the host's own name. */
  command(command: Command, options: Limits & { readonly requestId: string }): Promise<unknown>;
}

/** A change of a target's keys. */
export interface KeyChange {
  /** The new settings. A part with a file is no longer the target's own. */
  readonly settings?: TargetSettings;
  /** New parts for the target to keep. */
  readonly values?: TargetValues;
  /** Whether the key opens the cluster's secrets. By default that stays as it is. */
  readonly secrets?: boolean | undefined;
  /** A key to add to the repository, in the place of the present one. `isGenerated`: no user has seen it. */
  readonly rotation?: { readonly key: Buffer; readonly isGenerated: boolean };
  /** The values are those that `cluster restore` was given. The repository needs no new state for them. */
  readonly isRestored?: boolean;
  /** Also prepares the login of agent hosts. */
  readonly forAgents?: boolean;
}

type AddDraft = NonNullable<BackupCommand<'backupTargetAdd'>['draft']>;
type KeysDraft = BackupCommand<'backupTargetKeys'>['draft'];

/** Proposes a command of the host, and waits for its result. */
export async function propose(work: Pick<KeyWork, 'command' | 'limits'>, command: Command): Promise<void> {
  const { timeoutMs, signal } = work.limits;
  await work.command(command, { timeoutMs, signal, requestId: `keys.${randomUUID()}` });
}

/** The content of a target's secret. Undefined if there is none, or no server can open it. */
export async function storedKeys(
  work: Pick<KeyWork, 'state' | 'keyring'>,
  name: string | undefined,
): Promise<StoredKeys | undefined> {
  const secret = work.state().table('secret').get(name);
  return secret === undefined || isLocked(work.state(), secret)
    ? undefined
    : decodeKeys(await work.keyring.open(secret));
}

async function sealKeys({ keyring, state, limits }: KeyWork, stored: StoredKeys): Promise<NewTargetSecret> {
  await keyring.announce(limits);
  const name = `_target.${randomBytes(8).toString('hex')}`;
  const { sealed, dataKey } = seal(state().cluster?.id ?? '', name, 1, encodeKeys(stored));
  const readers = missingReaders(state(), { name, hosts: [], wraps: [] }, new Map());
  return { name, sealed, wraps: await keyring.wrapFor(dataKey, readers) };
}

/** The values that a target with these settings holds: those of `own` that have no file, and its delivered secrets. */
async function heldValues(work: KeyWork, settings: TargetSettings, given: TargetValues) {
  const own = TARGET_PARTS.filter((part) => given[part] !== undefined && settings[`${part}File`] === undefined);
  const values: TargetValues = Object.fromEntries(own.map((part) => [part, given[part]]));
  const copied = partsToCopy(work.state(), settings);
  for (const { part, name } of copied) {
    const secret = work.state().table('secret').get(name);
    if (secret !== undefined) values[part] = await work.keyring.open(secret);
  }
  if (values.key !== undefined) values.key = trimmedKey(values.key);
  return { own, copied, values };
}

function opener(work: KeyWork, target: Target): Opener {
  return (key) => work.restic({ ...target, values: { ...target.values, key } });
}

async function agentPassword(key: Buffer, master: Buffer): Promise<Buffer> {
  return Buffer.from((await stretchedKey(key, master, 'agents')).toString('hex'));
}

/** The keys that the cluster has kept for a repository without a target, newest first. */
async function keptKeys(work: KeyWork, repository: string) {
  const kept: (StoredKeys & { readonly name: string; readonly wasUsed: boolean })[] = [];
  const host = work.state().host(work.hostId);
  for (const secret of unusedKeys(work.state())) {
    const stored = host !== undefined && canOpen(host, secret) ? await storedKeys(work, secret.name) : undefined;
    if (stored?.repository === repository)
      kept.push({ ...stored, name: secret.name, wasUsed: secret.keyOf !== undefined });
  }
  return kept;
}

/**
 * Finds the kept keys that open the repository of a target without a key. Returns undefined if there is no repository
 * yet, and rejects if there is one that no kept key opens.
 */
async function keysThatOpen(work: KeyWork, { name, settings }: Target, given: TargetValues) {
  const kept = (await keptKeys(work, settings.repository)).filter(({ values }) => values.key !== undefined);
  try {
    for (const one of kept) {
      const { values } = await heldValues(work, settings, { ...one.values, ...given });
      if ((await passwordId(work.restic({ name, settings, values }))) !== undefined) return one;
    }
    const { values } = await heldValues(work, settings, { ...given, key: randomKey() });
    await passwordId(work.restic({ name, settings, values }));
  } catch (error) {
    if (hasProblem(error, 'missing')) return undefined;
    throw error;
  }
  const message = `there is a repository at ${settings.repository}, and the cluster has no key for it: give its password with --key FILE`;
  throw new N3xError('N3X_REFUSED', message);
}

/** Opens or creates the repository of a new target, and stores its keys. Returns the draft for `backupTargetAdd`. */
export async function prepareTarget(
  work: KeyWork,
  { name, settings }: Target,
  given: TargetValues,
  opensSecrets: boolean,
): Promise<{ draft: AddDraft; isNewRepository: boolean }> {
  const lacksKey = settings.keyFile === undefined && given.key === undefined;
  const found = lacksKey ? await keysThatOpen(work, { name, settings }, given) : undefined;
  const generated = lacksKey && found === undefined ? { key: randomKey() } : undefined;
  const { own, copied, values } = await heldValues(work, settings, { ...found?.values, ...generated, ...given });
  // A key that is given again takes over the former keys that were kept with it.
  const kept =
    found ??
    (await keptKeys(work, settings.repository)).find((one) => values.key && one.values.key?.equals(values.key));
  const value = await sealKeys(work, { repository: settings.repository, values, former: kept?.former ?? [] });
  const store = () => propose(work, { type: 'backupKeysStore', target: name, value });
  const restic = work.restic({ name, settings, values });
  if (generated !== undefined) await store();
  const isNewRepository = await restic.openOrCreate();
  const master = await masterKeyOf(restic);
  if (generated === undefined) await store();
  const keys: TargetKeys = {
    secret: value.name,
    masterHash: masterHash(master),
    own,
    copied,
    ...(lacksKey && { unseen: true }),
  };
  const draft: AddDraft = {
    keys,
    ...(opensSecrets && { recipient: (await secretsKey(master, values.key)).recipient }),
    ...(kept !== undefined && kept === found && { replaces: kept.name }),
  };
  return { draft, isNewRepository };
}

/** Adds the new key of a rotation to the repository. Refuses a key that the leader may be about to remove. */
async function addNewKey(work: KeyWork, target: Target, key: Buffer, used: readonly Buffer[]): Promise<void> {
  if (used.some((one) => one.equals(key)))
    throw new N3xError('N3X_REFUSED', `backup target ${target.name} has had this key before: give it a new one`);
  await addPassword(work.restic(target), opener(work, target), key);
}

/**
 * Refuses the way back to a key that a rotation has replaced. It still opens the repository, but the leader may be
 * removing it at this moment.
 */
async function refuseRetiringKey(
  work: KeyWork,
  target: BackupTarget,
  stored: StoredKeys,
  tried: Target,
): Promise<void> {
  const retiring = stored.former.slice(0, target.keys?.retiring ?? 0);
  const { name, settings, values = {} } = tried;
  if (retiring.length === 0) return;
  const key = values.key ?? (settings.keyFile && trimmedKey(await readFile(settings.keyFile)));
  if (!key || !retiring.some((one) => one.equals(key))) return;
  // The leader can remove nothing without the present key.
  if ((await passwordId(opener(work, tried)(stored.values.key ?? key))) === undefined) return;
  const message = `a rotation has replaced this key of backup target ${name}, and n3x removes it from the repository: \`n3xctl backup target key ${name}\` prints the present one`;
  throw new N3xError('N3X_REFUSED', message);
}

/** The former keys after the key `old` has become `key`, and how many of them must leave the repository. */
function keyHistory(
  { keys }: BackupTarget,
  earlier: readonly Buffer[],
  old: Buffer | undefined,
  change: KeyChange,
  key?: Buffer,
) {
  if (old === undefined || key?.equals(old)) return { former: earlier, retiring: keys?.retiring, isNewKey: false };
  const former = [old, ...earlier.filter((one) => !key?.equals(one))].slice(0, FORMER_KEYS_MAX);
  if (change.isRestored) return { former, retiring: undefined, isNewKey: false };
  // Only a rotation removes passwords. An admin who gives another one manages the repository's passwords by hand.
  const retiring = change.rotation === undefined ? 0 : Math.min(FORMER_KEYS_MAX, (keys?.retiring ?? 0) + 1);
  return { former, retiring, isNewKey: true };
}

/**
 * Tries a change on the repository, and returns the draft of its command, and whether that changes nothing. A rotation adds the new key there. The present
 * key stays valid, so the draft may be dropped.
 */
export async function prepareChange(
  work: KeyWork,
  target: BackupTarget,
  change: KeyChange,
  presentKey?: Buffer,
): Promise<{ draft: KeysDraft; isSame: boolean }> {
  const { name, keys: before } = target;
  const { rotation } = change;
  const stored = await storedKeys(work, before?.secret);
  const kept = Object.fromEntries((before?.own ?? []).map((part) => [part, stored?.values[part]]));
  let settings = change.settings ?? target.settings;
  let held = await heldValues(work, settings, { ...kept, ...change.values });
  if (settings.keyFile === undefined && held.values.key === undefined) throw lockedKeysError(name);
  let old = stored?.values.key;
  if (rotation !== undefined) {
    old = held.values.key ?? presentKey;
    await addNewKey(
      work,
      { name, settings, values: held.values },
      rotation.key,
      [old ?? [], stored?.former ?? []].flat(),
    );
    const { keyFile: _, ...withoutFile } = settings;
    settings = withoutFile;
    held = await heldValues(work, settings, { ...kept, key: rotation.key });
  }
  const { own, copied, values } = held;
  const { repository } = settings;
  const tried = { name, settings, values };
  const master = await masterKeyOf(work.restic(tried));
  if (stored !== undefined && !change.isRestored) await refuseRetiringKey(work, target, stored, tried);
  const { former, retiring, isNewKey } = keyHistory(target, stored?.former ?? [], old, change, values.key);
  const secret = await sealKeys(work, { repository, values, former });
  const forAgents = change.forAgents ? await agentKeys(work, tried, master) : undefined;
  const unseen = isNewKey ? rotation?.isGenerated : before?.unseen && !change.isRestored;
  const keys: TargetKeys = {
    secret: secret.name,
    masterHash: masterHash(master),
    own,
    copied,
    ...(forAgents !== undefined && { forAgents: forAgents.name }),
    ...(unseen && { unseen }),
    ...(retiring !== undefined && { retiring }),
  };
  const opensSecrets = change.secrets ?? target.recipient !== undefined;
  const draft: KeysDraft = {
    base: {
      settings: target.settings,
      ...(before && { keys: before }),
      ...(target.recipient && { recipient: target.recipient }),
    },
    settings,
    keys,
    ...(opensSecrets && { recipient: (await secretsKey(master, values.key)).recipient }),
    values: forAgents === undefined ? [secret] : [secret, forAgents],
    isNewKey,
  };
  const isSame =
    stored !== undefined &&
    encodeKeys(stored).equals(encodeKeys({ repository, values, former })) &&
    same(
      [settings, own, copied, keys.masterHash],
      [target.settings, before?.own, before?.copied, before?.masterHash],
    ) &&
    draft.recipient === target.recipient;
  return { draft, isSame };
}

/** Adds the password of agent hosts to the repository, and seals it with the login. */
async function agentKeys(
  work: KeyWork,
  target: Required<Omit<Target, 'keys'>>,
  master: Buffer,
): Promise<NewTargetSecret> {
  const { key, ...login } = target.values;
  const password = key && (await agentPassword(key, master));
  if (password !== undefined) await addPassword(work.restic(target), opener(work, target), password);
  const values = { ...login, ...(password && { key: password }) };
  return await sealKeys(work, { repository: target.settings.repository, values, former: [] });
}

/** Removes the passwords of the keys that a rotation has replaced: the keys themselves, and those of agent hosts. */
export async function removeFormerKeys(work: KeyWork, { name, settings, keys }: BackupTarget): Promise<void> {
  if (!keys?.retiring) return;
  const stored = await storedKeys(work, keys.secret);
  if (stored === undefined) throw lockedKeysError(name);
  const target = { name, settings, values: stored.values };
  const restic = work.restic(target);
  const master = await masterKeyOf(restic);
  for (const key of stored.former.slice(0, keys.retiring)) {
    for (const password of [key, await agentPassword(key, master)])
      await removePassword(restic, opener(work, target), password);
  }
}
