/** `support FILE`: writes a support bundle, an archive of the cluster's state and logs without secrets. */

import { access, constants, lstat, rename, rm } from 'node:fs/promises';
import { dirname, resolve } from 'node:path';
import { CONSOLES_MAX } from '@n3x/core/api/support-routes';
import { N3xError } from '@n3x/core/base/errors';
import { sizeText } from '@n3x/core/model/quantity';
import type { Context } from '../../invocation/context.ts';
import { openBeside } from '../../output/output-file.ts';
import { renderTable } from '../../output/table.ts';
import { reasonOf } from '../../sdk/errors/file-error.ts';
import { UsageError } from '../../sdk/errors/usage-error.ts';
import { parseDuration } from '../../sdk/requests/duration.ts';
import { vmNameIn } from '../../sdk/requests/project-name.ts';
import { printable } from '../../sdk/texts/printable.ts';
import { archive } from './archive.ts';
import { type Manifest, makeBundle } from './bundle.ts';
import { gather, gatherWithoutDaemon } from './gather.ts';
import { reachDaemon } from './without-daemon.ts';

interface Flags {
  readonly anonymous?: true;
  readonly logs?: readonly string[];
  readonly interval: string;
  readonly force?: true;
  readonly dryRun?: true;
  readonly config?: string;
}

async function checkDestination(path: string, { force }: Flags): Promise<void> {
  await access(`${dirname(path)}/`, constants.W_OK).catch((cause: unknown) => {
    throw new UsageError(`cannot write to ${dirname(path)}: ${reasonOf(cause)}`);
  });
  const found = await lstat(path).catch(() => undefined);
  if (found?.isFile() === false) throw new UsageError(`${path} is not a regular file: name one, such as report.tar.gz`);
  if (found !== undefined && force !== true)
    throw new N3xError('N3X_CONFLICT', `${path} exists: choose another name, or add --force`);
}

/** Writes the whole file, or nothing. */
async function write(path: string, bytes: Buffer, flags: Flags): Promise<void> {
  const temporary = await openBeside(path);
  try {
    await temporary.file.writeFile(bytes).catch((cause: unknown) => {
      throw new N3xError('N3X_STORAGE', `cannot write ${path}: ${reasonOf(cause)}`);
    });
    await checkDestination(path, flags);
    await rename(temporary.path, path);
  } finally {
    await temporary.file.close();
    await rm(temporary.path, { force: true });
  }
}

function contentsText({ files, missing }: Manifest): string {
  const table = renderTable<Manifest['files'][number]>(
    [
      { head: 'FILE', cell: ({ path }) => path },
      { head: 'SIZE', cell: ({ bytes }) => sizeText(bytes) },
    ],
    files,
    false,
  );
  const gaps = missing.map(({ what, why }) => `  ${printable(`${what}: ${why}`)}\n`).join('');
  return gaps === '' ? table : `${table}\nMissing:\n${gaps}`;
}

export async function support(context: Context, [file = '']: readonly string[], flags: Flags): Promise<void> {
  const { cwd, env, interrupted } = context.terminal;
  if (file === '-') throw new UsageError('standard output lists the contents: name a file, such as report.tar.gz');
  const intervalMs = parseDuration('--interval', flags.interval);
  const logs = [...new Set(flags.logs)].map((name) => vmNameIn(context.project, name));
  if (logs.length > CONSOLES_MAX) throw new UsageError(`--logs: name at most ${CONSOLES_MAX} VMs`);
  const path = resolve(cwd, file);
  await checkDestination(path, flags);
  const daemon = await reachDaemon(context, flags.config);
  const isDryRun = flags.dryRun === true;
  // `why` is present only if n3xd does not answer.
  if (!isDryRun && !('why' in daemon))
    context.tell(`asking all hosts, and reading their metrics twice, ${flags.interval} apart`);
  const gathered =
    'why' in daemon
      ? await gatherWithoutDaemon(context, daemon)
      : await gather(context, daemon, logs, isDryRun ? 0 : intervalMs);
  const { manifest, files } = await makeBundle(gathered, env, flags.anonymous === true);
  if (!context.structured && !context.quiet) context.write(contentsText(manifest));
  const bytes = await archive('n3x-support', files);
  interrupted.throwIfAborted();
  if (!isDryRun) await write(path, bytes, flags);
  const outcomeText = isDryRun
    ? 'nothing was written'
    : `wrote ${file} (${sizeText(bytes.length)}); read it before you share it`;
  await context.show(
    { file, written: !isDryRun, bytes: bytes.length, ...manifest },
    { names: isDryRun ? [] : [file], text: () => `\n${outcomeText}\n` },
  );
}
