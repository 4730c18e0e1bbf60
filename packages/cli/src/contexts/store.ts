/** Writes `contexts.json` atomically, under a lock file, and readable only by its owner. */
import { randomUUID } from 'node:crypto';
import { existsSync, mkdirSync, realpathSync, renameSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { describeError, ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { Deadline, pause } from '../sdk/client/deadline.ts';
import { codeOf } from '../sdk/client/dialer.ts';
import { UsageError } from '../sdk/errors/usage-error.ts';
import type { Terminal } from '../terminal/terminal.ts';
import { contextsPath, readContexts } from './file.ts';
import { type ContextFile, checkFile, isContextName, type SavedContext } from './schema.ts';

/**
 * Age, in ms, after which a lock file counts as left behind by a killed process. A writer holds it only for one read
 * and one write.
 */
const STALE_MS = 10_000;
const RETRY_MS = 20;

async function takeLock(lock: string): Promise<void> {
  const deadline = new Deadline(3 * STALE_MS);
  for (;;) {
    try {
      return writeFileSync(lock, '', { flag: 'wx', mode: 0o600 });
    } catch (error) {
      if (codeOf(error) !== 'EEXIST' || deadline.passed) throw error;
    }
    const takenAtMs = statSync(lock, { throwIfNoEntry: false })?.mtimeMs ?? Date.now();
    if (Math.abs(Date.now() - takenAtMs) > STALE_MS) rmSync(lock, { force: true });
    await pause(RETRY_MS);
  }
}

/** Applies `change` to the current content, and returns the result. Rejects with `N3X_STORAGE` if it cannot write. */
export async function changeContexts(
  env: Terminal['env'],
  change: (file: ContextFile) => ContextFile,
): Promise<ContextFile> {
  const configuredPath = contextsPath(env);
  if (configuredPath === undefined)
    throw new UsageError('there is no directory for contexts: set HOME or XDG_CONFIG_HOME');
  const refuse = (why: string) => new N3xError(ERROR_CODES.storage, `cannot write ${configuredPath}: ${why}`);
  try {
    mkdirSync(dirname(configuredPath), { recursive: true, mode: 0o700 });
    // Write to the target of a symbolic link, so that the rename does not replace the link.
    const path = existsSync(configuredPath) ? realpathSync(configuredPath) : configuredPath;
    const lock = `${path}.lock`;
    const temporaryPath = `${path}.${randomUUID()}`;
    await takeLock(lock);
    try {
      const file = change(readContexts(env));
      checkFile(file, refuse);
      writeFileSync(temporaryPath, `${JSON.stringify(file, null, 2)}\n`, { flag: 'wx', mode: 0o600, flush: true });
      renameSync(temporaryPath, path);
      return file;
    } finally {
      for (const one of [temporaryPath, lock]) rmSync(one, { force: true });
    }
  } catch (error) {
    if (error instanceof N3xError || codeOf(error) === undefined) throw error;
    throw refuse(`${describeError(error)}. XDG_CONFIG_HOME chooses another directory`);
  }
}

/** Returns the file with this context added, replacing any context of the same name. */
export function withContext(file: ContextFile, saved: SavedContext): ContextFile {
  const others = file.contexts.filter(({ name }) => name !== saved.name);
  return { ...file, contexts: [...others, saved].sort((a, b) => (a.name < b.name ? -1 : 1)) };
}

/**
 * Returns the file without the named context. If it was current, no other context becomes current, because the next
 * command would then go to a different cluster.
 */
export function withoutContext(file: ContextFile, name: string): ContextFile {
  const current = file.current === name ? undefined : file.current;
  return { ...file, current, contexts: file.contexts.filter((one) => one.name !== name) };
}

/** Throws unless a new context can have this name. */
export function requireFreeName({ contexts }: ContextFile, name: string): void {
  if (!isContextName(name)) throw new UsageError('the name of a context has 1 to 80 of A-Z a-z 0-9 . _ @ -');
  if (contexts.every((one) => one.name !== name)) return;
  const message = `context ${name} exists already: choose another name, or run "n3xctl context delete ${name}"`;
  throw new N3xError(ERROR_CODES.conflict, message);
}
