/** The single buffer for a script's output. Results and the nodes' events appear in the order in which they happen. */
import type { EventLevel } from '@n3x/core/raft/events';

/** The lowest visible event level. `none` also hides results, but never errors. */
export type OutputLevel = EventLevel | 'error' | 'none';

/** All levels, the quietest last. */
export const OUTPUT_LEVELS: readonly OutputLevel[] = ['debug', 'info', 'warn', 'error', 'none'];

/** Collects lines, indented by the nesting of the work. */
export class Output {
  level: OutputLevel = 'warn';
  #lines: string[] = [];
  #depth = 0;
  #hasHiddenResults = false;

  /** Adds a result of one or more lines. */
  print(text: string): void {
    if (this.level === 'none') this.#hasHiddenResults = true;
    else this.#add(text);
  }

  /** Adds an error, which appears at any level. */
  error(text: string): void {
    this.#add(text);
  }

  /** Adds an event if its level is visible. */
  event(level: EventLevel, text: string): void {
    if (OUTPUT_LEVELS.indexOf(level) >= OUTPUT_LEVELS.indexOf(this.level)) this.#add(`${level.toUpperCase()} ${text}`);
  }

  /** Runs `work` with its lines indented by two more spaces. */
  nested(work: () => void): void {
    this.#depth++;
    try {
      work();
    } finally {
      this.#depth--;
    }
  }

  /** Returns and clears the text. Returns `ok (quiet)` when all of it was hidden. */
  take(): string {
    const text = this.#lines.join('\n');
    const quiet = this.#hasHiddenResults && text === '';
    this.#lines = [];
    this.#hasHiddenResults = false;
    return quiet ? 'ok (quiet)' : text;
  }

  #add(text: string): void {
    for (const line of text.split('\n')) this.#lines.push(`${'  '.repeat(this.#depth)}${line}`);
  }
}
