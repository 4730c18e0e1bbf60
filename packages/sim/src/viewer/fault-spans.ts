/** Turns the fault texts of a trace into time spans, for the viewer's timeline. */

/** One fault. `untilMs` is undefined when it lasts until all faults end. */
export interface FaultSpan {
  readonly fromMs: number;
  untilMs: number | undefined;
  readonly text: string;
  /** The hosts in its text. */
  readonly hosts: readonly string[];
}

/** Faults that `heal` ends, by the first word of their text. */
const ENDED_BY_HEAL = ['partition', 'cut'];
const ENDED_BY_START = ['crash', 'power'];
/** Faults that happen at one moment. */
const SUDDEN = ['heal', 'mend', 'restart', 'drift', 'jump', 'join', 'remove', 'rot', 'wipe', 'upgrade', 'downgrade'];
/** Maximum number of spans. The earliest are dropped first. */
const SPANS_MAX = 20_000;

/** Tracks the faults of a run. */
export class FaultSpans {
  readonly #spans: FaultSpan[] = [];

  /** All spans, ordered by their start. */
  get spans(): readonly FaultSpan[] {
    return this.#spans;
  }

  /** Adds a fault. */
  add(atMs: number, text: string): void {
    const [kind = ''] = text.split(' ', 1);
    if (kind === 'heal') this.#end(atMs, ({ text: other }) => ENDED_BY_HEAL.includes(firstWord(other)));
    if (kind === 'partition') this.#end(atMs, ({ text: other }) => firstWord(other) === 'partition');
    if (kind === 'mend') this.#end(atMs, ({ text: other }) => other === text.replace('mend', 'cut'));
    const lasting = /\bfor (\d+(?:\.\d+)?)(ms|s)\b/.exec(text);
    const lastsMs = lasting === null ? undefined : Number(lasting[1]) * (lasting[2] === 's' ? 1_000 : 1);
    // A sudden fault ends at once. A fault without a duration stays open.
    const untilMs = SUDDEN.includes(kind) ? atMs : lastsMs === undefined ? undefined : atMs + lastsMs;
    this.#spans.push({ fromMs: atMs, untilMs, text, hosts: [...new Set(text.match(/\bn\d+\b/g) ?? [])] });
    if (this.#spans.length > SPANS_MAX) this.#spans.shift();
  }

  /** Called when a daemon starts. Ends the host's open `crash` and `power` spans. */
  started(atMs: number, host: string): void {
    this.#end(atMs, ({ text, hosts }) => ENDED_BY_START.includes(firstWord(text)) && hosts.includes(host));
  }

  /** Ends the open spans that match. */
  #end(atMs: number, matches: (span: FaultSpan) => boolean): void {
    for (const span of this.#spans) {
      if (span.untilMs === undefined && matches(span)) span.untilMs = atMs;
    }
  }
}

function firstWord(text: string): string {
  return text.split(' ', 1)[0] ?? '';
}
