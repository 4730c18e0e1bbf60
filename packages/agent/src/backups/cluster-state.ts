/** Encodes the cluster's state as a file, and stores that file as a snapshot in a restic repository. */
import { createHash } from 'node:crypto';
import { join } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { BACKUP_FORMAT, type BackupHeader, writeBackup } from '@n3x/core/api/backup-file';
import { assert } from '@n3x/core/base/assert';
import { N3xError } from '@n3x/core/base/errors';
import { parseJson } from '@n3x/core/base/json';
import { encodeRecord, type RecordObject, recordKey } from '@n3x/core/machine/state/record-codec';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { clip } from '@n3x/core/machine/state/transaction';
import type { BackupTarget, StateResult } from '@n3x/core/model/backup/backup-target';
import { z } from 'zod';
import { mkdir, open, rm } from '../base/disk.ts';
import { N3X_VERSION } from '../base/version.ts';
import type { OpeningKey } from '../secrets/cipher.ts';
import { stateTags } from './catalog.ts';
import { trimmedKey } from './keys/stored-keys.ts';
import type { Restic } from './restic.ts';
import type { Work } from './work.ts';

/** The only file of such a snapshot. It is what `cluster backup` writes. */
export const STATE_FILE = 'state.n3x';

/**
 * Kinds that a backup leaves out. Tokens belong to a cluster that a restore replaces. Keys may have been revoked since.
 * Results of requests are only for retries, which nobody sends any more. So a backup never contains the hash of a secret.
 */
const LEFT_OUT: ReadonlySet<RecordObject['kind']> = new Set<RecordObject['kind']>(['token', 'key', 'request']);

const masterKeySchema = z.object({ encrypt: z.base64().length(44) });

function* encoded(objects: readonly RecordObject[]): Generator<readonly [string, Uint8Array]> {
  for (const object of objects) yield [recordKey(object), encodeRecord(object)];
}

/** Encodes and yields one frame per turn of the event loop. */
async function* framesOf(header: BackupHeader, objects: readonly RecordObject[]): AsyncGenerator<Uint8Array> {
  for (const frame of writeBackup(header, encoded(objects))) {
    yield frame;
    await nextTurn();
  }
}

/**
 * Returns the header and frames of a file with the state as of this call. Objects are immutable, so the state may
 * advance while the frames are read.
 */
export function stateFile(
  state: ClusterState,
  host: { readonly name: string; readonly term: number; readonly version: string },
): { readonly header: BackupHeader; readonly frames: AsyncIterable<Uint8Array> } {
  assert(state.cluster !== undefined, 'this host belongs to no cluster, so it has no state to back up');
  const header: BackupHeader = {
    format: BACKUP_FORMAT,
    n3xVersion: host.version,
    commandFormat: state.cluster.commandFormat,
    clusterId: state.cluster.id,
    clusterName: state.cluster.name,
    index: state.index,
    term: Math.max(1, host.term),
    madeAtMs: Date.now(),
    madeOn: host.name,
    hosts: state.hostCount,
    vms: state.vmCount,
  };
  const objects = [...state.objects()].filter((object) => !LEFT_OUT.has(object.kind));
  return { header, frames: framesOf(header, objects) };
}

/** The key with which restic encrypts a repository. Each password of the repository opens it. */
export async function masterKeyOf(restic: Restic): Promise<Buffer> {
  const { stdout } = await restic.run(['cat', 'masterkey', '--no-lock'], { isImpatient: true });
  const master = masterKeySchema.safeParse(parseJson(stdout)).data;
  if (master === undefined) throw new N3xError('N3X_DRIVER', `restic does not show the key of ${restic.target.name}`);
  return Buffer.from(master.encrypt, 'base64');
}

/**
 * Derives the key for secrets from a repository's master key, and from the target's `key` if the cluster holds that. Then
 * the other passwords of the repository, such as that of agent hosts, open no secret.
 */
export async function secretsKey(master: Buffer, key?: Buffer): Promise<OpeningKey> {
  const { derivedKey, stretchedKey } = await import('../secrets/cipher.ts');
  return await derivedKey(key === undefined ? master : await stretchedKey(trimmedKey(key), master, 'secrets'));
}

/** Tells one repository from another at the same address. */
export function masterHash(master: Buffer): string {
  return createHash('sha256').update(master).digest('hex').slice(0, 16);
}

/** Rejects if the secrets are encrypted for an earlier repository at this address. */
async function checkSecretsKey(restic: Restic, { name, recipient, keys }: BackupTarget): Promise<void> {
  if (recipient === undefined) return;
  // Only servers have a key that the cluster holds. So such a target records the hash of its master key.
  const master = await masterKeyOf(restic);
  if (keys ? keys.masterHash === masterHash(master) : recipient === (await secretsKey(master)).recipient) return;
  const message = `its repository was replaced, and cannot open the secrets: run \`n3xctl backup target set ${name} --secrets\`, and make a backup`;
  throw new N3xError('N3X_REFUSED', message);
}

/**
 * Stores the cluster's state in the target, using the temporary folder `stage`. Rejects only when the work is
 * cancelled. Other failures are returned, because they do not spoil the VM's backup.
 */
export async function saveState(
  work: Pick<Work, 'restic' | 'loop' | 'signal'>,
  target: BackupTarget,
  stage: string,
): Promise<StateResult> {
  const restic = work.restic(target);
  const { state, status } = work.loop();
  const { header, frames } = stateFile(state, { name: restic.host.name, term: status.term, version: N3X_VERSION });
  const { index, clusterName } = header;
  const tags = stateTags(header, state.cluster).join(',');
  try {
    await mkdir(stage, { recursive: true, mode: 0o700 });
    {
      await using file = await open(join(stage, STATE_FILE), 'w', 0o600);
      for await (const frame of frames) await file.writeFile(frame);
    }
    await restic.run(['backup', '--quiet', '--force', '--host', clusterName, '--tag', tags, '.'], { cwd: stage });
    if (state.table('secret').size > 0)
      await checkSecretsKey(restic, state.table('backuptarget').get(target.name) ?? target);
    return { index };
  } catch (error) {
    work.signal.throwIfAborted();
    return { index, failure: clip(error instanceof Error ? error.message : String(error), 512) };
  } finally {
    await rm(stage, { recursive: true, force: true });
  }
}
