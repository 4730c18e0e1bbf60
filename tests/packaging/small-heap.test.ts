/** When n3xd spends memory on an optimizing compiler. */
import { syncBuiltinESMExports } from 'node:module';
import { mock } from 'node:test';
import v8 from 'node:v8';
import t from 'tap';

const { keepHeapSmallWhileIdle } = await import(import.meta.resolve('../../packages/agent/bin/small-heap.mjs'));

/** Percent of a core in each second, as measured on the first host of three. */
const START = [90, 10, 1];
const FORMING = [30, 22, 49, 10];

function usesMaglev(percents: readonly number[]): boolean {
  const flags = mock.method(v8, 'setFlagsFromString', () => undefined);
  const usage = mock.method(process, 'cpuUsage');
  mock.timers.enable({ apis: ['setInterval'] });
  syncBuiltinESMExports();
  keepHeapSmallWhileIdle();
  for (const percent of [...START, ...percents]) {
    usage.mock.mockImplementation(() => ({ user: percent * 10_000, system: 0 }));
    mock.timers.tick(1_000);
  }
  mock.reset();
  return flags.mock.calls.some((call) => call.arguments[0]?.startsWith('--maglev'));
}

t.test('forming a cluster is no lasting work', async (t) => {
  t.equal(usesMaglev(FORMING), false);
});

t.test('two seconds of heavy or later work are', async (t) => {
  t.equal(usesMaglev([60, 60]), true);
  t.equal(usesMaglev([...FORMING, 30, 30]), true);
});
