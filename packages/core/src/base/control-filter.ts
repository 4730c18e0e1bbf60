/**
 * Makes a guest's output safe to show on a terminal. It may contain escape sequences (ECMA-48) that rename the window,
 * or make the terminal answer as if somebody typed. Only listed sequences pass, so an unknown one cannot do that.
 */

const ESCAPE = '\x1b';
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
/** A count of 10,000 or more for lines, tabs or repeats. xterm.js loops that often, so that its page would hang. */
const HUGE_COUNT = /^\[0*[1-9]\d{4}[\d;:]*[ILMSTZb]$/;
/** The private modes in which a terminal still sends only keys. Others make it report its focus, its size or the mouse. */
const QUIET_MODES = ['1', '5', '6', '7', '12', '25', '47', '66', '1047', '1048', '1049', '2004', '2026'];

/** For a console: all that a program needs to draw on the whole screen. */
export const SCREEN: Passing = {
  // ENQ asks for the terminal's answerback, and CAN begins a transfer with ZMODEM.
  controls: [...Array(0x20).keys()].filter((byte) => byte !== 0x05 && byte !== 0x18),
  sequence: (text) => {
    if (DRAWING.test(text)) return HUGE_COUNT.test(text) ? '' : text;
    const [, list = '', final] = /^\[\?([\d;]+)([hl])$/.exec(text) ?? [];
    const modes = list.split(';').filter((mode) => QUIET_MODES.includes(mode));
    return modes.length === 0 ? '' : `[?${modes.join(';')}${final}`;
  },
};

/**
 * - `sequence`: after ESC.
 * - `string`: inside a control string, such as a window title. It ends at one of {@link STRING_ENDS}, or at an escape.
 */
type State = 'text' | 'sequence' | 'string';

/** BEL, CAN, SUB and ST, as in terminals. A newline too, so that a stray introducer hides at most one line. */
const STRING_ENDS = ['\x07', '\x18', '\x1a', '\xc2\x9c', '\n'];

/** A well-formed character of UTF-8 with several bytes and no overlong form. */
const WIDE_CHARACTER =
  /^(?:[\xc2-\xdf]|\xe0[\xa0-\xbf]|[\xe1-\xef][\x80-\xbf]|(?:\xf0[\x90-\xbf]|[\xf1-\xf4][\x80-\xbf])[\x80-\xbf])[\x80-\xbf]$/;
/** The first bytes of such a character. */
const UNFINISHED = /^(?:[\xc2-\xdf]|[\xe0-\xef][\x80-\xbf]?|[\xf0-\xf4][\x80-\xbf]{0,2})$/;
/** A C1 control, which is the 8-bit form of an ESC sequence: as a character of UTF-8, or as a byte outside of one. */
const C1 = /^\xc2?[\x80-\x9f]$/;

/**
 * Filters a stream of bytes. It keeps state, so a sequence or a character may be split across chunks.
 *
 * The bytes 0x80 to 0x9F pass only inside a printable character of UTF-8, because a lenient terminal takes a lone 0x9B,
 * or an overlong form of it, for `ESC [`. Its strings hold bytes, one in each code unit.
 */
export class ControlFilter {
  readonly #passing: Passing;
  /** The first bytes of a character. */
  #unfinished = '';
  #state: State = 'text';
  /** The unfinished sequence, without its ESC. */
  #sequence = '';
  /** What has passed of the present chunk. */
  #shown = '';

  constructor(passing = LOG) {
    this.#passing = passing;
  }

  /** The part of `bytes` that may be shown. */
  push(bytes: Uint8Array): Uint8Array {
    this.#shown = '';
    for (const byte of bytes) this.#read(byte);
    return Uint8Array.from(this.#shown, (one) => one.charCodeAt(0));
  }

  /** Takes a step for each whole character, and for each byte that belongs to none. */
  #read(byte: number): void {
    const before = this.#unfinished;
    const next = String.fromCharCode(byte);
    this.#unfinished = '';
    if (byte >= 0x80 && UNFINISHED.test(before + next)) this.#unfinished = before + next;
    else if (before === '' || WIDE_CHARACTER.test(before + next)) this.#state = this.#step(before + next);
    else {
      for (const stray of before) this.#state = this.#step(stray);
      this.#read(byte);
    }
  }

  #step(character: string): State {
    if (character === ESCAPE) {
      this.#sequence = '';
      return 'sequence';
    }
    switch (this.#state) {
      case 'text':
        return this.#stepText(character);
      case 'sequence':
        return character < ' ' || character > '~' ? this.#stepText(character) : this.#stepSequence(character);
      case 'string':
        if (!STRING_ENDS.includes(character)) return 'string';
        return character === '\n' ? this.#stepText(character) : 'text';
    }
  }

  #stepText(character: string): State {
    const code = character.charCodeAt(0);
    const isControl = code < 0x20 || code === 0x7f || (code > 0x7f && C1.test(character));
    if (!isControl || this.#passing.controls.includes(code)) this.#shown += character;
    return 'text';
  }

  #stepSequence(character: string): State {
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
    const isFinal = before.startsWith('[') ? character >= '@' : character >= '0' && this.#sequence !== '[';
    if (!isFinal) return 'sequence';
    const passed = this.#sequence.length > SEQUENCE_MAX ? '' : this.#passing.sequence(this.#sequence);
    if (passed !== '') this.#shown += ESCAPE + passed;
    return 'text';
  }
}
