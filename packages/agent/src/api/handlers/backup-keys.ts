/** Handlers that show and rotate the keys of backup targets, and the work on keys that other handlers share. */
import type { RouteBody, RouteResult } from '@n3x/core/api/routes';
import { describeError, N3xError } from '@n3x/core/base/errors';
import { firstFew } from '@n3x/core/base/first-few';
import { type BackupCommand, FOUND_MAX } from '@n3x/core/machine/backup/commands';
import { lastBackupsIn } from '@n3x/core/machine/backup/found';
import { partsToCopy, unusedKeys } from '@n3x/core/machine/backup/keys';
import { isOwn } from '@n3x/core/machine/backup/stored';
import { inForce } from '@n3x/core/machine/in-force';
import { targetsUsing } from '@n3x/core/machine/secret/cluster-uses';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { type BackupTarget, TARGET_PARTS, type TargetSettings } from '@n3x/core/model/backup/backup-target';
import { isPaused } from '@n3x/core/model/cluster/cluster';
import { type Note, noteFields } from '@n3x/core/model/note';
import { knownValueNotes } from '@n3x/core/notes/cluster-secrets';
import { listFor } from '../../backups/catalog.ts';
import { masterKeyOf, secretsKey } from '../../backups/cluster-state.ts';
import { checkTargetFiles, parseVariables } from '../../backups/credentials.ts';
import { lockedKeysError } from '../../backups/keys/key-files.ts';
import { randomKey, type TargetValues, trimmedKey } from '../../backups/keys/stored-keys.ts';
import type { Target } from '../../backups/keys/target.ts';
import { hasProblem, ResticError } from '../../backups/restic-error.ts';
import {
  type KeyChange,
  type KeyWork,
  prepareChange,
  prepareTarget,
  propose,
  storedKeys,
} from '../../backups/target-keys.ts';
import { readFile } from '../../base/disk.ts';
import type { Call, SlowCall } from '../calls/call.ts';
import { serverKeyring } from '../calls/server-keyring.ts';
import { knownObject } from '../calls/unknown-object.ts';
import { withRepository } from './backup-lookup.ts';

type AnyCall = Omit<SlowCall, 'slow'>;

/** The flags of n3xctl that give the parts, for messages. */
const FLAGS = {
  key: 'key',
  credentials: 'credentials',
  ca: 'ca',
  sshKey: 'ssh-key',
  knownHosts: 'known-hosts',
} as const;

/** Validates the values in a request. Throws `N3X_INVALID`, and never quotes a value. */
export function givenValues(
  texts: RouteBody<'addBackupTarget'>['values'] = {},
  files: Partial<TargetSettings> = {},
): TargetValues {
  const values: TargetValues = {};
  for (const part of TARGET_PARTS) {
    const text = texts[part];
    if (text === undefined) continue;
    const flag = `--${FLAGS[part]}`;
    if (files[`${part}File`] !== undefined) throw new N3xError('N3X_INVALID', `give either ${flag} or ${flag}-file`);
    if (text.trim() === '')
      throw new N3xError('N3X_INVALID', `the value of ${flag} is empty: check where it comes from`);
    if (part === 'credentials') parseVariables(text, flag);
    // ssh refuses a private key without a final newline.
    values[part] = part === 'key' ? trimmedKey(Buffer.from(text)) : Buffer.from(text.replace(/\n?$/, '\n'));
  }
  return values;
}

/** Throws `N3X_VERSION` while the cluster cannot hold the keys of targets. */
function requireOwnKeys(state: ClusterState): void {
  if (inForce(state, 9)) return;
  const message =
    'a target keeps its own key and login only from command format 9: finish the upgrade of all hosts first';
  throw new N3xError('N3X_VERSION', message);
}

/** Whether the cluster holds a part of a target with these settings and values. Throws if it must, and cannot yet. */
export function holdsParts(state: ClusterState, settings: TargetSettings, values: TargetValues): boolean {
  if (settings.keyFile !== undefined && Object.keys(values).length === 0)
    return inForce(state, 9) && partsToCopy(state, settings).length > 0;
  requireOwnKeys(state);
  return true;
}

/** Returns the harms of naming delivered secrets as a target's files. `before` has the files that it names already. */
export function knownFileNotes(state: ClusterState, settings: TargetSettings, before?: TargetSettings): Note[] {
  const known = before === undefined ? [] : partsToCopy(state, before).map(({ name }) => name);
  return partsToCopy(state, settings).flatMap(({ name }) => (known.includes(name) ? [] : knownValueNotes(state, name)));
}

async function keyWork(call: AnyCall, restic: KeyWork['restic']): Promise<KeyWork> {
  const { backend, timeoutMs, signal } = call;
  return {
    hostId: backend.local().hostId ?? 0,
    keyring: await serverKeyring(call),
    limits: { timeoutMs, signal },
    state: () => call.stateNow(),
    restic,
    command: (command, options) => backend.command(command, options),
  };
}

/** Runs work on the keys of a target, within the limits of {@link withRepository}. */
function withKeys<T>(call: SlowCall, target: Target, run: (work: KeyWork) => Promise<T>): Promise<T> {
  return withRepository(call, target, async (restic) => await run(await keyWork(call, (other) => restic.on(other))));
}

/** Returns the public key (age recipient) for the secrets in the repository of a target that has only files. */
export async function recipientOf(call: SlowCall, { name, settings }: Target): Promise<string> {
  return (await secretsKey(await withRepository(call, { name, settings, values: {} }, masterKeyOf))).recipient;
}

interface OpenedTarget {
  readonly draft: NonNullable<BackupCommand<'backupTargetAdd'>['draft']>;
  readonly isNewRepository: boolean;
}

/** Opens or creates the repository of a new target, and returns the draft for its command. */
export async function openNewTarget(
  call: SlowCall,
  { name, settings }: Target,
  values: TargetValues = {},
  opensSecrets = true,
): Promise<OpenedTarget> {
  const opened = await openRepository(call, { name, settings }, values, opensSecrets);
  if (opened.isNewRepository || call.stateNow().vmCount === 0 || !inForce(call.stateNow(), 9)) return opened;
  const { keys } = opened.draft;
  const secrets = keys && { state: () => call.stateNow(), keyring: await serverKeyring(call) };
  const target = { name, settings, values: (secrets && (await storedKeys(secrets, keys?.secret))?.values) ?? {} };
  try {
    const { stored } = await withRepository(call, target, (restic) => listFor(call.stateNow(), restic));
    return { ...opened, draft: { ...opened.draft, found: lastBackupsIn(call.stateNow(), stored).slice(0, FOUND_MAX) } };
  } catch (error) {
    // A repository that opens is a target, even if its listing fails. Its backups then stay unknown.
    if (error instanceof N3xError) return opened;
    throw error;
  }
}

async function openRepository(
  call: SlowCall,
  { name, settings }: Target,
  values: TargetValues,
  opensSecrets: boolean,
): Promise<OpenedTarget> {
  const target = { name, settings };
  if (holdsParts(call.stateNow(), settings, values)) {
    await checkTargetFiles(settings, call.backend.local().name);
    return await withKeys(call, target, (work) => prepareTarget(work, target, values, opensSecrets));
  }
  const isNewRepository = await withRepository(call, target, (restic) => restic.openOrCreate());
  return { isNewRepository, draft: opensSecrets ? { recipient: await recipientOf(call, target) } : {} };
}

/** Whether a target keeps these values already. */
export async function hasValues(call: AnyCall, { keys }: BackupTarget, values: TargetValues): Promise<boolean> {
  const parts = TARGET_PARTS.filter((part) => values[part] !== undefined);
  if (parts.length === 0) return true;
  const stored = await storedKeys({ state: () => call.stateNow(), keyring: await serverKeyring(call) }, keys?.secret);
  return parts.every((part) => values[part] && stored?.values[part]?.equals(values[part]));
}

/** The result of the first attempt, if the request is a retry. */
export function earlierChange(
  call: Pick<Call, 'stateNow' | 'options'>,
): { changed: boolean; index: number } | undefined {
  const result = call.stateNow().request(call.options().requestId)?.result;
  return result?.ok === true ? { changed: result.changed, index: result.index } : undefined;
}

/** Tries a change of a target's keys on its repository, and commits it unless all stays as it is. */
export async function changeKeys(
  call: SlowCall & Pick<Call, 'change'>,
  target: BackupTarget,
  change: KeyChange,
  presentKey?: Buffer,
): Promise<{ changed: boolean; index: number }> {
  await checkTargetFiles(change.settings ?? target.settings, call.backend.local().name);
  const { draft, isSame } = await withKeys(call, target, (work) => prepareChange(work, target, change, presentKey));
  if (!isSame) return await call.change({ type: 'backupTargetKeys', name: target.name, draft });
  await call.caller.record();
  return { changed: false, index: call.stateNow().index };
}

/**
 * Tries a new value of a secret on the backup targets that read it as a file. Rejects if it is their key, and does not
 * open them. Returns a harm for each login that does not work.
 */
export async function tryOnTargets(call: SlowCall, name: string, value: Buffer): Promise<Note[]> {
  const notes: Note[] = [];
  for (const { target, part } of targetsUsing(call.stateNow(), name)) {
    try {
      await withKeys(call, target, async (work) => {
        const stored = target.keys?.own.length ? await storedKeys(work, target.keys.secret) : undefined;
        await work
          .restic({ name: target.name, settings: target.settings, values: { ...stored?.values, [part]: value } })
          .open();
      });
    } catch (error) {
      if (!(error instanceof N3xError)) throw error;
      const why = error instanceof ResticError ? error.said : error.message;
      if (part !== 'key') {
        const message = `the new value of secret ${name} does not log in to backup target ${target.name} (${why}), and the cluster keeps no copy of the present one`;
        notes.push({ code: 'SecretLost', message });
        continue;
      }
      const problem = hasProblem(error, 'key') ? 'does not open it' : `could not be tried on it (${why})`;
      const message = `secret ${name} is the key of backup target ${target.name}, and the new value ${problem}: change the key with \`n3xctl backup target rotate ${target.name}\``;
      throw new N3xError('N3X_REFUSED', message, { details: { name } });
    }
  }
  return notes;
}

/** `GET /v1/backup-targets/:name/key`. The router has written the audit line. */
async function revealBackupKey(call: Call<'revealBackupKey'>): Promise<RouteResult<'revealBackupKey'>> {
  const { name } = call.params;
  const state = await call.stateFor(call.query.consistency);
  const work = await keyWork(call, (one) => call.backend.backups.restic(one, call.signal));
  const kept = state.table('backuptarget').get(name)
    ? undefined
    : unusedKeys(state).find(({ keyOf }) => keyOf === name);
  const target = kept === undefined ? knownObject(state, 'backuptarget', name) : undefined;
  const { settings, keys } = target ?? {};
  const delivered = state
    .table('secret')
    .get(settings && partsToCopy(state, settings).find(({ part }) => part === 'key')?.name);
  if (settings?.keyFile !== undefined && delivered === undefined) {
    const message = `the cluster does not hold the key of backup target ${name}: it is in the file ${settings.keyFile} on the hosts`;
    throw new N3xError('N3X_REFUSED', message);
  }
  const key = delivered
    ? await work.keyring.open(delivered)
    : (await storedKeys(work, kept?.name ?? keys?.secret))?.values.key;
  if (key === undefined)
    throw kept
      ? new N3xError('N3X_NOT_FOUND', `the cluster has no key of the removed backup target ${name}`)
      : lockedKeysError(name);
  if (keys?.unseen && call.query.consistency !== 'stale')
    await propose(work, { type: 'backupKeysReport', name, secret: keys.secret, report: { type: 'seen' } });
  call.reply.header('cache-control', 'no-store');
  return { name, value: key.toString('base64'), encoding: 'base64' };
}

/** Returns the harm of a rotation for the other clusters that have backups in the repository. */
async function sharedKeyNotes(call: SlowCall, target: BackupTarget): Promise<Note[]> {
  const { stored } = await withRepository(call, target, (restic) => listFor(call.stateNow(), restic));
  const others = [...new Set(stored.flatMap((one) => (isOwn(call.stateNow(), one) ? [] : one.cluster)))];
  // The backups of the original count as a restored cluster's own.
  if (others.length === 0 && isPaused(call.stateNow().cluster)) {
    const message =
      'this cluster is paused, as after a restore. If the original still runs, it cannot open this repository after the rotation';
    return [{ code: 'BackupKeyShared', message }];
  }
  if (others.length === 0) return [];
  const message = `cluster ${firstFew(others, 3)} has backups in this repository too, and cannot open it after the rotation if it uses the same key`;
  return [{ code: 'BackupKeyShared', message }];
}

/** `POST /v1/backup-targets/:name/rotate` */
async function rotateBackupKey(call: Call<'rotateBackupKey'>): Promise<RouteResult<'rotateBackupKey'>> {
  const { name } = call.params;
  const { key: given } = givenValues(call.body);
  const state = await call.stateFor('linearizable');
  const target = knownObject(state, 'backuptarget', name);
  requireOwnKeys(state);
  const earlier = earlierChange(call);
  if (earlier !== undefined) return earlier;
  const { keyFile } = target.settings;
  const readKey = (path: string) =>
    readFile(path).catch((cause: unknown) => {
      throw new N3xError('N3X_REFUSED', `cannot read the key file ${path}: ${describeError(cause)}`, { cause });
    });
  const presentKey = keyFile === undefined ? undefined : trimmedKey(await readKey(keyFile));
  // The present key again: the target only takes it over, if it is in a file.
  if (given !== undefined && (presentKey?.equals(given) ?? (await hasValues(call, target, { key: given })))) {
    const { keyFile: _, ...settings } = target.settings;
    return await changeKeys(call, target, { settings, values: { key: given } });
  }
  call.requireConsent(await sharedKeyNotes(call, target));
  const rotation = { key: given ?? randomKey(), isGenerated: given === undefined };
  const result = await changeKeys(call, target, { rotation }, presentKey);
  const keep = `keep the new key away from the hosts, in the place of the former one. \`n3xctl backup target key ${name}\` prints it`;
  const notes: Note[] = [{ code: 'KeepBackupKey', message: keep }];
  if (keyFile !== undefined) {
    const where = target.collection === undefined ? '' : `: take keyFile out of collection ${target.collection.name}`;
    notes.push({
      code: 'KeepBackupKey',
      message: `the target now has its own key, and no longer reads ${keyFile}${where}`,
    });
  }
  return { ...result, ...noteFields(notes) };
}

/** Handlers for the keys of targets, by operation id. */
export const BACKUP_KEY_HANDLERS = { revealBackupKey, rotateBackupKey };
