/** A page passes only if all its commands are found, and their output is as shown. */
import t from 'tap';
import { fits, stepsOf } from './transcript.ts';

t.test('each prompt begins a step, and a block without one is refused', async (t) => {
  t.same(stepsOf('n1$ text\n```\nn1$ a\nn2$ b c\nout\n\nmore\n```\ntext\n```\nn3$ d\n```\n'), [
    { host: 'n1', command: 'a', shown: '' },
    { host: 'n2', command: 'b c', shown: 'out\n\nmore\n' },
    { host: 'n3', command: 'd', shown: '' },
  ]);
  t.throws(() => stepsOf('```sh\nn3xctl vm list\n```\n'), /no prompt/);
});

t.test('only dots and variables excuse a difference', async (t) => {
  t.ok(fits('a  (b)\n...\nc ...\n', 'a (b)\nx\ny\nc d'));
  t.ok(fits('...\na\n', 'a\n'));
  t.ok(fits('id 12\n', 'id 345\n', [[/\d+/g, 'N']]));
  t.notOk(fits('', 'a note\n'));
  t.notOk(fits('a\n', 'a\nb\n'));
  t.notOk(fits('a ...\n', 'a b\nc\n'));
  t.notOk(fits('1.2\n', '112\n'));
});
