/**
 * Maps characters to the keys of a US keyboard. VNC gives a guest key presses instead of characters, and the guest's
 * layout is unknown.
 */

/** A key by its `KeyboardEvent.code`. */
export interface Stroke {
  readonly code: string;
  readonly shift: boolean;
}

/** Each key with its characters without and with Shift. */
const KEYS: readonly (readonly [string, string])[] = [
  ...[...'ABCDEFGHIJKLMNOPQRSTUVWXYZ'].map((letter) => [`Key${letter}`, letter.toLowerCase() + letter] as const),
  ...[...')!@#$%^&*('].map((sign, digit) => [`Digit${digit}`, `${digit}${sign}`] as const),
  ['Space', ' '],
  ['Backquote', '`~'],
  ['Minus', '-_'],
  ['Equal', '=+'],
  ['BracketLeft', '[{'],
  ['BracketRight', ']}'],
  ['Backslash', '\\|'],
  ['Semicolon', ';:'],
  ['Quote', `'"`],
  ['Comma', ',<'],
  ['Period', '.>'],
  ['Slash', '/?'],
];

/** The key for one character. Undefined if there is none. */
export function strokeOf(character: string): Stroke | undefined {
  const found = KEYS.find(([, characters]) => characters.includes(character));
  return found && { code: found[0], shift: !found[1].startsWith(character) };
}
