/**
 * Makes a guest's output safe to show on a terminal. It may contain escape sequences (ECMA-48) that move the cursor,
 * rename the window or make the terminal answer as if somebody typed. Only text and colours pass the filter.
 */

const ESCAPE = 0x1b;
const BELL = 0x07;
/**
 * Maximum length in bytes of the parameters of a control sequence. A longer sequence is dropped like an unknown one.
 */
const PARAMETERS_MAX = 32;

type State =
  | { readonly at: 'text' }
  /** After 0xC2, the first UTF-8 byte of a C1 control character and of some printable characters. */
  | { readonly at: 'lead' }
  // After ESC.
  | { readonly at: 'escape' }
  // Inside a control sequence, which begins with `ESC [`.
  | { readonly at: 'control'; readonly parameters: number[] }
  /** Inside a control string, such as a window title. It ends at a bell, a newline or an escape. */
  | { readonly at: 'string' };

const TEXT: State = { at: 'text' };

/** Filters a stream of bytes. It keeps state, so a sequence may be split across chunks. */
export class ControlFilter {
  #state: State = TEXT;

  /** The part of `bytes` that may be shown. */
  push(bytes: Uint8Array): Uint8Array {
    const shown: number[] = [];
    for (const byte of bytes) this.#state = this.#step(byte, shown);
    return Uint8Array.from(shown);
  }

  #step(byte: number, shown: number[]): State {
    const state = this.#state;
    switch (state.at) {
      case 'text':
        return stepText(byte, shown);
      case 'lead':
        // U+0080 to U+009F are controls too.
        if (byte >= 0x80 && byte <= 0x9f) return TEXT;
        shown.push(0xc2);
        return stepText(byte, shown);
      case 'escape':
        // `ESC [` begins a control sequence. `ESC P`, `ESC X`, `ESC ]`, `ESC ^` and `ESC _` begin a control string.
        if (byte === 0x5b) return { at: 'control', parameters: [] };
        if ([0x50, 0x58, 0x5d, 0x5e, 0x5f].includes(byte)) return { at: 'string' };
        // Skip intermediate bytes. Any other byte ends the sequence.
        return byte >= 0x20 && byte <= 0x2f ? state : TEXT;
      case 'control':
        if (byte === ESCAPE) return { at: 'escape' };
        // A byte in this range is the final byte of the sequence.
        if (byte >= 0x40 && byte <= 0x7e) {
          // Only SGR (`ESC [ ... m`), which sets colours and text styles, is passed on.
          if (byte === 0x6d && state.parameters.length <= PARAMETERS_MAX) {
            shown.push(ESCAPE, 0x5b, ...state.parameters, byte);
          }
          return TEXT;
        }
        // Any byte that is not a parameter aborts the sequence.
        if (byte < 0x20 || byte > 0x3f) return stepText(byte, shown);
        if (state.parameters.length <= PARAMETERS_MAX) state.parameters.push(byte);
        return state;
      case 'string':
        if (byte === ESCAPE) return { at: 'escape' };
        return byte === BELL || byte === 0x0a ? stepText(byte, shown) : state;
    }
  }
}

/** Handles one byte of ordinary text: appends it to `shown` if it is harmless, and returns the next state. */
function stepText(byte: number, shown: number[]): State {
  if (byte === ESCAPE) return { at: 'escape' };
  if (byte === 0xc2) return { at: 'lead' };
  const printable = byte >= 0x20 && byte !== 0x7f;
  if (printable || byte === 0x0a || byte === 0x0d || byte === 0x09) shown.push(byte);
  return TEXT;
}
