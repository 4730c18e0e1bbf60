/** The port through which the loop writes the audit log of its host. */
import type { AuditedChange } from '../model/user/audit.ts';

/** What the shell (the daemon or simulator around the loop) implements to record changes. */
export interface AuditPort {
  /**
   * Records an applied change. Called in index order. After a restart, the entries after the stored state are reported
   * again.
   */
  applied(change: AuditedChange, atMs: number): void;
  /** A snapshot has moved the state from index `after` to index `to`. */
  skipped(after: number, to: number): void;
}
