/** Lends the user's terminal to a guest, and gives it back fit for a shell, whatever program the guest was running. */
import { ControlFilter, SCREEN } from '@n3x/core/base/control-filter';

/** The private modes whose reset moves the cursor, so that only a set one is reset: other screens, and the origin. */
const MOVING_MODES = ['1049', '1047', '47', '6'];

/**
 * Resets the other things that {@link SCREEN} lets a guest set: the scrolling region, around which the cursor is saved,
 * then modes, colours, the cursor's shape, the keypad and the character set.
 */
const RESET = ['7', '[r', '8', '[?1;5;12;66;2004;2026l', '[?7;25h', '[4l', '[m', '[0 q', '>', '(B\x0f'];

/** The screen of a terminal while a guest draws on it. */
export class LentScreen {
  readonly #setModes = new Set<string>();
  readonly #filter = new ControlFilter({ ...SCREEN, sequence: (text) => this.#note(SCREEN.sequence(text)) });

  /** What the terminal gets of the guest's output. A host with an earlier release passes queries too, which end here. */
  show(output: Uint8Array): Uint8Array {
    return this.#filter.push(output);
  }

  /** The output that undoes the guest's settings. It erases nothing of the ordinary screen. */
  restore(): string {
    const left = MOVING_MODES.filter((mode) => this.#setModes.has(mode)).map((mode) => `[?${mode}l`);
    return [...left, ...RESET].map((sequence) => `\x1b${sequence}`).join('');
  }

  #note(sequence: string): string {
    if (sequence === 'c') this.#setModes.clear();
    const [, modes, final] = /^\[\?([\d;]+)([hl])$/.exec(sequence) ?? [];
    for (const mode of modes?.split(';') ?? []) {
      if (final === 'h') this.#setModes.add(mode);
      else this.#setModes.delete(mode);
    }
    return sequence;
  }
}
