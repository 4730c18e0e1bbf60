/** The audit log of one host. */
import type { AuditedChange } from '../model/user/audit.ts';

/** What a shell implements to record changes. */
export interface AuditPort {
  /** Called in index order. After a restart, the entries after the stored state come again. */
  applied(change: AuditedChange, atMs: number): void;
  /** A snapshot has moved the state from index `after` to index `to`. */
  skipped(after: number, to: number): void;
}
