/** Reads a secret value from a file, standard input or a hidden prompt. */
import { createReadStream } from 'node:fs';
import { resolve } from 'node:path';
import { createInterface } from 'node:readline';
import { addAbortSignal, type Readable } from 'node:stream';
import { describeError } from '@n3x/core/base/errors';
import { SECRET_BYTES_MAX } from '@n3x/core/model/secret/secret-limits';
import { UsageError } from '../../sdk/errors/usage-error.ts';
import type { Terminal } from '../../terminal/terminal.ts';

/** Prompts for one line without echoing it: readline echoes nothing when it has no output stream. */
async function askHidden({ stdin, stderr, interrupted }: Terminal, prompt: string): Promise<Buffer> {
  const readline = createInterface({ input: stdin, terminal: true, historySize: 0, signal: interrupted });
  stderr.write(`${prompt} (hidden): `);
  const lines: string[] = [];
  await new Promise<void>((done) => {
    readline.once('close', done).on('line', (line) => {
      lines.push(line);
      done();
    });
  });
  const hasMore = lines.length > 1 || readline.line !== '';
  readline.close();
  stderr.write('\n');
  if (lines[0] === undefined) throw new UsageError('nothing was changed: you entered nothing');
  if (hasMore) throw new UsageError('nothing was changed: a terminal takes only one line', 'use --file');
  return Buffer.from(lines[0]);
}

/**
 * Reads a file, or standard input, with a hidden prompt on a terminal. Stops reading as soon as the data is larger than
 * a secret can be, and leaves the size check to the caller. Throws `UsageError`.
 */
export async function readSecretInput(terminal: Terminal, file: string | undefined, prompt: string): Promise<Buffer> {
  const path = file === undefined || file === '-' ? undefined : resolve(terminal.cwd, file);
  if (path === undefined && terminal.stdin.isTTY === true) return await askHidden(terminal, prompt);
  const source: Readable = path === undefined ? terminal.stdin : createReadStream(path);
  let read = Buffer.alloc(0);
  try {
    for await (const chunk of addAbortSignal(terminal.interrupted, source)) {
      read = Buffer.concat([read, Buffer.from(chunk)]);
      if (read.length > SECRET_BYTES_MAX) break;
    }
  } catch (error) {
    throw new UsageError(`cannot read ${path ?? 'standard input'}: ${describeError(error)}`);
  }
  return read;
}
