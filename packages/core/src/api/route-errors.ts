/** Error codes that many routes share. */
import type { ErrorCode } from '../base/errors.ts';

/** Error codes of reads: they need a cluster and, unless stale, a leader with a quorum. */
export const READ: readonly ErrorCode[] = ['N3X_NOT_INITIALISED', 'N3X_NO_QUORUM', 'N3X_TIMEOUT', 'N3X_OVERLOADED'];
/** Error codes of changes that go through the log. */
export const CHANGE: readonly ErrorCode[] = [...READ, 'N3X_REFUSED', 'N3X_CONFLICT', 'N3X_STORAGE'];
/** Error codes of lists that can show the past. */
export const LIST: readonly ErrorCode[] = [...READ, 'N3X_COMPACTED'];
