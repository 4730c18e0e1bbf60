/** `cluster backup` and `cluster verify-backup`: write and check a backup of the cluster's state. */

import { createReadStream } from 'node:fs';
import { open, readlink, rename, rm, stat } from 'node:fs/promises';
import { dirname, resolve } from 'node:path';
import { type BackupHeader, BackupReader } from '@n3x/core/api/backup-file';
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import type { Context } from '../../invocation/context.ts';
import { openBeside, openForWriting } from '../../output/output-file.ts';
import { renderFields } from '../../output/table.ts';
import { Deadline } from '../../sdk/client/deadline.ts';
import { throwIfRevoked } from '../../sdk/client/revocation.ts';
import { ConnectionError } from '../../sdk/errors/connection-error.ts';
import { reasonOf } from '../../sdk/errors/file-error.ts';
import { formatAge, formatTime } from '../../sdk/texts/age.ts';

/** Default time limit in ms for a backup. */
const BACKUP_MS = 600_000;

/** What is shown of a backup. */
interface BackupView extends BackupHeader {
  readonly file: string;
  readonly bytes: number;
  readonly records: number;
}

async function show(context: Context, view: BackupView, stateText: string): Promise<void> {
  const nowMs = Date.now();
  const fields = renderFields([
    ['File', view.file],
    ['Cluster', `${view.clusterName} (${view.clusterId})`],
    ['As of', `index ${view.index}`],
    ['Made', `${formatTime(view.madeAtMs)} on ${view.madeOn} (${formatAge(view.madeAtMs, nowMs)} ago)`],
    ['Holds', `${view.hosts} hosts, ${view.vms} VMs, ${view.records} records, ${view.bytes} bytes`],
    ['n3x', `${view.n3xVersion}, commands of format ${view.commandFormat}`],
    ['State', stateText],
  ]);
  await context.show(view, { names: [view.file], text: () => fields });
}

/** Maximum number of symbolic links that are followed from one path. */
const LINKS_MAX = 40;

/**
 * Resolves symbolic links in the output path, so that the link's target is replaced and the link stays. `replace` is
 * false for pipes and devices, which are written to directly.
 */
async function destination(named: string): Promise<{ readonly path: string; readonly replace: boolean }> {
  let path = named;
  for (let links = 0; links < LINKS_MAX; links++) {
    const link = await readlink(path).catch(() => undefined);
    if (link === undefined) break;
    path = resolve(dirname(path), link);
  }
  const found = await stat(path).catch(() => undefined);
  if (found?.isDirectory() === true) {
    throw new N3xError(
      ERROR_CODES.invalid,
      `cannot write the backup to ${named}: it is a directory, so name a file in it`,
    );
  }
  return { path, replace: found === undefined || found.isFile() };
}

/**
 * Downloads the backup, passes it to `write`, and verifies it meanwhile. Rejects with `ConnectionError` when the
 * download breaks off.
 */
export async function receive(
  context: Context,
  name: string,
  write: (bytes: Uint8Array) => Promise<void>,
  query: { readonly temporary?: true } = {},
): Promise<Omit<BackupView, 'file'>> {
  const limit = new Deadline(context.timeoutMs ?? BACKUP_MS).signal();
  const signal = AbortSignal.any([context.terminal.interrupted, limit.signal]);
  const reader = new BackupReader({ name });
  let bytes = 0;
  try {
    const { client, consistency } = context;
    const answer = await client.stream('getBackup', { query: { ...consistency, ...query }, signal });
    try {
      for await (const chunk of answer.body) {
        reader.push(chunk);
        bytes += chunk.length;
        await write(chunk);
      }
    } catch (cause) {
      if (cause instanceof N3xError) throw cause;
      if (!signal.aborted) await throwIfRevoked(client, { action: 'cluster.backup' });
      throw new ConnectionError('the connection broke during the backup', { connected: true, cause });
    }
  } finally {
    limit.stop();
  }
  return { ...reader.end(), records: reader.records, bytes };
}

/** `cluster backup FILE`. The file is written atomically. `-` writes to standard output. */
export async function backup(context: Context, [name = '']: readonly string[]): Promise<void> {
  if (name === '-') {
    const { stdout } = context.terminal;
    await receive(context, 'standard output', async (bytes) => {
      if (!stdout.write(bytes)) await new Promise((done) => stdout.once('drain', done));
    });
    return;
  }
  const { path, replace } = await destination(resolve(context.terminal.cwd, name));
  const target = replace ? await openBeside(path) : { file: await openForWriting(path, 'w'), path };
  let received: Omit<BackupView, 'file'>;
  try {
    try {
      received = await receive(context, name, async (bytes) => {
        await target.file.writeFile(bytes).catch((cause: unknown) => {
          throw new N3xError(ERROR_CODES.storage, `cannot write ${target.path}: ${reasonOf(cause)}`, { cause });
        });
      });
      if (replace) await target.file.sync();
    } finally {
      await target.file.close();
    }
    if (replace) await rename(target.path, path);
  } catch (error) {
    if (replace) await rm(target.path, { force: true });
    throw error;
  }
  if (replace) {
    await using directory = await open(dirname(path), 'r');
    await directory.sync();
  }
  await show(context, { file: name, ...received }, 'whole');
}

/** `cluster verify-backup FILE`. Needs no n3xd. A `-` reads from standard input. */
export async function verifyBackup(context: Context, [name = '']: readonly string[]): Promise<void> {
  const reader = new BackupReader({ name });
  let bytes = 0;
  try {
    const { cwd, stdin } = context.terminal;
    for await (const chunk of name === '-' ? stdin : createReadStream(resolve(cwd, name))) {
      reader.push(chunk);
      bytes += chunk.length;
    }
  } catch (cause) {
    if (cause instanceof N3xError) throw cause;
    throw new N3xError(ERROR_CODES.invalid, `cannot read ${name}: ${reasonOf(cause)}`, { cause });
  }
  await show(context, { file: name, ...reader.end(), records: reader.records, bytes }, 'complete: all checksums match');
}
