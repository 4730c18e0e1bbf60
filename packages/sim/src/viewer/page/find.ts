/** Searches the events of a run by their text. */
import { type EventLine, eventsBetween } from './events-in-view.ts';
import type { RunModel } from './run-model.ts';
import { countText } from './texts.ts';

/** Steps through the events that contain a search string, ignoring case. */
export class Finder {
  readonly #model: RunModel;
  /** All events. Computed at the first search. */
  #allEvents: readonly EventLine[] | undefined;
  #query = '';
  #matches: readonly EventLine[] = [];
  #matchIndex = -1;

  constructor(model: RunModel) {
    this.#model = model;
  }

  /** The current match. */
  get current(): EventLine | undefined {
    return this.#matches[this.#matchIndex];
  }

  /** The number of matches, and which one is current. */
  get note(): string {
    if (this.#query === '') return '';
    const count = this.#matches.length;
    return count === 0 ? 'nothing found' : `${countText(this.#matchIndex + 1)} of ${countText(count)}`;
  }

  /**
   * The next event with `text`, or the previous one. A new search begins at `fromUs`. After the last match, it
   * continues with the first. Undefined when there is no match.
   */
  next(text: string, fromUs: number, isForward: boolean): EventLine | undefined {
    const wanted = text.trim().toLowerCase();
    if (wanted !== this.#query) {
      this.#query = wanted;
      this.#matches = wanted === '' ? [] : this.#allLines().filter((line) => line.text.toLowerCase().includes(wanted));
      const after = this.#matches.findIndex(({ at }) => at >= fromUs);
      const first = after < 0 ? this.#matches.length : after;
      this.#matchIndex = isForward ? first : first - 1;
    } else this.#matchIndex += isForward ? 1 : -1;
    const count = this.#matches.length;
    if (count > 0) this.#matchIndex = (this.#matchIndex + count) % count;
    return this.current;
  }

  #allLines(): readonly EventLine[] {
    const { tables, recording } = this.#model;
    const rows = Array.from(tables.messages.sent, (_, row) => row);
    this.#allEvents ??= eventsBetween(this.#model, 0, recording.endUs, rows, Infinity, Infinity).lines;
    return this.#allEvents;
  }
}
