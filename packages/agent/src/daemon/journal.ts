/**
 * Structured log lines on standard error: JSON for a journal or collector, or plain text for people. Under systemd,
 * each line has its priority, so that `journalctl -p` works.
 */
import type { JournalPort, LogLevel } from '@n3x/core/ports/journal';
import pino from 'pino';

export interface JournalOptions {
  readonly level: LogLevel;
  readonly format: 'json' | 'pretty';
  /** Name of this host, added to every JSON line. */
  readonly host: string;
}

/** A journal whose level can be changed at runtime. */
export interface Journal extends JournalPort {
  setLevel(level: LogLevel): void;
  /** Logs lines of the audit log, which are JSON already, with one system call. */
  audit(lines: readonly string[]): void;
}

/** Called after a `fatal` line was written. It must end the process. */
export type OnFatal = (event: string, fields: Readonly<Record<string, unknown>>) => void;

/** Creates the journal of a daemon. It writes synchronously, so that a dying process loses no lines. */
export function createJournal(options: JournalOptions, onFatal: OnFatal): Journal {
  const sink = pino.destination({ dest: 2, sync: true });
  const stream = options.format === 'json' ? sink : { write: (line: string) => void sink.write(prettyLine(line)) };
  const logger = pino(
    {
      level: options.level,
      base: { host: options.host },
      messageKey: 'event',
      timestamp: pino.stdTimeFunctions.isoTime,
      formatters: { level: (label) => ({ level: label }) },
    },
    stream,
  );
  return {
    log: (level, event, fields) => logger[level](fields, event),
    audit: (lines) => {
      if (lines.length === 0 || !logger.isLevelEnabled('info')) return;
      // Build the lines by hand, so that the audit lines need no second encoding. The slice drops the closing brace.
      const openObject = JSON.stringify({ level: 'info', time: new Date(), host: options.host }).slice(0, -1);
      const before = `${openObject},"line":`;
      const after = ',"event":"audit"}\n';
      if (options.format === 'json') sink.write(before + lines.join(after + before) + after);
      else sink.write(lines.map((line) => prettyLine(before + line + after)).join(''));
    },
    fatal: (event, fields) => {
      logger.fatal(fields, event);
      onFatal(event, fields);
    },
    setLevel: (level) => {
      logger.level = level;
    },
  };
}

/**
 * Formats a JSON log line for people, as in `12:30:01.250 info raft.leading leader=1 term=2`. Lines that are not JSON
 * stay unchanged.
 */
export function prettyLine(line: string): string {
  let parsed: unknown;
  try {
    parsed = JSON.parse(line);
  } catch {
    return line;
  }
  if (typeof parsed !== 'object' || parsed === null) return line;
  const { time, level, event, host: _host, ...fields } = parsed as Record<string, unknown>;
  const words = Object.entries(fields).map(
    ([key, value]) => `${key}=${typeof value === 'string' ? quoted(value) : JSON.stringify(value)}`,
  );
  const clock = typeof time === 'string' ? time.slice(11, 23) : '';
  return `${[clock, String(level).padEnd(5), String(event), ...words].join(' ')}\n`;
}

/** Quotes a value if it is empty, or has white space, a quote or `=`. */
function quoted(text: string): string {
  return /^[^\s"=]+$/.test(text) ? text : JSON.stringify(text);
}
