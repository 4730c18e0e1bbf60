/** Reads and writes the files of the simulator's commands, with plain error messages. */
import { accessSync, closeSync, constants, openSync, readFileSync, statSync, writeFileSync, writeSync } from 'node:fs';
import { dirname } from 'node:path';
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { decodeText } from '@n3x/core/base/text-file';

const INPUT_BYTES_MAX = 256 * 1_048_576;

function describeFileError(error: unknown): string {
  const code = error instanceof Error && 'code' in error ? error.code : undefined;
  const known: Readonly<Record<string, string>> = {
    ENOENT: 'no such file or directory',
    EISDIR: 'it is a directory',
    EACCES: 'permission denied',
    ENOTDIR: 'part of its path is a file',
    ENOSPC: 'the disk is full',
  };
  return known[String(code)] ?? String(code ?? error);
}

function fileError(path: string, verb: string, error: unknown): N3xError {
  return new N3xError(ERROR_CODES.invalid, `${path} cannot be ${verb}: ${describeFileError(error)}`);
}

/** The text of a file. Throws `N3X_INVALID` naming the file and why it cannot be read. */
export function readInput(path: string): string {
  try {
    const stats = statSync(path);
    if (stats.size > INPUT_BYTES_MAX || stats.isCharacterDevice() || stats.isBlockDevice())
      throw new Error('it is a device, or larger than 256 MiB');
    return decodeText(readFileSync(path));
  } catch (error) {
    throw fileError(path, 'read', error);
  }
}

/**
 * Refuses an output file that {@link writeOutput} could not write, before the work begins. Throws `N3X_INVALID`.
 * Ignores undefined paths.
 */
export function checkOutputs(...paths: readonly (string | undefined)[]): void {
  for (const path of paths) {
    if (path === undefined) continue;
    const existing = statSync(path, { throwIfNoEntry: false });
    if (existing?.isDirectory() === true)
      throw fileError(path, 'written', Object.assign(new Error(), { code: 'EISDIR' }));
    try {
      accessSync(existing === undefined ? dirname(path) : path, constants.W_OK);
    } catch (error) {
      throw fileError(path, 'written', error);
    }
  }
}

/** Writes a file. Throws `N3X_INVALID` naming the file and why it cannot be written. */
export function writeOutput(path: string, content: string): void {
  try {
    writeFileSync(path, content);
  } catch (error) {
    throw fileError(path, 'written', error);
  }
}

/** Characters to collect before writing. */
const BUFFER_CHARACTERS = 1 << 20;

/** A text file written line by line, because a trace may be too large for memory. */
export class LineFile {
  readonly #file: number;
  readonly #path: string;
  #lines: string[] = [];
  #characters = 0;

  /** Creates or truncates the file. Throws `N3X_INVALID` when it cannot be written. */
  constructor(path: string) {
    this.#path = path;
    try {
      this.#file = openSync(path, 'w');
    } catch (error) {
      throw fileError(path, 'written', error);
    }
  }

  /** Adds a line. */
  line(text: string): void {
    this.#lines.push(text);
    this.#characters += text.length;
    if (this.#characters >= BUFFER_CHARACTERS) this.#flush();
  }

  /** Writes the rest. */
  close(): void {
    this.#flush();
    closeSync(this.#file);
  }

  #flush(): void {
    if (this.#lines.length === 0) return;
    try {
      writeSync(this.#file, `${this.#lines.join('\n')}\n`);
    } catch (error) {
      throw fileError(this.#path, 'written', error);
    }
    this.#lines = [];
    this.#characters = 0;
  }
}
