import { execFile } from 'node:child_process';
import { readdirSync, readFileSync, statSync, utimesSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import t, { type Test } from 'tap';
import { parseUrl } from '../sdk/requests/remote.ts';
import { scratchDirectory } from '../testing/api-double.ts';
import { runCli } from '../testing/run-cli.ts';
import { readContexts } from './file.ts';
import { keySecret } from './key-secret.ts';
import { refreshed } from './refresh.ts';
import { changeContexts, withContext } from './store.ts';
import { chooseTarget } from './target.ts';

const { text: key, secret } = keySecret();
const LAB = { name: 'lab', url: 'https://localhost:7443', key, pins: [], endpoints: [], refreshedAtMs: 0 };

async function home(t: Test) {
  const env = { HOME: scratchDirectory(t) };
  await changeContexts(env, (file) => ({ ...withContext(file, LAB), current: 'lab' }));
  const run = (line: string) => runCli(['context', ...line.split(' ')], { env });
  return { env, run, path: join(env.HOME, '.config/n3x/contexts.json') };
}

t.test('options come first, then variables, a local socket and the current context', async (t) => {
  const { env, path } = await home(t);
  const places = { ownDirectory: env.HOME, systemSocket: join(env.HOME, 'n3xd.sock') };
  const choose = (more = {}, flags = {}) => chooseTarget({ env: { ...env, ...more }, cwd: env.HOME }, flags, places);
  t.match(choose(), { saved: LAB });
  writeFileSync(places.systemSocket, '');
  t.match(choose(), { type: 'local', shadowed: 'lab' });
  t.match(choose({ N3X_CONTEXT: 'lab' }), { saved: LAB });
  t.match(choose({ N3X_CONTEXT: 'lab' }, { socket: 's' }), { type: 'local' });
  const elsewhere = { N3X_URL: 'https://n2', N3X_TOKEN: keySecret().text };
  t.match(choose(elsewhere), { remote: { url: 'https://n2', key: elsewhere.N3X_TOKEN } });
  t.match(choose(elsewhere, { context: 'lab' }), { remote: { key } }, 'a key goes only to its own cluster');
  t.throws(() => choose({ ...elsewhere, N3X_SOCKET: 's' }), /set only one/);
  t.throws(() => choose({ N3X_TOKEN: key.slice(1) }), /a key starts with/, 'a socket would ignore it');
  t.throws(() => choose({}, { context: 'lap' }), /did you mean lab/);
  writeFileSync(path, '{');
  t.match(choose(), { type: 'local' });
});

t.test('wrong URLs', async (t) => {
  for (const url of ['n1', 'http://n1', 'https://a:b@n1', 'https://n1:99999', 'ssh://-v', 'ssh://n1/a;b', 'ssh://']) {
    t.throws(() => parseUrl('--url', url), { name: 'UsageError' }, url);
  }
});

t.test('the verbs change the file, and show no secret', async (t) => {
  const { env, run } = await home(t);
  for (const line of ['set --project shop', 'rename lab work', 'use work', 'show', 'list']) {
    const { code, stdout } = await run(`${line} -o json`);
    t.same([code, stdout.includes(secret)], [0, false], line);
  }
  t.match(readContexts(env), { current: 'work', contexts: [{ name: 'work', project: 'shop', key }] });
  t.match(await run('rename work work'), { code: 4 });
  t.match(await run('set --pin short'), { code: 2 });
  t.match(await run('remove work'), { code: 0, stderr: /does not revoke/ });
  t.same(readContexts(env), { version: 1, contexts: [], pending: [] });
});

t.test('a damaged file is named, but neither quoted nor replaced', async (t) => {
  const { run, path } = await home(t);
  const good = readFileSync(path, 'utf8');
  for (const [text, stderr] of [
    [good.replace('"n3xk', 'n3xk'), /contexts\.json is damaged: it is not a JSON object\. Repair/],
    [good.replace('https', 'http'), /contexts\[0\]\.url is missing or wrong/],
    ['{"version": 2}', /a newer n3xctl/],
  ] as const) {
    writeFileSync(path, text);
    t.match(await run('use lab'), { code: 2, stderr });
    t.equal(readFileSync(path, 'utf8'), text);
  }
});

t.test('no change is lost between processes, and an old lock blocks nobody', async (t) => {
  const { env, path, run } = await home(t);
  const script = `import { changeContexts, withContext } from '${new URL('store.ts', import.meta.url)}';
    for (let i = 0; i < 40; i++) {
      await changeContexts(process.env, (file) => withContext(file, { ...file.contexts[0], name: process.pid + '-' + i }));
    }`;
  await Promise.all(
    [1, 2, 3].map(() => promisify(execFile)(process.execPath, ['--input-type=module', '-e', script], { env })),
  );
  t.equal(readContexts(env).contexts.length, 121);
  writeFileSync(`${path}.lock`, '');
  utimesSync(`${path}.lock`, 0, 0);
  t.match(await run('use lab'), { code: 0 });
  t.same([statSync(path).mode & 0o777, readdirSync(dirname(path))], [0o600, ['contexts.json']]);
});

t.test("a refresh keeps the user's URL, and replaces only the pins of hosts", async (t) => {
  const host = (name: string) => ({ host: name, urls: [`https://${name}`], pins: [name], certificates: '' });
  const after = (pins: string[]) =>
    refreshed({ ...LAB, pins, endpoints: [host('n1')] }, { id: '', name: '', endpoints: [host('n2')] }, undefined);
  t.same([after(['n1']).pins, after(['proxy']).pins, after([]).pins], [['n2'], ['proxy'], []]);
  t.same([after([]).url, after([]).endpoints.map(({ host }) => host)], [LAB.url, ['n2']]);
});
