import t from 'tap';
import { longestFirst, orderOf, shardOf } from './order.ts';
import { type FileRecord, type RunRecord, readResults, writeResults } from './results.ts';

function file(name: string, seconds: number, result: FileRecord['result'] = 'passed'): FileRecord {
  return { name, result, passed: 1, failed: 0, wallMs: seconds * 1_000, cpuMs: 0 };
}

function run(number: number, files: FileRecord[] = []): RunRecord {
  return { suite: 'gate', selected: [], startedAt: new Date(number).toISOString(), seed: number, wallMs: 0, files };
}

t.test('each run has one file, and only the newest are kept', async (t) => {
  const directory = t.testdir();
  for (let number = 1; number <= 102; number++) writeResults(run(number), directory);
  writeResults(run(102, [file('a', 1)]), directory);
  const runs = readResults(directory);
  t.same([runs.length, runs[0], runs.at(-1)], [100, run(3), run(102, [file('a', 1)])]);
});

t.test('the order follows the last time of each file that passed', async (t) => {
  const records = [file('a', 99), file('b', 30), file('a', 20), file('short', 1), file('hung', 900, 'failed')];
  const order = orderOf(records, ['short', 'not run']);
  t.same(order, ['not run', 'b', 'a']);
  t.same(longestFirst(['a', 'x', 'b', 'y'], order), ['b', 'a', 'x', 'y']);
});

t.test('later runs do not push out the last pass of a file', async (t) => {
  const directory = t.testdir();
  const passes = [{ ...file('a', 1), key: 'k' }];
  for (let number = 1; number <= 103; number++) writeResults(run(number, number <= 2 ? passes : []), directory);
  t.same(readResults(directory).slice(0, 2), [run(2, passes), run(4)]);
});

t.test('each file is in one shard', async (t) => {
  t.same(
    [1, 2, 3].map((number) => shardOf([...'gfedcba'], number, 3).join('')),
    ['afg', 'be', 'cd'],
  );
});
