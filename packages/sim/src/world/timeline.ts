/**
 * The true time of a simulated world, and its planned events. Events at the same time happen in scheduling order, so
 * the seed alone determines a run.
 */

/**
 * A queue of events in virtual time: a binary heap ordered by time, then by scheduling order. The heap holds only
 * numbers, because V8 moves those much faster than references. The rest of each event stays in a numbered slot.
 */
export class Timeline {
  /** The heap: the time and the slot of each event. */
  readonly #times: number[] = [];
  readonly #slots: number[] = [];
  /** The action of each event, by slot. */
  readonly #actions: ((() => void) | undefined)[] = [];
  /** The position of each event in scheduling order, by slot. */
  readonly #sequences: number[] = [];
  readonly #freeSlots: number[] = [];
  #nowMs = 0;
  #sequence = 0;
  #executed = 0;

  /** Virtual time in ms since the start of the world. Reading it changes nothing. */
  get nowMs(): number {
    return this.#nowMs;
  }

  /** Number of executed events. */
  get executed(): number {
    return this.#executed;
  }

  /** Runs `action` after `delayMs`. A negative delay counts as zero. */
  after(delayMs: number, action: () => void): void {
    this.at(this.#nowMs + Math.max(0, delayMs), action);
  }

  /** Runs `action` at a time. A past time means now. */
  at(atMs: number, action: () => void): void {
    const slot = this.#freeSlots.pop() ?? this.#actions.length;
    this.#actions[slot] = action;
    this.#sequences[slot] = this.#sequence++;
    const time = Math.max(this.#nowMs, atMs);
    let position = this.#times.length;
    this.#times.push(time);
    this.#slots.push(slot);
    // Sift the event up the heap. It comes after all other events of the same time.
    while (position > 0 && time < this.#timeAt((position - 1) >> 1))
      position = this.#moveIntoGap(position, (position - 1) >> 1);
    this.#times[position] = time;
    this.#slots[position] = slot;
  }

  /** Runs all events due up to `untilMs` and advances the time. Calls `afterEach` after every event. */
  run(untilMs: number, afterEach: () => void): void {
    while (this.#times.length > 0 && this.#timeAt(0) <= untilMs) {
      this.#nowMs = this.#timeAt(0);
      this.#takeFirst()?.();
      this.#executed++;
      afterEach();
    }
    this.#nowMs = Math.max(this.#nowMs, untilMs);
  }

  /** Removes the earliest event and returns its action. The last event of the heap sifts down into the gap. */
  #takeFirst(): (() => void) | undefined {
    const slot = this.#slotAt(0);
    const last = this.#times.length - 1;
    let position = 0;
    for (let child = 1; child < last; child = 2 * position + 1) {
      if (child + 1 < last && this.#isBefore(child + 1, child)) child++;
      if (this.#isBefore(last, child)) break;
      position = this.#moveIntoGap(position, child);
    }
    this.#moveIntoGap(position, last);
    this.#times.pop();
    this.#slots.pop();
    const action = this.#actions[slot];
    this.#actions[slot] = undefined;
    this.#freeSlots.push(slot);
    return action;
  }

  /** Moves an event into a gap of the heap. Returns the new gap. */
  #moveIntoGap(gap: number, from: number): number {
    this.#times[gap] = this.#timeAt(from);
    this.#slots[gap] = this.#slotAt(from);
    return from;
  }

  #isBefore(one: number, other: number): boolean {
    const lead = this.#timeAt(other) - this.#timeAt(one);
    return lead > 0 || (lead === 0 && this.#sequenceAt(one) < this.#sequenceAt(other));
  }

  #timeAt(position: number): number {
    return this.#times[position] ?? 0;
  }

  #slotAt(position: number): number {
    return this.#slots[position] ?? 0;
  }

  #sequenceAt(position: number): number {
    return this.#sequences[this.#slotAt(position)] ?? 0;
  }
}
