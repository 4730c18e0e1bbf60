/** Explains why the stored state may be ahead of the audit log when a host starts. */
import { PERMIT_SINCE } from '@n3x/core/machine/command';
import { CLUSTER_KEY } from '@n3x/core/machine/state/record';
import { decodeRecord } from '@n3x/core/machine/state/record-codec';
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
export function storedPosition({ applied, compacted, records }: StoredState): StoredPosition {
  const to = applied.index;
  // The host stopped between storing a snapshot and recording its gap.
  if (to === compacted.index) return { to, reason: 'snapshot' };
  const bytes = records.get(CLUSTER_KEY);
  const cluster = bytes === undefined ? undefined : decodeRecord(CLUSTER_KEY, bytes);
  // Versions of n3x without an audit log cannot read the command format `PERMIT_SINCE`. So only in a cluster below that
  // format can such an older version explain the gap.
  return { to, reason: cluster?.kind === 'cluster' && cluster.commandFormat < PERMIT_SINCE ? 'older' : 'unrecorded' };
}
