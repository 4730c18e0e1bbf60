/** `vm export` and `vm import`. n3xctl only transfers a file of `vm export`. The host checks its content. */

import { once } from 'node:events';
import { createReadStream } from 'node:fs';
import { open, realpath, rename, rm, stat } from 'node:fs/promises';
import { dirname, resolve } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { IMPORT_UPGRADE, MANIFEST_BYTES_MAX, MANIFEST_FILE } from '@n3x/core/api/vm-archive';
import type { JobView } from '@n3x/core/api/vm-backup-routes';
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { type Manifest, manifestSchema } from '@n3x/core/model/backup/backup-job';
import { firstTarEntry, TAR_BLOCK } from '@n3x/serve/tar';
import type { Context } from '../../invocation/context.ts';
import { jobLine } from '../../output/backup-text.ts';
import { Interrupted } from '../../output/error-report.ts';
import { openBeside } from '../../output/output-file.ts';
import { Deadline } from '../../sdk/client/deadline.ts';
import { ConnectionError } from '../../sdk/errors/connection-error.ts';
import { reasonOf } from '../../sdk/errors/file-error.ts';
import { UsageError } from '../../sdk/errors/usage-error.ts';
import { nameInProject, vmNameIn } from '../../sdk/requests/project-name.ts';
import { formatBytes } from '../../sdk/texts/memory.ts';
import { startProgress } from '../../terminal/progress.ts';
import { afterTakeOver } from '../../wait/transfer-wait.ts';
import { ByteReader } from '../import/byte-reader.ts';
import { type Flags, newVmFields } from './flags.ts';
import { waitForJob } from './jobs.ts';

/** Time limit in ms for cancelling a job. */
const CANCEL_MS = 3_000;

/** Runs `transfer` for a job. If it fails, cancels the job, which would otherwise wait for a minute. */
async function transferOrCancel<T>(context: Context, job: JobView, transfer: () => Promise<T>): Promise<T> {
  try {
    return await transfer();
  } catch (error) {
    const cancel = { deadline: new Deadline(CANCEL_MS), params: { name: job.name } };
    await context.client
      .call('cancelBackupJob', cancel)
      .catch(() => context.tell(`job ${job.name} ends within a minute`));
    if (context.terminal.interrupted.aborted) throw new Interrupted(`stopped the ${job.type}`, 'nothing of it remains');
    throw error;
  }
}

/** Exports a VM and passes the data to `write`. Resolves only if the export is complete. */
async function download(
  context: Context,
  name: string,
  { quiesce }: Flags,
  write: (bytes: Uint8Array) => Promise<unknown>,
) {
  const { client, terminal } = context;
  const started = await afterTakeOver(context, () =>
    client.call('exportVm', { deadline: context.requestDeadline(), params: { name }, body: { quiesce } }),
  );
  context.warn(started.notes);
  const progress = startProgress(terminal.stderr, context.hidesProgress);
  let bytes = 0;
  const isComplete = await transferOrCancel(context, started.job, async () => {
    const { body } = await client.stream('getVmExport', {
      params: { name: started.job.name },
      signal: terminal.interrupted,
    });
    try {
      for await (const chunk of body) {
        await write(chunk);
        // Update the progress once per 16 MiB.
        if ((bytes + chunk.length) >>> 24 !== bytes >>> 24) progress.update(`export of ${name}: ${formatBytes(bytes)}`);
        bytes += chunk.length;
      }
      return true;
    } catch (error) {
      if (error instanceof N3xError || terminal.interrupted.aborted) throw error;
      return false;
    }
  }).finally(() => progress.stop());
  // Wait for the job first: if the stream broke, the job's failure has the reason.
  const job = await waitForJob(context, started.job);
  if (!isComplete) throw new ConnectionError('the connection broke during the export', { connected: true });
  return { job, bytes };
}

/** `vm export NAME FILE`. The file is written atomically, so a failure leaves no partial export. */
export async function exportVm(
  context: Context,
  [name = '', file = '']: readonly string[],
  flags: Flags,
): Promise<void> {
  context.refuseStale();
  const cannotWrite = (cause: unknown): never => {
    throw new N3xError(ERROR_CODES.storage, `cannot write ${file === '-' ? 'the output' : file}: ${reasonOf(cause)}`, {
      cause,
    });
  };
  const { stdout, cwd } = context.terminal;
  if (file === '-') {
    if (stdout.isTTY === true) throw new UsageError('an export is not text: name a file, or redirect the output');
    await download(
      context,
      name,
      flags,
      async (bytes) => stdout.write(bytes) || (await once(stdout, 'drain').catch(cannotWrite)),
    );
    return;
  }
  const path = await realpath(resolve(cwd, file)).catch(() => resolve(cwd, file));
  const found = await stat(path).catch(() => undefined);
  if (found?.isFile() === false)
    throw new UsageError(`${file} is not a regular file: name one, or - for standard output`);
  if (found !== undefined && found.size > 0 && flags.force !== true) {
    throw new N3xError(ERROR_CODES.conflict, `${file} exists: choose another name, or add --force`);
  }
  // Write to a temporary file next to the destination, and rename that at the end.
  const temporary = await openBeside(path);
  try {
    await using output = temporary.file;
    const exported = await download(context, name, flags, (bytes) => output.writeFile(bytes).catch(cannotWrite));
    await output.sync().catch(cannotWrite);
    await rename(temporary.path, path).catch(cannotWrite);
    await using directory = await open(dirname(path), 'r');
    await directory.sync();
    const text = () => `vm ${name}: exported to ${file}, ${formatBytes(exported.bytes)} with ${exported.job.message}\n`;
    await context.show({ name, file, ...exported }, { names: [file], text });
  } finally {
    await rm(temporary.path, { force: true });
  }
}

async function* chunksOf(context: Context, file: string): AsyncGenerator<Uint8Array> {
  const { cwd, stdin } = context.terminal;
  try {
    yield* file === '-' ? stdin : createReadStream(resolve(cwd, file), { highWaterMark: 1_048_576 });
  } catch (cause) {
    throw new N3xError(ERROR_CODES.invalid, `cannot read ${file}: ${reasonOf(cause)}`, { cause });
  }
}

/** Reads `vm.json` without consuming it from the stream. Returns undefined if the file is not an n3x export. */
async function peekManifest(reader: ByteReader, file: string): Promise<Manifest | undefined> {
  const header = await firstTarEntry(await reader.peek(TAR_BLOCK));
  if (typeof header === 'string' || header.name !== MANIFEST_FILE || header.bytes > MANIFEST_BYTES_MAX)
    return undefined;
  const headerAndManifest = await reader.peek(TAR_BLOCK + header.bytes);
  try {
    return manifestSchema.parse(JSON.parse(headerAndManifest.toString('utf8', TAR_BLOCK)));
  } catch (cause) {
    throw new N3xError(
      ERROR_CODES.corrupt,
      `${file} is damaged: its ${MANIFEST_FILE} is not valid, or is from a newer n3x`,
      { cause },
    );
  }
}

/** `vm import FILE`. */
export async function importVm(context: Context, [file = '']: readonly string[], flags: Flags): Promise<void> {
  context.refuseStale();
  const reader = new ByteReader(chunksOf(context, file));
  const manifest = await peekManifest(reader, file);
  if (manifest === undefined)
    return await (await import('../import/import.ts')).importForeign(context, reader, file, flags);
  if ((flags.from ?? flags.disk ?? flags.net ?? flags.newMacs ?? flags.dryRun) !== undefined) {
    throw new UsageError(
      `${file} is a file of \`n3xctl vm export\`: leave out --from, --disk, --net, --new-macs and --dry-run`,
    );
  }
  const { client, terminal } = context;
  const params = { name: vmNameIn(context.project, flags.as ?? nameInProject(manifest.name)) };
  const body = { manifest, ...newVmFields(flags) };
  const { job: started, notes } = await context.call('importVm', { params, body });
  context.warn(notes);
  const signal = terminal.interrupted;
  const progress = startProgress(terminal.stderr, context.hidesProgress);
  const stream = await transferOrCancel(context, started, async () => {
    const { stream: opened } = await client.upgrade('openVmImport', IMPORT_UPGRADE, {
      params,
      signal,
    });
    async function* chunksWithProgress(): AsyncGenerator<Uint8Array> {
      let bytes = 0;
      for await (const chunk of reader.pieces()) {
        bytes += chunk.length;
        progress.update(`import of ${params.name}: ${formatBytes(bytes)}`);
        yield chunk;
      }
    }
    // The host closes the connection when it refuses the file, and the job says why.
    opened.once('end', () => opened.destroy());
    await pipeline(chunksWithProgress(), opened.resume(), { signal }).catch((error: unknown) => {
      if (error instanceof N3xError || signal.aborted) throw error;
    });
    return opened;
  }).finally(() => progress.stop());
  const job = await waitForJob(context, started).finally(() => stream.destroy());
  await context.show({ job, notes }, { names: [params.name], text: () => jobLine(job) });
}
