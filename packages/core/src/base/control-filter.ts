/**
 * Makes a guest's output safe to show on a terminal. It may contain escape sequences (ECMA-48) that rename the window,
 * or make the terminal answer as if somebody typed. Only listed sequences pass, so an unknown one cannot do that.
 */

const ESCAPE = 0x1b;
const BELL = 0x07;
/** Maximum length of a sequence after its ESC. A longer one is dropped like an unknown one. */
const SEQUENCE_MAX = 128;

/** What passes a filter, besides text. */
export interface Passing {
  /** Control characters. */
  readonly controls: readonly number[];
  /** Gets a sequence without its ESC. Returns the part that passes, which may be empty. */
  sequence(text: string): string;
}

/** For a log: line ends, tabs and colours. */
export const LOG: Passing = {
  controls: [0x09, 0x0a, 0x0d],
  sequence: (text) => (/^\[[\d;:]*m$/.test(text) ? text : ''),
};

/**
 * The sequences that only draw: they move the cursor, erase, scroll, or choose colours, a character set, the cursor's
 * shape, the insert mode or the keypad's mode. See "XTerm Control Sequences".
 */
const DRAWING =
  /^(?:\[(?:[\d;:]*[@A-MPSTXZ`abd-gmrsu]|\?\d*[JK]|4[hl]|!p|\d* q)|[78DEHMc=>]|[()*+][0-9A-Z]|#[3-8]|%G)$/;
/** The private modes in which a terminal still sends only keys. Others make it report its focus, its size or the mouse. */
const QUIET_MODES = ['1', '5', '6', '7', '12', '25', '47', '66', '1047', '1048', '1049', '2004', '2026'];

/** For a console: all that a program needs to draw on the whole screen. */
export const SCREEN: Passing = {
  // ENQ asks for the terminal's answerback, and CAN begins a transfer with ZMODEM.
  controls: [...Array(0x20).keys()].filter((byte) => byte !== 0x05 && byte !== 0x18),
  sequence: (text) => {
    if (DRAWING.test(text)) return text;
    const [, list = '', final] = /^\[\?([\d;]+)([hl])$/.exec(text) ?? [];
    const modes = list.split(';').filter((mode) => QUIET_MODES.includes(mode));
    return modes.length === 0 ? '' : `[?${modes.join(';')}${final}`;
  },
};

/**
 * - `lead`: after 0xC2, the first UTF-8 byte of a C1 control character and of some printable characters.
 * - `sequence`: after ESC.
 * - `string`: inside a control string, such as a window title. It ends at a bell, a newline or an escape.
 */
type State = 'text' | 'lead' | 'sequence' | 'string';

/** Filters a stream of bytes. It keeps state, so a sequence may be split across chunks. */
export class ControlFilter {
  readonly #passing: Passing;
  #state: State = 'text';
  /** The unfinished sequence, without its ESC. */
  #sequence = '';

  constructor(passing = LOG) {
    this.#passing = passing;
  }

  /** The part of `bytes` that may be shown. */
  push(bytes: Uint8Array): Uint8Array {
    const shown: number[] = [];
    for (const byte of bytes) this.#state = this.#step(byte, shown);
    return Uint8Array.from(shown);
  }

  #step(byte: number, shown: number[]): State {
    if (byte === ESCAPE) {
      this.#sequence = '';
      return 'sequence';
    }
    switch (this.#state) {
      case 'text':
        return this.#stepText(byte, shown);
      case 'lead':
        // A lone 0xC2 is dropped too, because it could form a control with a later byte.
        if (byte < 0x80 || byte > 0xbf) return this.#stepText(byte, shown);
        if (byte >= 0xa0) shown.push(0xc2, byte);
        return 'text';
      case 'sequence':
        return byte < 0x20 || byte > 0x7e ? this.#stepText(byte, shown) : this.#stepSequence(byte, shown);
      case 'string':
        if (byte === BELL) return 'text';
        return byte === 0x0a ? this.#stepText(byte, shown) : 'string';
    }
  }

  #stepText(byte: number, shown: number[]): State {
    if (byte === 0xc2) return 'lead';
    if ((byte >= 0x20 && byte !== 0x7f) || this.#passing.controls.includes(byte)) shown.push(byte);
    return 'text';
  }

  #stepSequence(byte: number, shown: number[]): State {
    const character = String.fromCharCode(byte);
    const before = this.#sequence;
    if (before === '' && 'PX^_'.includes(character)) return 'string';
    // Linux's commands for its palette have a fixed length, and no terminator.
    if (before === ']' && character !== 'P') return character === 'R' ? 'text' : 'string';
    if (before === '' ? character === ']' : before.startsWith(']')) {
      this.#sequence += character;
      return this.#sequence.length < ']Pnrrggbb'.length ? 'sequence' : 'text';
    }
    if (before.length <= SEQUENCE_MAX) this.#sequence += character;
    // After `ESC [`, digits and some signs are parameters. In other sequences they are the final byte.
    const isFinal = before.startsWith('[') ? byte >= 0x40 : byte >= 0x30 && this.#sequence !== '[';
    if (!isFinal) return 'sequence';
    const passed = this.#sequence.length > SEQUENCE_MAX ? '' : this.#passing.sequence(this.#sequence);
    if (passed !== '') shown.push(ESCAPE, ...Array.from(passed, (one) => one.charCodeAt(0)));
    return 'text';
  }
}
