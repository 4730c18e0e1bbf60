import * as fc from 'fast-check';
import t from 'tap';
import { ControlFilter, SCREEN } from './control-filter.ts';

/** A sequence that sets colours and the like. */
const COLOUR = new RegExp(`${String.fromCharCode(27)}\\[[ -?]*m`, 'g');

function shown(...pieces: string[]): string {
  const filter = new ControlFilter();
  return Buffer.concat(pieces.map((piece) => filter.push(Buffer.from(piece)))).toString();
}

t.test('text, line ends, tabs and colours come through', async (t) => {
  t.equal(shown('a\tb\r\n\u001b[1;32mOK\u001b[0m ä€😀\n'), 'a\tb\r\n\u001b[1;32mOK\u001b[0m ä€😀\n');
});

t.test('what would move, ask or rename does not', async (t) => {
  t.equal(shown('/ # \u001b[6n'), '/ # ', 'asks for the cursor, which the terminal would type');
  t.equal(shown('\u001b[2J\u001b[Hx'), 'x');
  t.equal(shown('\u001b]0;title\u0007x'), 'x');
  t.equal(shown('\u001b]0;title\u001b\\x'), 'x');
  t.equal(shown('\u001bPq...\u001b\\x\u001bcy\u001b(Bz'), 'xyz');
  t.equal(shown('a\u009b6nb\u0007\u0000'), 'a6nb');
});

t.test('a sequence cut in two is still one', async (t) => {
  t.equal(shown('a\u001b', '[', '6', 'n', 'b'), 'ab');
  t.equal(shown('\u001b[3', '1mred'), '\u001b[31mred');
});

t.test('whatever comes, no control but line ends, tabs and colours is shown', async (t) => {
  await fc.assert(
    fc.property(fc.array(fc.uint8Array({ maxLength: 60 }), { maxLength: 5 }), (pieces) => {
      const filter = new ControlFilter();
      const text = Buffer.concat(pieces.map((piece) => filter.push(piece))).toString('latin1');
      const left = text.replaceAll(COLOUR, '');
      return [...left].every((char) => char >= ' ' || '\n\r\t'.includes(char)) && !left.includes('\u007f');
    }),
  );
  t.pass();
});

/** Filters byte by byte, so that every sequence is cut at every place. */
function onScreen(text: string): string {
  const filter = new ControlFilter(SCREEN);
  const pieces = [...Buffer.from(text, 'latin1')].map((byte) => filter.push(Uint8Array.of(byte)));
  return Buffer.concat(pieces).toString('latin1');
}

t.test('a screen gets all that draws', async (t) => {
  const sequences = '[2J [10;20H [K [?25l [?1049h [?2004h [1;24r [38;2;255;255;255;48;2;255;255;255m (0 7 8 M c =';
  const text = `${sequences.replaceAll(/(\S+) ?/g, '\x1b$1x')}\b\x07\x0e\r\n\xc2\xa9`;
  t.equal(onScreen(text), text);
});

t.test('a screen gets nothing that a terminal would answer', async (t) => {
  const queries = '[6n [?6n [5n [c [>c [=c Z [18t [21t [x [>q [?u [>1u [?4m [?1;1S [?25$p [?1004h [?2048h [?1003h %@';
  const strings = [']11;?\x07', ']52;c;?\x1b\\', 'P$qm\x1b\\', 'P+q544e\x1b\\', '_Ga=q\x1b\\'];
  for (const query of [...queries.split(' '), ...strings, '\x1b[6n', `[${'0'.repeat(200)}6n`])
    t.equal(onScreen(`a\x1b${query}b`), 'ab', JSON.stringify(query));
  t.equal(onScreen('a\x05b'), 'ab');
  t.equal(onScreen('a\x1b]Rb\x1b]P1ff0000c'), 'abc', 'the commands for the palette of Linux end by themselves');
  t.equal(onScreen('\x1b[?1049;1004h'), '\x1b[?1049h');
  t.equal(onScreen('\x1b[6\x00n'), '\x00n');
});

t.test('the 8-bit form of a control passes in no encoding', async (t) => {
  t.equal(onScreen('\xc2\x9b6n'), '6n');
  t.equal(onScreen('\x9b6n\x9a'), '6n');
  t.equal(onScreen('\xe0\x82\x9b6n\xf0\x80\x82\x9b\xc0\x9b'), '\xe06n\xf0\xc0', 'overlong');
  t.equal(onScreen('\xc2\xc2\x9b\x9b6n'), '\xc26n', 'what is left forms no new control');
  t.equal(onScreen('\xc2\x1b[6n\x9b6n'), '\xc26n');
  t.equal(onScreen('caf\xe9 \xff'), 'caf\xe9 \xff', 'text in Latin-1 stays');
  const byte = fc.constantFrom(0x07, 0x1b, 0x41, 0x80, 0x82, 0x9b, 0xa0, 0xc0, 0xc2, 0xe0, 0xe2, 0xf0);
  fc.assert(
    fc.property(fc.array(byte, { maxLength: 30 }), (bytes) => {
      const passed = Buffer.from(onScreen(String.fromCharCode(...bytes)), 'latin1');
      // Decoding keeps only the bytes of whole characters.
      const text = passed.toString().replaceAll('\ufffd', '');
      const count = (all: Buffer) => all.filter((one) => one >= 0x80 && one < 0xa0).length;
      return !/[\x80-\x9f]/.test(text) && count(passed) === count(Buffer.from(text));
    }),
  );
});

t.test('all printable characters pass', async (t) => {
  fc.assert(
    fc.property(fc.string({ unit: 'binary' }), (any) => {
      const bytes = Buffer.from(any.replaceAll(/\p{Cc}/gu, '')).toString('latin1');
      return onScreen(bytes) === bytes;
    }),
  );
  t.pass();
});

t.test('a control string ends where a terminal ends it', async (t) => {
  for (const end of ['\x07', '\x18', '\x1a', '\xc2\x9c', '\x1b\\']) t.equal(onScreen(`\x1b]0;title${end}$ `), '$ ');
  t.equal(onScreen('\x1b]0;\xe2\x94\x9ctitle\x07$ '), '$ ', 'and not inside a character');
});

t.test('a screen gets no count that would keep it busy', async (t) => {
  for (const final of 'ILMSTZb') t.equal(onScreen(`\x1b[2147483647${final}\x1b[0200${final}`), `\x1b[0200${final}`);
  t.equal(onScreen('\x1b[32766;32766H'), '\x1b[32766;32766H');
});
