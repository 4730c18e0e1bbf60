/** When n3xd spends memory on the optimizing compilers and on a larger heap. */
import { spawnSync } from 'node:child_process';
import channels from 'node:diagnostics_channel';
import { syncBuiltinESMExports } from 'node:module';
import { mock } from 'node:test';
import v8 from 'node:v8';
import t from 'tap';

const { setV8Flags } = await import(import.meta.resolve('../../packages/agent/bin/v8-flags.mjs'));

/** Percent of a core in each second, as measured on the first host of three. */
const START = [90, 10, 1];
const FORMING = [30, 22, 49, 10];

/** The flags that are set during these seconds, each of which has `loadMs` under load. All work takes `slowdown` times as long. */
function flagsAfter(percents: readonly number[], loadMs = 0, youngMib = 1, slowdown = 1): string[] {
  const flags = mock.method(v8, 'setFlagsFromString', () => undefined);
  mock.method(v8, 'getHeapSpaceStatistics', () => [{ space_name: 'new_space', space_size: youngMib * 2 ** 20 }]);
  const usage = mock.method(process, 'cpuUsage');
  const loop = mock.method(performance, 'eventLoopUtilization');
  const subscribe = mock.method(channels, 'subscribe', () => undefined);
  syncBuiltinESMExports();
  setV8Flags();
  for (const [second, percent] of percents.entries()) {
    usage.mock.mockImplementation(() => ({ user: percent * 10_000, system: 0 }));
    const active = Math.min(1_000, percent * slowdown * 10);
    loop.mock.mockImplementation(() => ({ active, idle: 1_000 - active, utilization: active / 1_000 }));
    subscribe.mock.calls[0]?.arguments[1]?.({ nowMs: second * 1_000, loadMs }, 'n3xd.tick');
  }
  mock.reset();
  return flags.mock.calls.flatMap((call) => call.arguments[0]?.split(' ') ?? []);
}

const compiles = (percents: readonly number[], loadMs = 0) => flagsAfter(percents, loadMs).includes('--turbofan');

t.test('a start and the forming of a cluster are no lasting work', async (t) => {
  t.equal(compiles([...START, ...FORMING]), false);
  t.equal(compiles([90, 90, 90, 90, 90, ...FORMING]), false, 'also on a slow machine');
});

t.test('four busy seconds are, and so is load that takes little of a core', async (t) => {
  t.equal(compiles([...START, 30, 30, 30, 30]), true);
  t.equal(compiles(Array(9).fill(90)), true, 'also if they follow the start without a pause');
  t.equal(compiles([5], 500), true);
  t.equal(compiles([5, 5, 5, 5, 5], 100), false);
});

t.test('so is work that fills the event loop, on a host that leaves n3xd a tenth of a core', async (t) => {
  const starved = (percent: number) => flagsAfter([...START, ...Array(4).fill(percent)], 0, 1, 10);
  t.ok(starved(10).includes('--turbofan'));
  t.notOk(starved(5).includes('--turbofan'));
});

t.test('the young generation grows only during work, and up to its limit', async (t) => {
  const factors = (percents: readonly number[], youngMib: number) =>
    flagsAfter([...START, ...percents], 0, youngMib).flatMap((flag) => /growth-factor=(\d)/.exec(flag)?.[1] ?? []);
  t.same(factors([60, 60, 60, 60, 60, 1], 16), ['1', '2', '1']);
  t.same(factors([60, 60, 60, 60, 60, 1], 32), ['1']);
});

t.test("this Node's V8 knows every flag", async (t) => {
  const { status, stderr } = spawnSync(process.execPath, [...flagsAfter([60], 1_000), '-e', ''], { encoding: 'utf8' });
  t.same({ status, stderr }, { status: 0, stderr: '' });
});
