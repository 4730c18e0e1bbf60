/** The page of the measurements. `N3X_REWRITE=1` writes it again from its data. */
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import t, { type Test } from 'tap';
import { ROOT, read } from '../architecture/sources.ts';
import { usersPageOf } from './headlines.ts';
import { foreignLoad, loadBetween, processes, stolenSeconds } from './machine.ts';
import { FILES, pageOf, readResults, record, writePages } from './page.ts';

if (process.env['N3X_REWRITE'] === '1') writePages(ROOT, readResults(ROOT));

const RESULT = {
  commit: 'abcd1234',
  machine: 'a machine',
  load: 0.1,
  figures: [
    { name: 'writes at 1 in flight, rate of n3x relative to etcd', value: 1.25, unit: '', aim: 'at least 1' },
    { name: 'n3x: writes at 1 in flight', value: 1200, unit: '/s' },
    { name: 'n3x: writes at 1 in flight, p99', value: 9.5, unit: 'ms' },
    { name: 'n3x: writes at 16 in flight', value: 3000, unit: '/s' },
    { name: 'n3x: writes at 16 in flight, failed', value: 2, unit: '' },
  ],
};

/** A copy of the page and its data. */
function copy(t: Test) {
  const root = mkdtempSync(join(tmpdir(), 'n3x-page-'));
  t.teardown(() => rmSync(root, { recursive: true }));
  for (const path of Object.values(FILES)) {
    mkdirSync(dirname(join(root, path)), { recursive: true });
    writeFileSync(join(root, path), read(path));
  }
  return { root, text: (path: string) => readFileSync(join(root, path), 'utf8') };
}

t.test('the page is what its data gives', async (t) => {
  t.equal(read(FILES.page), pageOf(readResults(ROOT)));
});

t.test("the manual's table is what the data gives, which must be from one machine", async (t) => {
  const results = readResults(ROOT);
  t.equal(read(FILES.usersPage), usersPageOf(results), 'measure all parts of headlines.ts on one machine');
  const { memory } = results;
  t.equal(usersPageOf({ ...results, memory: memory && { ...memory, machine: 'another' } }), undefined);
});

t.test('a part replaces only its section, and the data keeps all its figures', async (t) => {
  const { root, text } = copy(t);
  // The first result from another machine makes every section name its own.
  record(root, 'memory', RESULT);
  const before = text(FILES.page).split('\n## ');
  const results = readResults(root);
  record(root, 'commits', RESULT);
  const changed = text(FILES.page)
    .split('\n## ')
    .filter((section, at) => section !== before[at]);
  t.equal(changed.length, 1);
  t.same(changed[0]?.split('\n').slice(6), [
    '| writes at 1 in flight, rate of n3x relative to etcd | 1.25 (aim: at least 1) |',
    '| n3x: writes at 1 in flight | 1,200/s; p99: 9.5 ms |',
    '| n3x: writes at 16 in flight, failed | 2 |',
    '',
    '`npm run bench -- --only commits` · load 0.1 · a machine · commit abcd1234',
    '',
  ]);
  t.same(readResults(root), { ...results, commits: { ...RESULT, load: '0.1' } });
});

t.test('the page claims one machine and commit only if all results have them', async (t) => {
  const result = { ...RESULT, load: '0.1' };
  const same = pageOf({ commits: result, memory: result });
  t.match(same, 'one machine and one commit: a machine · commit abcd1234.');
  t.equal(same.split('abcd1234').length, 2);
  for (const other of [{ commit: 'ffff0000' }, { machine: 'another' }]) {
    t.notMatch(pageOf({ commits: result, memory: { ...result, ...other } }), 'one machine and one commit');
  }
});

t.test('nothing is written from a busy machine, or without values', async (t) => {
  const { root, text } = copy(t);
  for (const load of [0.26, Number.NaN]) t.throws(() => record(root, 'commits', { ...RESULT, load }), /the load was/);
  for (const figures of [[], [{ name: 'gap', value: Number.NaN, unit: 's' }]]) {
    t.throws(() => record(root, 'commits', { ...RESULT, figures }), /no value for/);
  }
  for (const path of Object.values(FILES)) t.equal(text(path), read(path));
});

t.test('the load counts all time but idle time, in cores', async (t) => {
  const stat = (ticks: string) => `cpu  ${ticks}\ncpu0 0\ncpu1 0\nintr 5\n`;
  const before = stat('100 0 50 1000 10 0 0 0 0 0');
  t.equal(loadBetween(before, stat('100 0 50 1600 10 0 0 0 0 0')), 0);
  t.equal(loadBetween(before, stat('160 30 80 1420 40 0 0 30 60 0')), 0.6, 'the time of guests is part of user time');
  t.equal(stolenSeconds(stat('160 30 80 1420 40 0 0 30 60 0')), 0.3);
});

t.test('the load during a part counts other programs, also those that have ended, and not its own work', async (t) => {
  const list = (...rows: [pid: number, name: string, parent: number, ticks: number][]) =>
    new Map(rows.map(([pid, name, parent, ticks]) => [pid, { name, parent, ticks }]));
  const before = list(
    [1, 'init', 0, 0],
    [2, 'kthreadd', 0, 0],
    [3, 'nix-daemon', 1, 0],
    [4, 'sh', 1, 10],
    [5, 'bench', 4, 0],
    [6, 'test', 4, 90],
  );
  const after = list(
    [1, 'init', 0, 900],
    [2, 'kthreadd', 0, 0],
    [3, 'nix-daemon', 1, 900],
    // The test has ended after 300 more ticks, and another one has begun.
    [4, 'sh', 1, 400],
    [7, 'test', 4, 200],
    [5, 'bench', 4, 900],
    [8, 'n3xd', 5, 900],
    [9, 'qemu', 1, 900],
    [10, 'kworker', 2, 900],
  );
  t.equal(foreignLoad(before, after, 10, 5), 0.5);
  t.match(processes().get(process.pid), { parent: process.ppid, ticks: Number });
});
