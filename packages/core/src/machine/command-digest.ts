/** Detects different commands that came under the same request id. */
import { ERROR_CODES } from '../base/errors.ts';
import type { Command } from './command.ts';
import type { CommandResult } from './command-result.ts';
import { recordHash } from './state/record-hash.ts';

/**
 * Returns a hash that is equal for all retries of a command. The `uid` is left out, because each retry of a creation
 * draws a new one. In a command about a volume it counts, because it says what the command changes. `volumeRestore` is
 * the exception: its retry finds another volume under the same name.
 */
export function digestOf(command: Command): number {
  const namesVolume = command.type.startsWith('volume') && command.type !== 'volumeRestore';
  return namesVolume ? recordHash(command.type, command) : digestWithoutUid(command);
}

/** Whether a stored digest is that of `command`. Earlier releases stored the digest of a volume's command without its uid. */
export function isDigestOf(digest: number, command: Command): boolean {
  return digest === digestOf(command) || digest === digestWithoutUid(command);
}

function digestWithoutUid(command: Command): number {
  if (command.type === 'collectionApply') return command.request;
  // `draft` holds values that differ in each retry, such as a newly encrypted secret. The host that takes the request
  // compares those itself.
  if ('draft' in command) return recordHash(command.type, { ...command, draft: undefined });
  return recordHash(command.type, 'uid' in command ? { ...command, uid: undefined } : command);
}

/** The answer when a request id is reused for a different change. */
export function usedTwice(requestId: string, index: number): CommandResult {
  const message = `request id ${requestId} was already used for another change: nothing was done. Use a new id for each change`;
  return { ok: false, index, error: { code: ERROR_CODES.conflict, message, details: { requestId } } };
}
