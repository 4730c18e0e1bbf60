/** Text from a file or from standard input. */
import { createReadStream } from 'node:fs';
import { resolve } from 'node:path';
import { withoutSecrets } from '@n3x/core/base/url-secrets';
import { reasonOf } from '../sdk/errors/file-error.ts';
import { UsageError } from '../sdk/errors/usage-error.ts';
import { decodeInput } from '../sdk/requests/small-file.ts';
import type { Terminal } from './terminal.ts';

/** The API takes no larger body. */
const BYTES_MAX = 1024 * 1024;

/**
 * Reads a file, or standard input for `-`, without a byte order mark and with `\n` as line ends. With `prompt`, a
 * terminal is asked for one line. Throws `UsageError`, also for an empty text.
 */
export async function readInput(terminal: Terminal, file: string, prompt?: string): Promise<string> {
  const text = await readText(terminal, file, prompt);
  if (text.trim() !== '') return text;
  throw new UsageError(`${inputName(file)} is empty${prompt === undefined ? '' : `: expected the ${prompt}`}`);
}

/** The name of a file in messages. */
export function inputName(file: string): string {
  return file === '-' ? 'standard input' : withoutSecrets(file);
}

/** Like {@link readInput}, but the text may be empty. */
export async function readText(
  { stdin, stderr, cwd }: Terminal,
  file: string,
  prompt?: string,
  parse?: (text: string) => unknown,
): Promise<string> {
  const where = inputName(file);
  const isPrompting = file === '-' && stdin.isTTY === true && prompt !== undefined;
  if (isPrompting) stderr.write(`${prompt}: `);
  const chunks: Buffer[] = [];
  let length = 0;
  try {
    for await (const chunk of file === '-' ? stdin : createReadStream(resolve(cwd, file))) {
      const bytes = Buffer.from(chunk);
      chunks.push(bytes);
      length += bytes.length;
      if (length > BYTES_MAX || (isPrompting && bytes.includes('\n'))) break;
    }
  } catch (error) {
    throw new UsageError(`cannot read ${where}: ${reasonOf(error)}`);
  }
  if (length > BYTES_MAX) throw new UsageError(`${where} is larger than 1 MiB`);
  return decodeInput(where, Buffer.concat(chunks), parse);
}
