import { randomBytes } from 'node:crypto';
import { mkdir, readFile, rmdir } from 'node:fs/promises';
import { join } from 'node:path';
import { SECRETS_MODULE } from '@n3x/core/guest/secrets';
import t from 'tap';
import { guarded, newKey, PLAIN } from '../access/test-access.ts';
import { seal, unseal } from '../secrets/cipher.ts';
import { objectView } from '../views/object-view.ts';

const MARK = 'marked-value';
const PW = '/v1/secrets/shop.pw';

async function shop(test: Parameters<typeof guarded>[0]) {
  const lab = await guarded(test);
  await (await lab.two.host.keyring()).announce({ timeoutMs: 60_000, signal: new AbortController().signal });
  return { ...lab, member: lab.user('dev', { role: 'member', project: 'shop' }) };
}

t.test('a retry gets the first answer, and another value under its id is refused', async (t) => {
  const { member } = await shop(t);
  const send = (value: string) => member.ask('PUT', PW, { value }, { 'n3x-request-id': 'once' });
  const [first, twin] = await Promise.all([send(MARK), send(MARK)]);
  t.match(first.json, { changed: true, version: 1 });
  t.same([twin.json, (await send(MARK)).json], [first.json, first.json]);
  t.equal((await send('other')).status, 409);
  t.match((await member.ask('PUT', PW, { value: MARK })).json, { changed: false, version: 1 });
  t.match((await member.ask('PUT', PW, { value: MARK, rotate: true })).text, /has this value already/);
});

t.test('a request says why its host cannot store a key, and works after the repair', async (t) => {
  const { root, one } = await shop(t);
  const inTheWay = join(one.directory, '.seal-keys.txt.tmp');
  await mkdir(inTheWay);
  t.match((await root('PUT', PW, { value: MARK })).text, /N3X_STORAGE/);
  await rmdir(inTheWay);
  t.match((await root('PUT', PW, { value: MARK })).json, { version: 1 });
});

t.test('wrong values are refused without being repeated, and the largest one comes back', async (t) => {
  const { root, cluster, one } = await shop(t);
  for (const body of [
    { value: '' },
    { value: MARK.padEnd(65_537) },
    { value: `${MARK}!`, encoding: 'base64' },
    { value: [MARK] },
    { valu: MARK },
    `{"value":${MARK}}`,
    MARK,
    `"${MARK}"`,
    { value: 918_273 },
  ]) {
    const { status, text } = await root('PUT', PW, body);
    t.equal(status, 400);
    t.notMatch(text + JSON.stringify(one.journal), /marked|918273/);
  }
  t.equal(cluster.state?.table('secret').size, 0);
  const value = randomBytes(65_536).toString('base64');
  await root('PUT', PW, { value, encoding: 'base64' });
  t.has((await root('GET', `${PW}/value`)).json, { value });
  const { state } = cluster;
  const watched = cluster.history.map(({ object }) => state && object && objectView(state, object, 1, 0));
  t.notMatch(JSON.stringify(watched) + (await root('GET', '/v1/secrets')).text, /sealed|wraps/);
  t.equal((await root('PUT', '/v1/recovery-key', { recipient: 'age1'.padEnd(62, 'q') })).status, 400);
});

t.test('secrets stay in their project, and only admins change the files of hosts', async (t) => {
  const { root, member } = await shop(t);
  for (const name of ['shop.pw', 'blog.pw2', 'top']) await root('PUT', `/v1/secrets/${name}`, { value: MARK });
  t.notMatch((await member.ask('GET', '/v1/secrets')).text, /blog|"top"/);
  const create = (secret: string) =>
    member.ask('POST', '/v1/vms', { name: 'shop.web', spec: { ...PLAIN, secrets: [secret] } });
  t.match(await create('blog.pw2'), { status: 400, text: /secrets of its project/ });
  t.equal((await create('top')).status, 404);
  t.equal((await create('pw')).status, 201);
  t.match((await member.ask('DELETE', PW)).text, /VM shop.web uses secret/);
  t.match((await root('DELETE', '/v1/projects/blog')).text, /has the secret blog.pw2/);
  await root('PUT', `${PW}/hosts?accept=SecretKnown`, { hosts: 'all' });
  t.equal((await member.ask('PUT', PW, { value: 'mine' })).status, 403);
  t.equal((await member.ask('DELETE', PW)).status, 403);
});

t.test('a module with a key of n3x is refused, and one with a private key gets a warning', async (t) => {
  const { root } = await shop(t);
  const create = (text: string) =>
    root('POST', '/v1/vms', {
      name: 'web',
      spec: { source: { kind: 'inline', modules: [{ kind: 'text', name: 'm', text }] } },
    });
  t.match(await create(`"${newKey().text}"`), { status: 400, text: /contains a key of n3x/ });
  t.match(await create('n3xk_other -----BEGIN EC PRIVATE KEY'), { status: 201, text: /contains a private key/ });
});

t.test('a ciphertext does not pass for another secret, version or cluster', async (t) => {
  const { sealed, dataKey } = seal('a', 'pw', 1, Buffer.from(MARK));
  const secret = { name: 'pw', version: 1, sealed };
  t.equal(unseal(secret, dataKey).toString(), MARK);
  for (const change of [{ name: 'shop.pw' }, { version: 2 }, { sealed: { ...sealed, clusterId: 'b' } }]) {
    t.throws(() => unseal({ ...secret, ...change }, dataKey), { code: 'N3X_CORRUPT' });
  }
});

t.test('own flakes get the same module as the guests that n3x describes', async (t) => {
  t.equal(await readFile(new URL('../../../../nix/guest-secrets.nix', import.meta.url), 'utf8'), SECRETS_MODULE);
});
