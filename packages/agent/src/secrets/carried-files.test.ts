import {
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { mock } from 'node:test';
import t from 'tap';
import { loadedFrom, readSources, unpack } from './carried-files.ts';
import { newKey, unseal, unwrap } from './cipher.ts';
import { readTree, writeTree } from './file-tree.ts';
import { SourceWatch } from './source-watch.ts';

t.test('a copy is changed in place, and follows no link that a guest has put there', async (t) => {
  const root = t.testdir({ source: { sub: { key: 'new' } }, copy: { old: 'x' }, host: { key: 'own' } });
  symlinkSync(join(root, 'host'), join(root, 'copy/sub'));
  symlinkSync(join(root, 'host'), join(root, 'source/link'));
  const { ino } = statSync(join(root, 'copy'));
  const tree = await readTree(join(root, 'source'));
  await writeTree(root, 'copy', tree);
  t.same(await readTree(join(root, 'copy')), tree);
  t.notMatch(JSON.stringify(tree), btoa('own'));
  t.equal(statSync(join(root, 'copy')).ino, ino);
  t.same([readdirSync(join(root, 'host')), readFileSync(join(root, 'host/key'), 'utf8')], [['key'], 'own']);
});

t.test('sources are sealed when they change, and one that is gone keeps its copy', async (t) => {
  const root = t.testdir({ 1: { key: 'one' }, 2: { key: 'two' } });
  const path = join(root, 'secrets');
  symlinkSync('1', path);
  const key = await newKey();
  let changed = Promise.withResolvers<void>();
  const watch = new SourceWatch(() => changed.resolve());
  // A watch does not keep the process alive.
  const alive = setInterval(() => undefined, 1000);
  t.teardown(() => {
    watch.clear();
    clearInterval(alive);
  });
  const named = { name: '_carried.u', version: 1 };
  const order = {
    ...named,
    uid: 'u',
    ownUids: ['u'],
    sources: [{ type: 'share', path } as const],
    clusterId: '0'.repeat(32),
    previous: undefined,
    isForced: false,
    readers: [{ hostId: 1, recipient: key.recipient }],
  };
  const sealedValue = async (previous?: Buffer) => {
    const { value } = await readSources(order, previous, watch);
    const dataKey = value && (await unwrap({ ...named, ...value }, [key]));
    return dataKey && unseal({ ...named, ...value }, dataKey);
  };
  const first = await sealedValue();
  t.equal(await sealedValue(first), undefined);
  symlinkSync('2', `${path}.new`);
  renameSync(`${path}.new`, path);
  await changed.promise;
  const second = await sealedValue(first);
  t.match(JSON.stringify(second && unpack(second)), new RegExp(btoa('two')));
  changed = Promise.withResolvers();
  rmSync(join(root, '2'), { recursive: true });
  await changed.promise;
  const stays = (why: string) => ({ paths: [path], message: `${path} ${why}. Its last copy stays` });
  t.same(await readSources(order, second, watch), stays('is missing: put it there, or take it out of the guest'));
  mkdirSync(join(root, '2'));
  t.same(await readSources(order, second, watch), stays('is empty: put its content back, or take it out of the guest'));
  writeFileSync(join(root, '2/large'), Buffer.alloc(5 * 2 ** 20));
  t.same(await readSources(order, second, watch), stays('is larger than 4 MiB: keep only secrets there'));
});

t.test('a source that is missing or empty is read again within a minute, because a mount gives no event', async (t) => {
  const root = t.testdir({ empty: {}, full: { key: 'one' } });
  const readers = [{ hostId: 1, recipient: (await newKey()).recipient }];
  const order = { name: '_carried.u', version: 1, uid: 'u', ownUids: ['u'], clusterId: '0'.repeat(32), readers };
  const reported: string[] = [];
  for (const name of ['missing', 'empty', 'full']) {
    const watch = new SourceWatch(() => reported.push(name));
    const sources = [{ type: 'share', path: join(root, name) } as const];
    mock.timers.enable({ apis: ['setTimeout'] });
    await readSources({ ...order, sources, previous: undefined, isForced: false }, undefined, watch);
    for (let second = 0; second < 60; second++) mock.timers.tick(1_000);
    watch.clear();
    mock.timers.reset();
  }
  t.same(reported, ['missing', 'empty']);
});

t.test('a credential of a unit comes from its last line, and never from the copy', async (t) => {
  const credential = { unit: 'microvm@wiki.service', id: 'key' };
  const own = '# /etc/a.conf\nLoadCredential=key:/old\nLoadCredential=key:/run/agenix/%i\nLoadCredential=other:/x\n';
  t.equal(loadedFrom(`${own}# /run/zz-n3x-secrets.conf\nLoadCredential=key:/copy\n`, credential), '/run/agenix/wiki');
  t.equal(loadedFrom(`${own}LoadCredential=\n`, credential), undefined);
});
