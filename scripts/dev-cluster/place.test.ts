import { spawn } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { valueFolders } from '@n3x/agent/secrets/memory-folder';
import t from 'tap';
import { findMarked, startTicks } from '../processes/marked.ts';
import { MARK, removePlace, takePlace } from './place.ts';

t.test('a clone has room for one cluster', async (t) => {
  const clone = t.testdir({});
  const place = await takePlace(clone);
  await t.rejects(takePlace(clone), { message: /already running/ });
  t.same(await removePlace(place), []);
  t.notOk(existsSync(join(clone, '.n3x')));
});

t.test('the secrets of its hosts do not stay in shared memory', async (t) => {
  const place = await takePlace(t.testdir({}));
  mkdirSync(join(place.short, 'n1'));
  const folders = Object.values(valueFolders(join(place.short, 'n1')));
  const paths = await Promise.all(folders.map((folder) => folder.write('pw', Buffer.from('value'))));
  await removePlace(place);
  t.same(paths.map(dirname).filter(existsSync), []);
});

t.test('what a killed run left is ended and removed', async (t) => {
  const clone = t.testdir({});
  const mark = randomUUID();
  const orphan = spawn('sleep', ['600'], { env: { ...process.env, [MARK]: mark } });
  const gone = once(orphan, 'exit');
  mkdirSync(join(clone, '.n3x', 'n1'), { recursive: true });
  // This process is alive, but another process wrote the file.
  const run = { pid: process.pid, startTicks: '1', mark, short: join(clone, '.n3x') };
  writeFileSync(join(clone, '.n3x', 'run.json'), JSON.stringify(run));
  const place = await takePlace(clone);
  await gone;
  t.same(findMarked(MARK, mark), []);
  t.notOk(existsSync(join(clone, '.n3x', 'n1')));
  t.equal(JSON.parse(readFileSync(join(clone, '.n3x', 'run.json'), 'utf8')).startTicks, startTicks(process.pid));
  await removePlace(place);
});

t.test('a broken run file removes nothing outside the clone', async (t) => {
  const clone = t.testdir({ precious: { file: 'x' }, '.n3x': {} });
  const run = { pid: 1, startTicks: 'never', mark: randomUUID(), short: join(clone, 'precious') };
  writeFileSync(join(clone, '.n3x', 'run.json'), JSON.stringify(run));
  await removePlace(await takePlace(clone));
  t.ok(existsSync(join(clone, 'precious', 'file')));
});

t.test('sockets get a separate short directory if the path of the clone is long', async (t) => {
  const clone = join(t.testdir({}), 'x'.repeat(100));
  mkdirSync(clone);
  const place = await takePlace(clone);
  t.not(place.short, place.root);
  t.ok(place.short.length < 60);
  await removePlace(place);
  t.notOk(existsSync(place.short));
});

t.test('pools in a directory of the user are removed, and nothing else there', async (t) => {
  const clone = t.testdir({ disk: { precious: 'x' } });
  const disk = join(clone, 'disk');
  const file = join(clone, '.n3x', 'run.json');
  const killed = (more = {}) =>
    writeFileSync(file, JSON.stringify({ ...JSON.parse(readFileSync(file, 'utf8')), startTicks: 'never', ...more }));
  await t.rejects(takePlace(clone, join(clone, 'dsik')), { message: /--pool: cannot write to .*dsik/ });
  t.notOk(existsSync(join(clone, '.n3x')));
  await takePlace(clone, disk);
  t.equal(readdirSync(disk).length, 2);
  killed();
  await takePlace(clone);
  killed({ pools: disk });
  await removePlace(await takePlace(clone, disk));
  t.same(readdirSync(disk), ['precious']);
});
