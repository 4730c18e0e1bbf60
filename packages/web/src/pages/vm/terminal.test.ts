/** Holds the filter of a console's output against the real xterm.js, so that a new version cannot answer unnoticed. */
import { ControlFilter, SCREEN } from '@n3x/core/base/control-filter';
import xterm from '@xterm/xterm';
import * as fc from 'fast-check';
import t from 'tap';

/** What a terminal sends for this output, and the modes in which it would report the focus or the mouse later. */
async function reactions(output: Uint8Array): Promise<string[]> {
  const terminal = new xterm.Terminal({ logLevel: 'off', windowOptions: { getWinSizeChars: true } });
  const found: string[] = [];
  terminal.onData((text) => found.push(text));
  terminal.onBinary((text) => found.push(text));
  // Only a terminal in a page answers for its colours, or for its size in pixels.
  for (const colour of [4, 10, 11, 12]) terminal.parser.registerOscHandler(colour, () => found.push('colour') < 0);
  terminal.parser.registerCsiHandler({ final: 't' }, () => found.push('window') < 0);
  terminal.parser.registerCsiHandler({ prefix: '?', final: 'h' }, (modes) => {
    if (modes.some((mode) => [9, 1000, 1002, 1003, 1004].includes(Number(mode)))) found.push('reports');
    return false;
  });
  await new Promise<void>((resolve) => terminal.write(output, resolve));
  terminal.dispose();
  return found;
}

const filtered = (bytes: Uint8Array) => new ControlFilter(SCREEN).push(bytes);

/** All that makes xterm.js 6 send something, without the ESC. */
const QUERIES = [
  ...'[c [0c [>c [5n [6n [?6n [4$p [?25$p [18t [?1004h [?9h [?1000h [?1002h [?25;1003h'.split(' '),
  ...['P$qm', 'P$q"p', ']4;1;?', ']10;?', ']11;?', ']12;?'].map((text) => `${text}\x1b\\`),
];

t.test('no query of xterm.js passes, with 7 or 8 bits', async (t) => {
  for (const query of QUERIES) {
    const c1 = String.fromCharCode(query.charCodeAt(0) + 0x40);
    for (const text of [`\x1b${query}`, `${c1}${query.slice(1)}`]) {
      const bytes = new TextEncoder().encode(text);
      t.not((await reactions(bytes)).length, 0, `xterm.js answers ${JSON.stringify(text)}`);
      t.same(await reactions(filtered(bytes)), []);
    }
  }
});

t.test('no sequence with one parameter makes xterm.js answer', async (t) => {
  const finals = Array.from({ length: 0x7f - 0x30 }, (_, at) => String.fromCharCode(0x30 + at));
  const middles = ['', '0', '5', '6', '18', '1004'].flatMap((number) => [...' !"$', ''].map((sign) => number + sign));
  const starts = [
    '',
    '#',
    '%',
    '(',
    ' ',
    ...['[', '[?', '[>', '[='].flatMap((one) => middles.map((rest) => one + rest)),
  ];
  const text = starts.flatMap((start) => finals.map((final) => `\x1b${start}${final}\n`)).join('');
  t.same(await reactions(filtered(new TextEncoder().encode(text))), []);
});

t.test('nor do queries that are cut and mixed with controls', async (t) => {
  const noise = [
    ...'\x00\x07\n\x18\x1b\x7f\x90\x9b\x9c\x9d\xc2\xe0\x82',
    '\xef\xbb\xbf',
    '\x1b[m',
    '\x1b[6n',
    '\x1b[?',
  ];
  const cut = fc
    .tuple(fc.constantFrom(...QUERIES), fc.nat(6), fc.array(fc.constantFrom(...noise), { maxLength: 3 }))
    .map(([query, at, between]) => `\x1b${query}`.slice(0, at) + between.join('') + `\x1b${query}`.slice(at));
  await fc.assert(
    fc.asyncProperty(fc.array(cut, { minLength: 20, maxLength: 40 }), async (pieces) => {
      const bytes = Uint8Array.from(pieces.join(''), (one) => one.charCodeAt(0));
      return (await reactions(filtered(bytes))).length === 0;
    }),
  );
  t.pass();
});
