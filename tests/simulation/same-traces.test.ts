/** Every workload and every profile gives the same trace in two processes, whatever ran there before it. */
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import t from 'tap';
import { coversAll } from './soak.ts';
import { PAIRS, type Trace, traceOf } from './traces.ts';

t.setTimeout(30 * 60_000);

const output = execFileSync(process.execPath, [join(import.meta.dirname, 'traces.ts')], { encoding: 'utf8' });
const others = JSON.parse(output) as Trace[];

for (const [at, pair] of PAIRS.entries()) {
  await t.test(`workload ${pair.workload}, profile ${pair.profile}`, async (t) => {
    const trace = traceOf(pair);
    t.ok(trace.lines > 100, `${trace.lines} lines`);
    t.strictSame(trace, others[at]);
  });
}

await t.test('all were run', async (t) => coversAll(t, others));
