/** Detects different commands that came under the same request id. */
import { ERROR_CODES } from '../base/errors.ts';
import type { Command } from './command.ts';
import type { CommandResult } from './command-result.ts';
import { recordHash } from './state/record-hash.ts';

/** Equal for all retries of a command. The uid is left out, since every retry draws a new one. */
export function digestOf(command: Command): number {
  if (command.type === 'collectionApply') return command.request;
  // Every retry encrypts a secret again. The host that takes the request compares the values.
  if ('draft' in command) return recordHash(command.type, { ...command, draft: undefined });
  return recordHash(command.type, 'uid' in command ? { ...command, uid: undefined } : command);
}

/** The answer when a request id is reused for a different change. */
export function usedTwice(requestId: string, index: number): CommandResult {
  const message = `request id ${requestId} was already used for another change: nothing was done. Use a new id for each change`;
  return { ok: false, index, error: { code: ERROR_CODES.conflict, message, details: { requestId } } };
}
