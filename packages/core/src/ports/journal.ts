/** The port for structured log lines from the core. The daemon or simulator around it formats them. */

/** Severity of a line. */
export type LogLevel = 'debug' | 'info' | 'warn' | 'error';

/** Where the core logs. */
export interface JournalPort {
  /** `event` is a stable dotted name such as `raft.leading`; `fields` are its details. */
  log(level: LogLevel, event: string, fields: Readonly<Record<string, unknown>>): void;
  /** The loop cannot continue safely. The process must exit with this reason. */
  fatal(event: string, fields: Readonly<Record<string, unknown>>): void;
}
