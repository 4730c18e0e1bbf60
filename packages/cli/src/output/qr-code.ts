/** Renders QR codes for terminals. A module is one square of a code. */
import { generate } from 'lean-qr';

/** Width of the light border, in modules. */
const BORDER = 4;
/** Block characters, indexed by their light halves: add 1 for the upper half, and 2 for the lower half. */
const BLOCKS = ' ▀▄█';
const WHITE_ON_BLACK = '\x1b[97;40m';
const RESET = '\x1b[0m';

/**
 * Renders a QR code with two rows of modules per line. Without `hasColours`, it appears inverted on a terminal with a
 * light background.
 */
export function qrCode(text: string, hasColours: boolean): string {
  const code = generate(text);
  const light = (x: number, y: number) => Number(!code.get(x, y));
  const lines: string[] = [];
  for (let y = -BORDER; y < code.size + BORDER; y += 2) {
    let line = '';
    for (let x = -BORDER; x < code.size + BORDER; x++) line += BLOCKS[light(x, y) + 2 * light(x, y + 1)];
    lines.push(hasColours ? WHITE_ON_BLACK + line + RESET : line);
  }
  return lines.join('\n');
}
