/** The flags that control how a set updates its VMs: how many may be down at once, and what happens after a failure. */

import type { OnFailure } from '@n3x/core/model/set/vm-set';
import { parseWholeNumber } from './number.ts';

export interface SetFlags {
  readonly maxUnavailable?: string;
  readonly onFailure?: string;
}

/** The limits of a set as the API takes them. Throws `UsageError`. */
export function parseSetLimits(flags: SetFlags): { maxUnavailable?: number; onFailure?: OnFailure } {
  const { maxUnavailable, onFailure } = flags;
  return {
    ...(maxUnavailable === undefined
      ? {}
      : { maxUnavailable: parseWholeNumber('--max-unavailable', maxUnavailable, 1, 256) }),
    ...(onFailure === undefined
      ? {}
      : { onFailure: onFailure === 'pause' || onFailure === 'keep' ? onFailure : 'rollback' }),
  };
}
