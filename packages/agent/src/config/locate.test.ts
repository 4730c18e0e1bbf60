import t from 'tap';
import { locateKey } from './locate.ts';

t.test('a key in an array of tables is found in its own table', async (t) => {
  const text = 'name = "n1"\n[[pools]]\npath = "/a"\n\n[[pools]]\nname = "b"\n  path = "b"\n[api]\nsocket = 1\n';
  t.same(locateKey(text, ['pools', 0, 'path']), { line: 3, column: 1 });
  t.same(locateKey(text, ['pools', 1, 'path']), { line: 7, column: 3 });
  t.same(locateKey(text, ['pools', 1, 'type']), { line: 5, column: 1 }, 'a missing key points at its table');
  t.same(locateKey(text, ['api', 'socket']), { line: 9, column: 1 });
});
