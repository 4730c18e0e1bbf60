/** `n3xctl ui` in front of n3xd's real API server. */
import { once } from 'node:events';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { type IncomingMessage, request } from 'node:http';
import { join } from 'node:path';
import { PassThrough } from 'node:stream';
import { json, text } from 'node:stream/consumers';
import { guarded } from '@n3x/agent/access/test-access';
import { ROUTES } from '@n3x/core/api/routes';
import t, { type Test } from 'tap';
import { WebSocket } from 'ws';
import { runCli, startCli, until } from '../testing/run-cli.ts';
import { localSsh } from '../testing/ssh.ts';

type Texts = Record<string, string>;

/** Starts `n3xctl ui` and redeems its link. */
async function started(t: Test, env: Texts, ...args: string[]) {
  const stdin = new PassThrough();
  const end = new AbortController();
  const run = startCli(['ui', ...args], { env, stdin, interrupted: end.signal });
  const stop = () => {
    end.abort();
    return run.result;
  };
  t.teardown(stop);
  await until(() => /Ctrl-C|n3xctl:/.test(run.output().stderr));
  const link = new URL(run.output().stdout);
  const session: Texts = {};
  const open = (method: string, path: string, headers: Texts = {}, body?: string) =>
    new Promise<IncomingMessage>((resolve, reject) => {
      request(link.origin, { method, path, agent: false, headers: { ...session, ...headers } }, resolve)
        .on('error', reject)
        .end(body);
    });
  const status = async (...parts: Parameters<typeof open>) => (await open(...parts)).resume().statusCode;
  const redeem = (url: string) => open('POST', '/session', {}, JSON.stringify({ code: url.trim().split('=').at(-1) }));
  const { token } = JSON.parse(await text(await redeem(link.href)));
  session['n3x-session'] = token;
  const attach = (path: string, { key = token, origin = link.origin } = {}) => {
    const socket = new WebSocket(`ws://${link.host}/v1/vms/${path}`, ['n3x-console', key], { origin });
    let seen = '';
    for (const event of ['message', 'error'])
      socket.on(event, (data) => {
        seen += data;
      });
    return { socket, shows: (pattern: RegExp) => until(() => pattern.test(seen)).then(() => seen) };
  };
  return { run, stop, stdin, link, open, status, redeem, attach };
}

t.test('links, files and strangers', async (t) => {
  const { one } = await guarded(t);
  const env = { N3X_SOCKET: one.socket, USER: 'ann', SSH_CONNECTION: '192.0.2.1 5 192.0.2.2 2222' };
  const { run, stdin, link, open, status, redeem, attach } = await started(t, env, 'vm/web', '--project', 'shop');
  t.equal(link.pathname, '/vms/shop.web');
  t.match(run.output().stderr, `ssh -N -L ${link.port}:127.0.0.1:${link.port} -p 2222 ann@192.0.2.2`);
  t.match(await json(await open('GET', '/session')), { readOnly: false, context: null, project: 'shop' });
  t.match(await text(await redeem(link.href)), /used already.*press Enter/);
  stdin.write('\n');
  await until(() => run.output().stdout.split('\n').length === 3);
  t.equal((await redeem(run.output().stdout)).statusCode, 200, 'Enter gives a new link');

  const page = await open('GET', link.pathname);
  const [, nonce = 'no nonce'] =
    /^default-src 'none'.*'nonce-(\w+)'/.exec(String(page.headers['content-security-policy'])) ?? [];
  t.match(await text(page), nonce);
  t.equal(await status('GET', '/assets/main.js'), 200);
  t.equal(await status('GET', '/assets/..%2Fn3xctl.cjs'), 404);
  t.match(await text(await open('GET', '/manual/')), '>The n3x manual<');
  t.match((await open('GET', '/manual')).resume().headers, { location: '/manual/' });
  t.match((await open('GET', '/manual/guides/web-ui.png')).resume().headers, { 'content-type': 'image/png' });
  for (const name of ['..%2Fn3xctl.cjs', 'guides', 'none.html']) {
    t.equal(await status('GET', `/manual/${name}`), 404, name);
  }
  t.equal(await status('GET', '/v1/%zz'), 400);
  t.equal(await status('POST', '/session', {}, 'x'.repeat(5000)), 400);
  t.equal(await status('GET', '/v1/vms', { 'n3x-session': 'wrong' }), 401);
  t.equal(await status('GET', '/v1/vms', { host: 'localhost.example' }), 403);
  t.equal(await status('GET', '/v1/vms', { origin: 'http://127.0.0.1:1' }), 403);
  t.equal(await status('GET', '/v1/vms', { host: 'localhost:1', origin: 'http://localhost:1' }), 200, 'ssh -L');
  t.match(await attach('web/console', { key: 'wrong' }).shows(/./), '401');
  t.match(await attach('web/console', { origin: 'null' }).shows(/./), '403');
  t.match(await attach('web/tunnel').shows(/./), '404');

  t.match(await runCli(['ui', '--port', link.port], { env }), { code: 2, stderr: /is in use/ });
  t.match(await runCli(['ui', 'hostz'], { env }), { code: 2, stderr: /did you mean hosts/ });
  await one.host.server?.close();
  t.equal(await status('GET', '/v1/vms', { 'n3x-timeout-ms': '500' }), 502);
  t.match(await runCli(['ui'], { env }), { code: 8, stdout: /^$/ });
});

t.test("the browser gets its own link, and the page has the user's permissions", async (t) => {
  const { one, remote, user, vm, must } = await guarded(t);
  for (const name of ['shop.web', 'blog.web']) vm(name, undefined, 2);
  const grant = { role: 'member', project: 'shop' } as const;
  const browser = join(one.directory, 'browser');
  writeFileSync(browser, 'echo "$1$N3X_TOKEN" >"$0.link"');
  const env = { N3X_SOCKET: remote, N3X_TOKEN: user('ann', grant).text, BROWSER: `/bin/sh ${browser}` };
  const { open, status, redeem, attach } = await started(t, env);
  await until(() => existsSync(`${browser}.link`) && readFileSync(`${browser}.link`).length > 0);
  t.equal((await redeem(readFileSync(`${browser}.link`, 'utf8'))).statusCode, 200);
  t.notMatch(await text(await open('GET', '/v1/vms')), 'blog');
  t.equal(await status('POST', '/v1/vms/shop.web/restart'), 200);
  t.equal(await status('POST', '/v1/vms/blog.web/restart'), 403);
  t.match(await attach('blog.web/console').shows(/./), 'N3X_FORBIDDEN');
  const first = attach('shop.web/console');
  await first.shows(/login/);
  t.match(await attach('shop.web/console').shows(/./), '"others":"ann"');
  first.socket.send(Buffer.from('root'));
  t.equal(await first.shows(/root/), '{"input":true}login: root');
  must({ type: 'userRevoke', name: 'ann', grant });
  t.match(await first.shows(/error/), 'your access has ended');
});

t.test('--read-only', async (t) => {
  const { one, vm } = await guarded(t);
  vm('web', undefined, 1);
  const guest = { input: new PassThrough(), output: new PassThrough() };
  one.host.consoles = async () => guest;
  const { status, attach } = await started(t, { N3X_SOCKET: one.socket }, '--read-only');
  const changing = Object.values(ROUTES).filter(({ changes }) => changes);
  const answers = new Set<number | undefined>();
  for (const { method, path } of changing) answers.add(await status(method, path.replace(/:\w+/g, 'web')));
  t.same([...answers], [403]);
  for (const path of ['cluster/backup', 'cluster/%62ackup', 'secrets/a/value', 'secrets/a%2Fvalue', 'vms/web/tunnel']) {
    t.equal(await status('GET', `/v1/${path}`), 403, path);
  }
  for (const path of ['file', 'files']) t.equal(await status('GET', `/v1/backups/${path}?backup=web`), 403, path);
  t.equal(await status('POST', '/v1/recovery-key/draw'), 403);
  t.equal(await status('GET', '/v1/backup-targets/nas/key'), 403);
  t.equal(await status('GET', '/v1/vms/web/placement'), 200);
  t.match(await attach('../images/disk/upload').shows(/./), 'this web UI is read-only');
  const { socket, shows } = attach('web/console');
  t.equal(await shows(/./), '{"input":false}');
  socket.send(Buffer.from('reboot\n'));
  socket.close();
  await once(guest.input, 'close');
  t.equal(guest.input.readableLength, 0, 'the guest got no input');
});

t.test('--read-only keeps keys from a screen', async (t) => {
  const { one, vm } = await guarded(t);
  vm('win', { source: { kind: 'inline', boot: {} } }, 1);
  one.host.vmScreen = async () => new PassThrough();
  const { attach } = await started(t, { N3X_SOCKET: one.socket }, '--read-only');
  const { socket, shows } = attach('win/screen');
  await shows(/input/);
  socket.send(Buffer.from('RFB 003.008\n\x01\x01\x04one key\x03a picture'));
  t.equal(await shows(/picture/), '{"input":false}RFB 003.008\n\x01\x01\x03a picture');
});

for (const via of ['socket', 'ssh']) {
  t.test(`the page costs n3xd nothing while nobody looks: ${via}`, async (t) => {
    const { cluster, one, vm } = await guarded(t);
    vm('web', undefined, 1);
    const log = new PassThrough();
    log.write('booted\n');
    one.host.logs = async () => log;
    const idle = cluster.listeners.size;
    const ssh = { N3X_URL: `ssh://n1${one.socket}`, PATH: localSsh(one.directory).path };
    const { open, attach, stop } = await started(t, via === 'ssh' ? ssh : { N3X_SOCKET: one.socket });
    const connections = () => readFileSync('/proc/net/unix', 'utf8').split(one.socket).length - 2;
    const rests = () => until(() => cluster.listeners.size === idle && connections() === 0);
    await t.resolves(rests(), 'before a browser comes');
    const streams = [await open('GET', '/v1/watch'), await open('GET', '/v1/vms/web/logs?follow=true')];
    const { socket, shows } = attach('web/console');
    await shows(/login/);
    t.ok(cluster.listeners.size > idle && connections() >= 3, 'while it looks');
    for (const stream of streams) stream.destroy();
    socket.terminate();
    await t.resolves(rests(), 'after it has left');
    t.notMatch(await attach('web/console').shows(/login/), 'others');
    await open('GET', '/v1/watch');
    await stop();
    await t.resolves(rests(), 'after Ctrl-C');
  });
}
