/** Explains why the stored state may be ahead of the audit log when a host starts. */
import type { AuditGap } from '@n3x/core/model/user/audit';
import type { StoredState } from '@n3x/core/ports/storage';

/** The index of the stored state, and the reason for a gap before it. */
export interface StoredPosition {
  readonly to: number;
  readonly reason: AuditGap['reason'];
}

/**
 * Returns the index of the stored state, with the reason for a possible gap in the audit log. The reason is
 * `unrecorded` if the store shows no harmless cause.
 */
export function storedPosition({ applied, compacted }: StoredState): StoredPosition {
  const to = applied.index;
  // The host stopped between storing a snapshot and recording its gap.
  return { to, reason: to === compacted.index ? 'snapshot' : 'unrecorded' };
}
