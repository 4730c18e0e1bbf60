import { rmSync } from 'node:fs';
import { appendFile, mkdtemp, readFile, rm, stat, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { AuditGap } from '@n3x/core/model/user/audit';
import type { StorageWrite } from '@n3x/core/ports/storage';
import t from 'tap';
import { AuditLog } from './audit-log.ts';
import { WAITING_MAX } from './batches.ts';
import { compare } from './compare.ts';
import { DAY_MS, listSegments, readRows } from './files.ts';
import { prove } from './proof.ts';

const root = await mkdtemp(join(tmpdir(), 'n3x-audit-'));
process.once('exit', () => rmSync(root, { recursive: true, force: true }));
let count = 0;
let nowMs = Date.UTC(2026, 4, 1);

async function start(directory = join(root, String(count++)), to = 0, reason: AuditGap['reason'] = 'unrecorded') {
  const config = { directory, retentionMs: 90 * DAY_MS, maxBytes: 16 * 1_048_576, journal: false };
  const log = new AuditLog(
    config,
    () => 'n',
    { log: () => undefined },
    () => nowMs,
  );
  const writes: StorageWrite[] = [];
  const recorder = await log.record({
    store: { write: (one) => writes.push(one) },
    clusterId: 'c',
    stored: { to, reason },
  });
  const apply = (indexes: number[], principal = 'ops') => {
    for (const index of indexes)
      recorder.applied({ index, principal, command: 'c', requestId: 'r', outcome: 'changed' }, 0);
    return recorder.flush(0);
  };
  const file = async (series = 'changes') => `${(await listSegments(join(directory, series)))[0]?.path}.jsonl`;
  return { directory, log, recorder, writes, apply, file };
}
type Host = Awaited<ReturnType<typeof start>>;

async function having(...indexes: number[]): Promise<Host> {
  const host = await start();
  await host.apply(indexes);
  return host;
}

function verdicts(...hosts: Host[]) {
  const reading = { lineage: ['c'], index: () => 9, signal: new AbortController().signal };
  return compare(new Map(hosts.map(({ log }, at) => [`n${at + 1}`, prove(log, reading)])));
}

async function problems(...hosts: Host[]): Promise<string[]> {
  return (await verdicts(...hosts)).flatMap(
    ({ host, problems, unreached }) => unreached ?? problems.map(({ kind, index }) => `${host} ${kind} ${index}`),
  );
}

const good = [await having(2, 4, 6), await having(2, 4, 6)] as const;

t.test('a removed file can be put back without losing later lines', async (t) => {
  const host = await having(2, 4);
  const lines = await host.file();
  const files = [lines, lines.replace(/jsonl$/, 'chain')];
  const saved = await Promise.all(files.map((file) => readFile(file)));
  for (const file of files) await rm(file);
  await host.apply([6]);
  for (const [at, file] of files.entries()) await writeFile(file, saved[at] ?? '');
  t.same(await problems(host, ...good), []);
});

t.test('a host alone finds edits, also after a restart', async (t) => {
  const edits: [string, (rows: string[]) => string[]][] = [
    ['changed 4', (rows) => rows.with(1, `${rows[1]} `)],
    ['removed 4', (rows) => rows.toSpliced(1, 1)],
    ['removed 6', (rows) => rows.slice(0, 2)],
    ['inserted 3', (rows) => rows.toSpliced(1, 0, `${rows[0]}`.replace('"index":2', '"index":3'))],
  ];
  for (const [found, edit] of edits) {
    const { file, directory } = await having(2, 4, 6);
    await writeFile(await file(), `${edit(await readRows(await file())).join('\n')}\n`);
    const again = await start(directory, 6);
    await again.apply([8]);
    t.same(await problems(again), [`n1 ${found}`]);
  }
});

t.test('other hosts find edits with a correct chain', async (t) => {
  const changed = await having(2, 4);
  await changed.apply([6], 'other');
  t.same(await problems(changed), []);
  t.same(await problems(changed, ...good), ['n1 changed 6']);
  t.same(await problems(changed, good[0]), ['n1 differs 6', 'n2 differs 6']);
  t.same(await problems(await having(2, 6), ...good), ['n1 removed 4']);
  t.same(await problems(await having(2, 3, 4, 6), ...good), ['n1 inserted 3']);
  t.same(await problems(await having(2, 4), ...good), ['n1 removed 6']);
  t.same(await problems(await start((await having(2)).directory, 6), ...good), ['n1 removed 4'], 'an older copy');
  t.same(await problems(await start(undefined, 6), ...good), ['n1 removed 2'], 'no files at all');
  t.same(await problems(await start(undefined, 6, 'older'), ...good), [], 'an upgrade');
});

t.test('a torn write is taken back, and repeated entries add no line', async (t) => {
  const { file, directory } = await having(2, 4);
  await appendFile((await file()).replace('.jsonl', '.chain'), '6 abc');
  await appendFile(await file(), '{"v":1,"ti');
  const again = await start(directory);
  await again.apply([2, 4, 6]);
  t.same(await readFile(await file()), await readFile(await good[0].file()));
  t.same(await problems(again, ...good), []);
  t.equal((await stat(await file())).mode & 0o777, 0o600);
});

t.test('a compaction waits for the lines, and a vote does not', async (t) => {
  const { recorder, writes } = await start();
  recorder.write({ token: 1, sync: false, compact: { index: 2, term: 1 } });
  recorder.write({ token: 2, sync: true, hardState: { term: 2, vote: 1, commit: 2 } });
  await recorder.close(2);
  t.same(
    writes.map(({ token }) => token),
    [2, 1],
  );
});

t.test('a flood of refusals is counted, and pushes out only refusals', async (t) => {
  const host = await having(2, 4, 6);
  const refuse = () => host.log.note({ principal: 'unknown', decision: 'refused', object: '\n\x9b' });
  for (let i = 0; i < WAITING_MAX + 3; i++) void refuse();
  await host.log.flush(6);
  t.match((await readRows(await host.file('refusals'))).at(-1), /"lost".*"count":3/);
  await refuse();
  t.same(await problems(host, ...good), []);
  t.match(await readFile(await host.file('refusals'), 'utf8'), /^[ -~]+\n$/);
});

t.test("without a disk only users' consoles, tunnels and backups are refused", async (t) => {
  const path = join(root, 'file');
  await writeFile(path, '');
  const host = await start(path);
  for (const action of ['vm.console', 'vm.tunnel', 'cluster.backup']) {
    await t.rejects(host.log.note({ principal: 'ops', action, decision: 'allowed' }), { code: 'N3X_STORAGE' });
    await t.resolves(host.log.note({ principal: 'socket', action, decision: 'allowed' }));
  }
  await t.resolves(host.log.note({ principal: 'ops', action: 'host.clean', decision: 'allowed' }));
  await host.apply([2, 4, 6]);
  await rm(path);
  t.same(await problems(host, ...good), []);
  t.equal((await readRows(await host.file('access'))).length, 4);
});

t.test('retention is a gap, and a deleted file is a problem', async (t) => {
  const host = await having(2, 4);
  const robbed = await having(2, 4);
  nowMs += DAY_MS;
  for (const one of [host, robbed]) await one.apply([6]);
  const file = await robbed.file();
  for (const path of [file, file.replace('.jsonl', '.chain')]) await rm(path);
  t.same(await problems(robbed), ['n1 broken 4']);
  nowMs += 89 * DAY_MS;
  for (const to of [4, 6]) {
    nowMs += DAY_MS;
    await host.log.prune();
    t.same((await verdicts(host))[0]?.gaps, [{ from: 1, to, reason: 'retention' }]);
    t.same(await problems(host, ...good), []);
  }
});
