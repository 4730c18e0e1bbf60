/** The keys and logins of backup targets, through the API and with the real restic. */
import { createHash } from 'node:crypto';
import { existsSync } from 'node:fs';
import { readdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { refusedConsequences } from '@n3x/core/model/consent';
import t, { type Test } from 'tap';
import { guarded } from '../access/test-access.ts';
import { call } from './test-cluster.ts';

const NAS = '/v1/backup-targets/nas';
const MARK = 'marked-value';

t.setTimeout(240_000);

async function lab(t: Test) {
  const all = await guarded(t);
  const root = (method: string, path: string, body?: unknown) =>
    call(all.one.socket, method, `${path}${method === 'GET' ? '' : '?accept=all'}`, body, {
      'n3x-timeout-ms': '200000',
    });
  const key = async () => Buffer.from(Object((await root('GET', `${NAS}/key`)).json).value, 'base64').toString();
  return { ...all, root, key, repository: join(all.one.directory, 'nas') };
}

t.test('wrong values are refused without being repeated, and leave nothing behind', async (t) => {
  const { root, repository, cluster } = await lab(t);
  for (const more of [
    { values: { key: ' \n' } },
    { values: { key: MARK }, keyFile: '/etc/key' },
    { values: { credentials: MARK } },
    { values: { key: [MARK] } },
    { values: { key: MARK.repeat(5_000) } },
  ]) {
    const { status, text } = await root('PUT', NAS, { repository, ...more });
    t.ok(status === 400 || status === 422, text);
    t.notMatch(text, 'marked');
  }
  t.same([cluster.state?.table('secret').size, cluster.state?.table('backuptarget').size], [0, 0]);
});

t.test('a declared target gets its own key, which only admins read and no prune deletes', async (t) => {
  const { root, key, repository, user, cluster } = await lab(t);
  const apply = (objects: object[]) => root('POST', '/v1/collections/infra/apply', { objects, prune: true });
  const declared = [{ kind: 'backuptarget', name: 'nas', repository }];
  t.match((await apply(declared)).json, { changed: true });
  t.match((await apply(declared)).json, { changed: false });
  const first = await key();
  t.match(first, /^[0-9a-f]{64}$/);
  t.notMatch(JSON.stringify(cluster.history), first);
  const others = user('dev', { role: 'privileged' }, { role: 'owner', project: 'default' });
  t.equal((await others.ask('GET', `${NAS}/key`)).status, 403);
  t.equal((await others.ask('POST', `${NAS}/rotate`, {})).status, 403);
  t.match((await root('POST', `${NAS}/settings`, { values: { key: MARK } })).text, 'does not open backup target nas');
  await apply([]);
  t.same([cluster.state?.table('backuptarget').size, await key()], [0, first]);
  t.match((await apply(declared)).json, { changed: true });
  t.same([await key(), cluster.state?.table('secret').size], [first, 1]);
});

t.test('a delivered secret stays the key of its target, until a rotation replaces it', async (t) => {
  const { root, key, repository, one, must } = await lab(t);
  const SECRET = '/v1/secrets/backup';
  await root('PUT', SECRET, { value: MARK });
  must({ type: 'secretDeliver', name: 'backup', hosts: 'all' });
  await (await one.host.keyring()).announce({ timeoutMs: 60_000, signal: new AbortController().signal });
  const keyFile = join(one.directory, 'secrets/backup');
  while (!existsSync(keyFile)) await sleep(20);
  t.match((await root('PUT', NAS, { repository, keyFile })).json, { isNewRepository: true });
  for (const [method, path, body] of [
    ['PUT', SECRET, { value: 'other' }],
    ['PUT', `${SECRET}/hosts`, { hosts: [] }],
    ['PUT', `${SECRET}/hosts`, { hosts: ['n1'] }],
    ['DELETE', SECRET],
  ] as const) {
    t.match(await root(method, path, body), { status: 422, text: /n3xctl backup target rotate nas/ }, path);
  }
  t.equal(await key(), MARK);
  t.match((await root('POST', `${NAS}/rotate`, { key: 'the new key' })).json, { changed: true });
  t.equal(await key(), 'the new key');
  t.match((await root('POST', `${NAS}/rotate`, { key: 'the new key' })).json, { changed: false });
  t.match((await root('POST', `${NAS}/rotate`, { key: MARK })).text, 'has had this key before');
  t.equal((await root('DELETE', SECRET)).status, 200);
  t.equal((await root('GET', '/v1/backups')).status, 200);
});

t.test('a target does not go back to a key that the leader is about to remove', async (t) => {
  const { root, key, repository, one } = await lab(t);
  await root('PUT', NAS, { repository, values: { key: MARK } });
  await root('POST', `${NAS}/rotate`, { key: 'the new key' });
  const keyFile = join(one.directory, 'former.key');
  // restic reads the same password from this file.
  await writeFile(keyFile, `\ufeff${MARK}\u00a0\r\n`, 'utf16le');
  for (const body of [{ values: { key: MARK } }, { keyFile }])
    t.match(await root('POST', `${NAS}/settings`, body), { status: 422, text: /a rotation has replaced this key/ });
  t.equal(await key(), 'the new key');
});

t.test('no rotation gives a repository more passwords than restic tries', async (t) => {
  const { root, key, repository } = await lab(t);
  await root('PUT', NAS, { repository, values: { key: MARK } });
  const folder = join(repository, 'keys');
  const [own = ''] = await readdir(folder);
  const known = JSON.parse(await readFile(join(folder, own), 'utf8'));
  for (let at = 1; at < 20; at++) {
    // With these weak parameters, restic is quick to find that no password opens it.
    const other = JSON.stringify({ ...known, hostname: `other${at}`, N: 16, p: 1 });
    await writeFile(join(folder, createHash('sha256').update(other).digest('hex')), other);
  }
  t.match(await root('POST', `${NAS}/rotate`, {}), { status: 422, text: /has 20 passwords/ });
  t.same([(await readdir(folder)).length, await key()], [20, MARK]);
});

t.test('a restored cluster, which may be a drill, asks before a rotation', async (t) => {
  const { root, must, repository, one } = await lab(t);
  await root('PUT', NAS, { repository });
  must({ type: 'clusterSet', settings: { paused: true } });
  const { json } = await call(one.socket, 'POST', `${NAS}/rotate`, {}, { 'n3x-timeout-ms': '200000' });
  t.match(refusedConsequences(Object(json).error), [{ code: 'BackupKeyShared' }]);
});
