/** Reads contexts.json, the file in which n3xctl keeps its contexts. */
import { isAbsolute, join } from 'node:path';
import { describeError, ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { parseJson } from '@n3x/core/base/json';
import { nearest } from '@n3x/core/base/near-miss';
import { decodeText } from '@n3x/core/base/text-file';
import { isRecord } from '../sdk/client/answers.ts';
import { codeOf } from '../sdk/client/dialer.ts';
import { UsageError } from '../sdk/errors/usage-error.ts';
import { readSmallFile } from '../sdk/requests/small-file.ts';
import type { Terminal } from '../terminal/terminal.ts';
import { type ContextFile, checkFile, type SavedContext } from './schema.ts';

const EMPTY: ContextFile = { version: 1, contexts: [], pending: [] };

/** The path by the XDG Base Directory Specification; undefined without a home. */
export function contextsPath({ XDG_CONFIG_HOME: config = '', HOME: home = '' }: Terminal['env']): string | undefined {
  if (isAbsolute(config)) return join(config, 'n3x/contexts.json');
  return home === '' ? undefined : join(home, '.config/n3x/contexts.json');
}

/** Reads and validates the file. A missing file counts as empty. Throws `UsageError`. */
export function readContexts(env: Terminal['env']): ContextFile {
  const path = contextsPath(env);
  if (path === undefined) return EMPTY;
  let content: unknown;
  try {
    content = parseJson(decodeText(readSmallFile(path)));
  } catch (error) {
    if (codeOf(error) === 'ENOENT' || codeOf(error) === 'ENOTDIR') return EMPTY;
    throw new UsageError(`cannot read ${path}: ${describeError(error)}`);
  }
  if (isRecord(content) && Number(content.version) > EMPTY.version) {
    throw new UsageError(`a newer n3xctl has written ${path}: upgrade this one`);
  }
  checkFile(
    content,
    (problem) => new UsageError(`${path} is damaged: ${problem}. Repair it, or remove it and log in again`),
  );
  return content;
}

/** The context with this name. Throws `N3X_NOT_FOUND`. */
export function findContext({ contexts }: ContextFile, name: string): SavedContext {
  const found = contexts.find((one) => one.name === name);
  if (found !== undefined) return found;
  const near = nearest(
    name,
    contexts.map((one) => one.name),
  );
  const hint = near === undefined ? '"n3xctl context list" shows all' : `did you mean ${near}?`;
  throw new N3xError(ERROR_CODES.notFound, `there is no context ${name}: ${hint}`);
}
