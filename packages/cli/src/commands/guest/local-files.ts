/** The user's side of `vm copy`. A guest is not trusted: its files never change anything outside of the target. */
import { accessSync, chmodSync, constants, lstatSync, readdirSync, renameSync, rmSync, type Stats } from 'node:fs';
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { printable } from '../../sdk/texts/printable.ts';

/** The size of a copy. */
export interface CopySize {
  files: number;
  bytes: number;
}

/** Names are bytes, because they need not be UTF-8. */
type Path = string | Buffer;
const namesIn = (path: Path): Buffer[] => readdirSync(path, 'buffer');
const childPath = (path: Path, name: Buffer): Buffer => Buffer.concat([Buffer.from(path), Buffer.from('/'), name]);

/** Visits a directory before its content, and follows no link. Adds the files to `amount`, and returns that. */
function walk(
  path: Path,
  visit: (path: Path, stats: Stats) => void,
  amount: CopySize = { files: 0, bytes: 0 },
): CopySize {
  const stats = lstatSync(path);
  visit(path, stats);
  if (stats.isDirectory()) for (const name of namesIn(path)) walk(childPath(path, name), visit, amount);
  if (stats.isFile() || stats.isSymbolicLink()) amount.files += 1;
  if (stats.isFile()) amount.bytes += stats.size;
  return amount;
}

/** Measures sources. Throws the system's error if a file cannot be read. */
export function measureSources(paths: readonly string[]): CopySize {
  const amount = { files: 0, bytes: 0 };
  for (const path of paths) walk(path, (file, stats) => stats.isFile() && accessSync(file, constants.R_OK), amount);
  return amount;
}

/**
 * Sanitises unpacked files: removes devices, pipes and set-id bits, and makes directories writable. Returns the size of
 * what remains.
 */
export function sanitiseFiles(path: string): CopySize {
  return walk(path, (file, stats) => {
    if (stats.isDirectory()) chmodSync(file, (stats.mode & 0o777) | 0o700);
    else if (stats.isFile()) chmodSync(file, stats.mode & 0o777);
    else if (!stats.isSymbolicLink()) rmSync(file);
  });
}

/**
 * Yields the operations that move `from` to `to`, without running them. Throws if a file conflicts with a directory.
 */
function* moveSteps(from: Path, to: Path): Generator<() => void> {
  const source = lstatSync(from);
  const target = lstatSync(to, { throwIfNoEntry: false });
  if (target !== undefined && source.isDirectory() !== target.isDirectory()) {
    const message = `${printable(String(to))} is ${target.isDirectory() ? 'a' : 'not a'} directory: remove it, or name another target`;
    throw new N3xError(ERROR_CODES.conflict, message);
  }
  if (target?.isDirectory() === true) {
    for (const name of namesIn(from)) yield* moveSteps(childPath(from, name), childPath(to, name));
    return;
  }
  // A private file stays private, as with cp.
  if (source.isFile() && target?.isFile() === true) yield () => chmodSync(from, target.mode & 0o777);
  yield () => renameSync(from, to);
}

/** Moves files into place and merges directories. It never writes through a link. A conflict changes nothing. */
export function place(from: string, to: string): void {
  for (const step of [...moveSteps(from, to)]) step();
}
