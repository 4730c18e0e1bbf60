import t from 'tap';
import { parse } from 'yaml';
import { readYamlValue } from './yaml-input.ts';

const lines = (count: number, line: (at: number) => string) =>
  Array.from({ length: count }, (_, at) => line(at)).join('\n');

t.test('aliases and merges give what the library gives', async (t) => {
  for (const text of [
    'a: &x {b: [1, &y two]}\nc: *x\nd: [*y, *x]',
    'a: &x {b: 1, c: 2}\nd: &y {e: 3}\nf: {<<: [*x, *y], b: 4}\ng: {!!merge <<: *x}',
    '- &x 1\n- *x\n- &x 2\n- *x\n- [a: *x]',
  ]) {
    t.strictSame(readYamlValue(text, { merge: true }), parse(text, { merge: true }), text);
  }
});

t.test('a wrong or endless text gets its line', async (t) => {
  const doubling = `a0: &a0 x\n${lines(30, (at) => `a${at + 1}: &a${at + 1} [*a${at}, *a${at}]`)}`;
  const chain = `a0: &a0 x\n${lines(200, (at) => `a${at + 1}: &a${at + 1} [*a${at}]`)}`;
  for (const [text, message] of [
    ['a: 1\nb: {c: 1, "c": 2}', /line 2: this key appears twice/],
    ['a: 1\nb: &b [*b]', /line 2: .* no anchor &b/],
    ['a: 1\n---\nb: 2', /a second document/],
    [doubling, /aliases repeat too much/],
    [chain, /nested too deeply/],
    [`${'['.repeat(5000)}${']'.repeat(5000)}`, /nested too deeply/],
    [`${'- '.repeat(10_000)}a\n- b`, /nested too deeply/],
  ] as const) {
    t.throws(() => readYamlValue(text), { name: 'SyntaxError', message });
  }
});

t.test('a map with many keys and aliases is read', async (t) => {
  // The library alone needs minutes for this.
  const text = `a: &a x\nb: &b\n${lines(20_000, (at) => ` k${at}: *a`)}\nc: *b`;
  t.equal(Object(readYamlValue(text)).c.k19999, 'x');
});
