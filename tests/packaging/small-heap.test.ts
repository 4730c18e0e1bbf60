/** When n3xd spends memory on an optimizing compiler. */
import channels from 'node:diagnostics_channel';
import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { mock } from 'node:test';
import v8 from 'node:v8';
import t from 'tap';

const { keepHeapSmallWhileIdle } = await import(import.meta.resolve('../../packages/agent/bin/small-heap.mjs'));

const NODE_POOL_BYTES = Buffer.poolSize;

/** Percent of a core in each second, as measured on the first host of three. */
const START = [90, 10, 1];
const FORMING = [30, 22, 49, 10];

/** The flags that are set during these seconds, each busy one of which has `loadMs` under load. Each has `idleMs` of a core. */
function flagsAfter(percents: readonly number[], loadMs = 0, idleMs = 1_000): string[] {
  let idle = 0;
  mock.method(fs, 'readFileSync', () => `1000.00 ${idle / 1_000}\n`);
  const flags = mock.method(v8, 'setFlagsFromString', () => undefined);
  const usage = mock.method(process, 'cpuUsage');
  const subscribe = mock.method(channels, 'subscribe', () => undefined);
  mock.timers.enable({ apis: ['setInterval'] });
  syncBuiltinESMExports();
  keepHeapSmallWhileIdle();
  for (const percent of [...START, ...percents]) {
    usage.mock.mockImplementation(() => ({ user: percent * 10_000, system: 0 }));
    subscribe.mock.calls[0]?.arguments[1]?.(percent > 1 ? loadMs : 0, 'n3xd.load');
    idle += idleMs;
    mock.timers.tick(1_000);
  }
  mock.reset();
  return flags.mock.calls.flatMap((call) => call.arguments[0]?.split(' ') ?? []);
}

const usesMaglev = (percents: readonly number[]) => flagsAfter(percents).includes('--maglev');

t.test('forming a cluster is no lasting work', async (t) => {
  t.equal(usesMaglev(FORMING), false);
});

t.test('two seconds of heavy or later work are', async (t) => {
  t.equal(usesMaglev([60, 60]), true);
  t.equal(usesMaglev([...FORMING, 30, 30]), true);
});

t.test('after load, compiled code is kept for a minute before memory is saved', async (t) => {
  const after = (seconds: number) => flagsAfter([60, 60, ...Array(seconds).fill(1)], 1_000);
  t.notOk(after(59).includes('--memory-saver-mode'));
  t.ok(after(60).includes('--memory-saver-mode'));
  t.equal(
    after(60).findLast((flag) => flag.endsWith('favors-memory')),
    '--memory-reducer-favors-memory',
  );
});

t.test('after other work, such as the return of many hosts, memory is saved sooner', async (t) => {
  t.ok(flagsAfter([60, 60, ...Array(10).fill(1)]).includes('--memory-saver-mode'));
});

t.test('buffers share large blocks only under load', async (t) => {
  flagsAfter([60], 1_000);
  t.equal(Buffer.poolSize, NODE_POOL_BYTES);
  flagsAfter([60]);
  t.equal(Buffer.poolSize, 8 * 1024);
});

t.test('a host under load uses both compilers, however little of a core it takes', async (t) => {
  t.notOk(flagsAfter([5, 5, 5, 5], 100).includes('--turbofan'));
  t.ok(flagsAfter([5, 5, 5, 5], 500).includes('--turbofan'));
});

t.test('lasting work that leaves most of a core free gets only Maglev', async (t) => {
  const flags = flagsAfter(Array(60).fill(40));
  t.ok(flags.includes('--maglev'));
  t.notOk(flags.includes('--turbofan'));
  t.ok(flagsAfter([60, 60, 60, 60]).includes('--turbofan'));
});

t.test('without a spare core, only lasting work is worth TurboFan', async (t) => {
  const after = (seconds: number) => flagsAfter(Array(seconds).fill(60), 0, 100);
  t.ok(after(24).includes('--maglev'));
  t.notOk(after(24).includes('--turbofan'));
  t.ok(after(25).includes('--turbofan'));
});
