/** Searches the events of a run by their text. */
import { type EventLine, eventsBetween } from './events-in-view.ts';
import type { RunModel } from './run-model.ts';
import { countText } from './texts.ts';

/** Steps through the events that contain a search string, ignoring case. */
export class Finder {
  readonly #model: RunModel;
  /** All events. Computed at the first search. */
  #all: readonly EventLine[] | undefined;
  #text = '';
  #found: readonly EventLine[] = [];
  #place = -1;

  constructor(model: RunModel) {
    this.#model = model;
  }

  /** The current match. */
  get current(): EventLine | undefined {
    return this.#found[this.#place];
  }

  /** The number of matches, and which one is current. */
  get note(): string {
    if (this.#text === '') return '';
    const count = this.#found.length;
    return count === 0 ? 'nothing found' : `${countText(this.#place + 1)} of ${countText(count)}`;
  }

  /**
   * The next event with `text`, or the previous one. A new search begins at `fromUs`. After the last match, it
   * continues with the first. Undefined when there is no match.
   */
  next(text: string, fromUs: number, isForward: boolean): EventLine | undefined {
    const wanted = text.trim().toLowerCase();
    if (wanted !== this.#text) {
      this.#text = wanted;
      this.#found = wanted === '' ? [] : this.#lines().filter((line) => line.text.toLowerCase().includes(wanted));
      const after = this.#found.findIndex(({ at }) => at >= fromUs);
      const first = after < 0 ? this.#found.length : after;
      this.#place = isForward ? first : first - 1;
    } else this.#place += isForward ? 1 : -1;
    const count = this.#found.length;
    if (count > 0) this.#place = (this.#place + count) % count;
    return this.current;
  }

  #lines(): readonly EventLine[] {
    const { tables, recording } = this.#model;
    const rows = Array.from(tables.messages.sent, (_, row) => row);
    this.#all ??= eventsBetween(this.#model, 0, recording.endUs, rows, Infinity, Infinity).lines;
    return this.#all;
  }
}
