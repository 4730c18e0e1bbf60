/** V8 can compile and discard the same function without end. No count in `gate/costs.test.ts` shows that. */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { scratch } from '@n3x/agent/base/test-scratch';
import t from 'tap';
import { placeMany } from '../bench/placing.ts';

t.setTimeout(10 * 60_000);

/** For three hosts together. A place normally has up to ten, and one in such a cycle has hundreds. */
const DISCARDS_MAX = 60;

t.test('no function is discarded over and over while hosts place many VMs', async (t) => {
  const file = join(await scratch(t), 'discarded');
  await placeMany(['--trace-deopt', '--redirect-code-traces', `--redirect-code-traces-to=${file}`]);
  const lines = (await readFile(file, 'utf8')).matchAll(/<JSFunction ([^(]*)\(.*bytecode offset (\d+)/g);
  const places = [...Map.groupBy(lines, ([, name, offset]) => `${name}at ${offset}`)];
  t.ok(places.length > 0, 'V8 has compiled code, and its trace has the known form');
  t.same(
    places.flatMap(([place, { length }]) => (length > DISCARDS_MAX ? `${place}: ${length} times` : [])),
    [],
  );
});
