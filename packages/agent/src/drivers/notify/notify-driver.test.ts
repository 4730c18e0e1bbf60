/** The driver against servers on loopback, and against a script in the place of sendmail. */
import { once } from 'node:events';
import { readFile, writeFile } from 'node:fs/promises';
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import { createServer as createTlsServer } from 'node:https';
import type { Socket } from 'node:net';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import type { ChannelSettings, Notice } from '@n3x/core/model/channel/channel';
import t, { type Test } from 'tap';
import { scratch } from '../../base/test-scratch.ts';
import { tlsFiles } from '../../http/test-tls.ts';
import { testPort } from '../../transport/test-port.ts';
import { NotifyDriver } from './notify-driver.ts';
import { whyCannotSend } from './readiness.ts';

const ODD = 'é "quoted" \\ </b>\r\nBcc: root\n.\n\u001b[2J\u202e\ud800 end';
const SECRET = 'hush-hush';

function notice(name: string, event: Notice['event'] = 'began', message = ODD): Notice {
  const warning = { key: `vm/${name}/state`, code: 'VmFailed', severity: 'error', kind: 'vm', name, message } as const;
  return { index: 7, atMs: 1000, event, warning };
}

function send(settings: ChannelSettings, notices = [notice('web')], limitMs?: number): Promise<string | undefined> {
  const action = { channel: 'ops', settings, index: 8, cluster: { name: 'lab', id: 'c1' }, notices, dropped: 0 };
  return new Promise((resolve) => new NotifyDriver((_, failure) => resolve(failure), limitMs).perform(1, action));
}

async function files(t: Test, type: 'webhook' | 'ntfy', url: string, token?: string) {
  const directory = await scratch(t);
  const urlFile = join(directory, 'url');
  const tokenFile = join(directory, 'token');
  await writeFile(urlFile, `${url}\n`);
  if (token !== undefined) await writeFile(tokenFile, `${token}\n`);
  return { type, urlFile, afterSeconds: 60, ...(token !== undefined && { tokenFile }) };
}

async function serve(t: Test, answer: (response: ServerResponse) => unknown = (response) => response.end()) {
  const got: (Pick<IncomingMessage, 'method' | 'url' | 'headers'> & { body: string })[] = [];
  const server = createServer(async (request, response) => {
    got.push({ method: request.method, url: request.url, headers: request.headers, body: await text(request) });
    answer(response);
  });
  const port = await testPort();
  await once(server.listen(port, '127.0.0.1'), 'listening');
  t.teardown(() => void server.close().closeAllConnections());
  return { got, at: `127.0.0.1:${port}` };
}

t.test('a webhook gets JSON, with the login of its URL', async (t) => {
  const { got, at } = await serve(t);
  t.equal(await send(await files(t, 'webhook', `http://ops:p%40ss@${at}/hook?key=${SECRET}`)), undefined);
  const headers = { 'content-type': 'application/json', authorization: `Basic ${btoa('ops:p@ss')}` };
  t.match(got, [{ method: 'POST', url: `/hook?key=${SECRET}`, headers }]);
  t.hasStrict(JSON.parse(got[0]?.body ?? ''), {
    cluster: { name: 'lab', id: 'c1' },
    channel: 'ops',
    title: 'n3x lab: VmFailed of vm web',
    dropped: 0,
    notices: [{ id: '7/vm/web/state', event: 'began', code: 'VmFailed', name: 'web', message: ODD }],
  });
});

t.test('ntfy gets a short text, and only names in its headers', async (t) => {
  const { got, at } = await serve(t);
  const settings = await files(t, 'ntfy', `http://${at}/alerts`, 'tk_1');
  const many = Array.from({ length: 200 }, (_, number) => notice(`web-${number}`, 'began', '€'.repeat(300)));
  for (const notices of [[notice('web')], [notice('web', 'ended')], many]) await send(settings, notices);
  t.match(got, [
    {
      url: '/alerts',
      headers: { authorization: 'Bearer tk_1', 'x-title': /^n3x lab: VmFailed of vm web$/, 'x-priority': 'high' },
      body: /^error: VmFailed of vm web: é "quoted" \\ <\/b> Bcc: root \. \[2J \ufffd end$/,
    },
    { headers: { 'x-title': /web has ended$/, 'x-priority': 'default' }, body: /^ended: / },
    { headers: { 'x-title': /200 warnings began$/ }, body: /\nand 197 more: / },
  ]);
  t.ok(Buffer.byteLength(got[2]?.body ?? '') < 4096);
});

t.test('each failure is one line, without the URL or the answer', async (t) => {
  const failure = async (at: string, limitMs?: number, scheme = 'http') =>
    send(await files(t, 'webhook', `${scheme}://ops:${SECRET}@${at}/${SECRET}`), undefined, limitMs);
  const refusing = await serve(t, (response) => response.writeHead(403, SECRET).end(SECRET));
  t.equal(await failure(refusing.at), 'the server answered 403 Forbidden');
  t.match(await failure(refusing.at, undefined, 'https'), /^the request failed with [A-Z_]+$/);
  const moved = await serve(t, (response) => response.writeHead(302, { location: '/other' }).end());
  t.match(await failure(moved.at), /^the server answered 302 Found: n3x follows no redirect/);
  t.equal(moved.got.length, 1);
  t.equal(await failure((await serve(t, (response) => response.destroy())).at), 'the server closed the connection');
  t.equal(await failure((await serve(t, () => undefined)).at, 200), 'no answer within 0.2 s');
  t.equal(await failure(`127.0.0.1:${await testPort()}`), 'the server refuses the connection');
  const endless = await serve(t, (response) => response.writeHead(200).write('and so on'));
  t.equal(await failure(endless.at), undefined, 'the status is enough');
});

t.test('TLS is checked, also through the proxy of the host', async (t) => {
  const { ca: caFile, cert, key } = await tlsFiles(await scratch(t), 'alerts.localhost');
  const server = createTlsServer({ cert: await readFile(cert), key: await readFile(key) }, (_, answer) => answer.end());
  let meet = (socket: Socket): unknown =>
    socket.write('HTTP/1.1 200 OK\r\n\r\n', () => server.emit('connection', socket));
  const proxy = createServer().on('connect', (_, socket: Socket) => meet(socket));
  const port = await testPort();
  const closed = await testPort();
  const env = process.env;
  await once(proxy.listen(port, '127.0.0.1'), 'listening');
  process.env = { ...env, https_proxy: `http://ops:${SECRET}@127.0.0.1:${port}`, no_proxy: 'none' };
  t.teardown(() => {
    process.env = env;
    proxy.close();
  });
  const to = async (host: string, more: object = { caFile }, limitMs?: number) =>
    send({ ...(await files(t, 'ntfy', `https://${host}:${closed}/alerts`)), ...more }, undefined, limitMs);
  t.equal(await to('alerts.localhost'), undefined);
  t.match(await to('alerts.localhost', {}), /is not trusted: .* --ca-file$/);
  t.match(await to('other.localhost'), /is for another name$/);
  t.equal(await to('127.0.0.1'), 'the server refuses the connection', 'loopback needs no proxy');
  meet = (socket) => socket.end('HTTP/1.1 403 Forbidden\r\n\r\n');
  t.match(await to('alerts.localhost'), /^the proxy does not connect/);
  const left = Promise.withResolvers<unknown>();
  meet = (socket) => socket.resume().on('end', () => left.resolve(socket.destroy()));
  t.equal(await to('alerts.localhost', {}, 2000), 'no answer within 2 s');
  await t.resolves(left.promise, 'no connection to a silent proxy stays open');
  process.env['https_proxy'] = `http://ops:${SECRET}@`;
  t.equal(await to('alerts.localhost'), 'the proxy in the environment of n3xd is not a valid URL');
});

t.test('a wrong file is named, and not quoted', async (t) => {
  const url = `http://127.0.0.1:${await testPort()}`;
  const cases = [
    [await files(t, 'webhook', SECRET), /url must contain one URL/],
    [await files(t, 'webhook', `file:///${SECRET}`), /url must contain one URL/],
    [await files(t, 'webhook', `${url}/a\n${url}/${SECRET}`), /url must contain one URL/],
    [await files(t, 'webhook', url.replace('//', `//a:${SECRET}%@`)), /url must have %25/],
    [await files(t, 'ntfy', `${url}/?${SECRET}`), /url must contain the URL of a topic/],
    [await files(t, 'ntfy', `${url}/a`, `${SECRET}\nX-Email: root`), /token must contain one token/],
    [{ type: 'ntfy', urlFile: join(await scratch(t), 'none'), afterSeconds: 1 }, /none does not exist/],
    [{ type: 'ntfy', urlFile: await scratch(t), afterSeconds: 1 }, /must be a plain file/],
  ] as const;
  for (const [settings, wanted] of cases) {
    const failure = await send(settings);
    t.match(failure, wanted);
    t.notMatch(failure, SECRET);
    t.equal(await whyCannotSend(settings), failure);
  }
});

t.test('mail goes to sendmail, and a message stays in its body', async (t) => {
  const directory = await scratch(t);
  const path = process.env['PATH'];
  process.env['PATH'] = `${directory}:${path}`;
  t.teardown(() => {
    process.env['PATH'] = path;
  });
  const sendmail = (script: string) =>
    writeFile(join(directory, 'sendmail'), `#!/bin/sh\n${script}\n`, { mode: 0o755 });
  const settings: ChannelSettings = { type: 'mail', to: ['a@example.org', 'root'], from: 'n3x', afterSeconds: 1 };
  await sendmail('{ echo "$*"; cat; } > "$0.got"');
  t.equal(await send(settings), undefined);
  const [head, body = ''] = (await readFile(join(directory, 'sendmail.got'), 'utf8')).split('\n\n');
  t.match(
    head,
    /^-i -f n3x a@example.org root\nFrom: n3x\nTo: a@example.org,\n root\nSubject: n3x lab: VmFailed of vm web\n/,
  );
  t.notMatch(head, 'Bcc');
  t.match(Buffer.from(body, 'base64').toString(), /^error: VmFailed of vm web: é .* end\r\n$/);
  await sendmail(`printf 'relay said no\\npassword=${SECRET}\\n' >&2; exit 69`);
  t.equal(await send(settings), 'sendmail ended with 69: relay said no password=[removed]');
  process.env['PATH'] = directory;
  await sendmail('cat');
  t.equal(await send(settings), undefined, 'it finds programs that are not in the PATH of n3xd');
  await sendmail('exec sleep 60');
  t.equal(await send(settings, undefined, 200), 'no answer within 0.2 s');
});
