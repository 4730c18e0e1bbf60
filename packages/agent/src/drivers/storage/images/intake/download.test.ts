import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { appendFile, readdir, readFile, stat, writeFile } from 'node:fs/promises';
import { createServer, type IncomingHttpHeaders, type RequestListener } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { scratch } from '../../../../base/test-scratch.ts';
import { type Download, download } from './download.ts';
import { webUrl } from './http-get.ts';
import { Reach } from './reach.ts';
import { findSum } from './sums.ts';

const OLD = Buffer.alloc(300_000, 'the old');
const NEW = Buffer.alloc(300_000, 'a newer one');
const PART = 100_000;
const hex = (bytes: Buffer, algorithm = 'sha256') => createHash(algorithm).update(bytes).digest('hex');
const whole = (bytes: Buffer) => ({ sha256: hex(bytes), bytes: bytes.length });

function serving(bytes: Buffer, etag?: string, ignores?: 'range' | 'if-range'): RequestListener {
  return ({ headers }, response) => {
    const isSame = ignores === 'if-range' || (headers['if-range'] ?? etag) === etag;
    const from = isSame && ignores !== 'range' ? Number(/\d+/.exec(headers.range ?? '0')) : 0;
    if (etag !== undefined) response.setHeader('etag', etag);
    if (from >= bytes.length) return void response.writeHead(416).end();
    if (from > 0) response.writeHead(206, { 'content-range': `bytes ${from}-${bytes.length - 1}/${bytes.length}` });
    response.end(bytes.subarray(from));
  };
}

function hanging(etag?: string): RequestListener {
  return (_, response) =>
    response.writeHead(200, { 'content-length': OLD.length, ...(etag && { etag }) }).write(OLD.subarray(0, PART));
}

async function site(t: Test, answer: RequestListener) {
  const directory = await scratch(t);
  const asked: IncomingHttpHeaders[] = [];
  const server = createServer((request, response) => {
    asked.push(request.headers);
    self.answer(request, response);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.teardown(() => server.close().closeAllConnections());
  const origin = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const to = join(directory, 'file');
  const job = { url: `${origin}/a%20b.img`, to, limitBytes: 10 ** 6, signal: new AbortController().signal };
  const get = (more: Partial<Download> = {}) => download({ ...job, onProgress: () => undefined, ...more });
  const self = { answer, asked, origin, to, get, server, files: () => readdir(directory) };
  return self;
}

t.test('a download that broke off continues, but only with the same file', async (t) => {
  const rest = `bytes=${PART}-`;
  const short = NEW.subarray(0, 10);
  for (const [name, etag, next, bytes, hasSum, ranges] of [
    ['the same file', '"1"', serving(OLD, '"1"'), OLD, false, [rest]],
    ['no ranges', '"1"', serving(OLD, '"1"', 'range'), OLD, false, [rest]],
    ['a changed file', '"1"', serving(NEW, '"2"'), NEW, false, [rest]],
    ['no If-Range', '"1"', serving(NEW, '"2"', 'if-range'), NEW, false, [rest, undefined]],
    ['a shorter file', '"1"', serving(short, '"2"', 'if-range'), short, false, [rest, undefined]],
    ['a weak tag', 'W/"1"', serving(NEW, 'W/"1"'), NEW, false, [undefined]],
    ['only a checksum', undefined, serving(OLD), OLD, true, [rest]],
    ['only the checksum shows a change', undefined, serving(NEW), NEW, true, [rest, undefined]],
  ] as const) {
    const at = await site(t, hanging(etag));
    const broken = at.get({ onProgress: (done) => done === PART && at.server.closeAllConnections() });
    await t.rejects(broken, { reason: 'DownloadFailed', retriable: true, message: /broke off/ });
    at.answer = next;
    let last: unknown;
    const checksum = hasSum ? { sha256: hex(bytes) } : undefined;
    t.same(await at.get({ checksum, onProgress: (...told) => (last = told) }), whole(bytes), name);
    t.same(
      at.asked.slice(1).map(({ range }) => range),
      ranges,
    );
    t.same([hex(await readFile(at.to)), await at.files(), last], [hex(bytes), ['file'], [bytes.length, bytes.length]]);
  }
});

t.test('after a power cut, a download continues behind its last durable byte', async (t) => {
  const at = await site(t, hanging('"1"'));
  await t.rejects(at.get({ onProgress: (done) => done === PART && at.server.closeAllConnections() }));
  await appendFile(at.to, Buffer.alloc(PART));
  at.answer = serving(OLD, '"1"');
  t.same([await at.get(), hex(await readFile(at.to)), at.asked[1]?.range], [whole(OLD), hex(OLD), `bytes=${PART}-`]);
});

t.test('zeros take no room', async (t) => {
  const bytes = Buffer.concat([OLD, Buffer.alloc(3_000_000), NEW], 6_000_000);
  const at = await site(t, serving(bytes));
  await at.get({ limitBytes: bytes.length });
  t.same([hex(await readFile(at.to)), (await stat(at.to)).blocks * 512 < 1_000_000], [hex(bytes), true]);
});

t.test('a redirect leads only to public addresses, and to those like the first', async (t) => {
  const open = ['192.0.2.1', '2001:db8::1'];
  const lan = ['10.1.1.1', 'fd00::1'];
  const link = ['169.254.0.1', 'fe80::1'];
  const own = ['127.0.0.2', '0.0.0.0', '::', '::1', '::ffff:7f00:1'];
  const found = (addresses: string[]) => addresses.map((address) => ({ address }));
  const first = new URL('http://first.invalid');
  const next = new URL('http://next.invalid');
  const after = (addresses: string[]) => {
    const reach = new Reach(first);
    reach.admit(first, found(addresses));
    return reach.admit(next, found([...open, ...lan, ...link, ...own]));
  };
  for (const kind of [lan, link, own]) {
    t.same(after(kind), found([...open, ...kind]));
    t.same(after([...kind, ...open]), found(open));
  }
});

t.test('a public server cannot redirect to the host itself', async (t) => {
  const inner = await site(t, serving(OLD));
  // As the proxy, it answers for a public name.
  const outer = await site(t, serving(OLD));
  const { env } = process;
  t.teardown(() => void Object.assign(process, { env }));
  process.env = { http_proxy: outer.origin };
  const named = (origin: string) => origin.replace('127.0.0.1', 'localhost');
  for (const location of [inner.origin, named(inner.origin)]) {
    outer.answer = (_, response) => response.writeHead(302, { location }).end();
    const refusal = { retriable: false, message: /^images.invalid redirects to a loopback address/ };
    await t.rejects(outer.get({ url: 'http://images.invalid/a' }), refusal);
  }
  t.same([inner.asked, await outer.files()], [[], []]);
  t.same(await outer.get({ url: named(outer.origin) }), whole(OLD), 'a server on the host can');
});

t.test('a whole file is not fetched again', async (t) => {
  const at = await site(t, serving(OLD));
  await writeFile(at.to, OLD);
  t.same([await at.get({ checksum: { sha256: hex(OLD).toUpperCase() } }), at.asked], [whole(OLD), []]);
});

t.test('silence, a busy server and the signal end an attempt', async (t) => {
  const at = await site(t, hanging());
  const cancel = new AbortController();
  const cancelled = at.get({ signal: cancel.signal, onProgress: () => cancel.abort() });
  await t.rejects(cancelled, { reason: 'Cancelled', message: /was cancelled/ });
  for (at.answer of [hanging(), () => undefined]) {
    await t.rejects(at.get({ stallMs: 200 }), { retriable: true, message: /has sent nothing/ });
  }
  at.answer = (_, response) => response.writeHead(503).end();
  await t.rejects(at.get(), { retriable: true, message: /503/ });
});

t.test('a final failure leaves no file', async (t) => {
  const cases: [RegExp, RequestListener, Partial<Download>?][] = [
    [/404 Not Found/, (_, response) => response.writeHead(404).end()],
    [/more than 10 times/, (_, response) => response.writeHead(302, { location: '/again' }).end()],
    [/not an http or https/, (_, response) => response.writeHead(302, { location: 'data:,x' }).end()],
    [/not an http or https/, serving(OLD), { url: 'disk.img' }],
    [/has the sha256/, serving(OLD), { checksum: { sha256: hex(NEW) } }],
    [/has 293 KiB, which is more than the limit of 98 KiB/, serving(OLD), { limitBytes: PART }],
    [/has more than the limit/, (_, response) => response.write(OLD), { limitBytes: PART }],
  ];
  for (const [message, answer, more] of cases) {
    const at = await site(t, answer);
    await t.rejects(at.get(more), { retriable: false, message });
    t.same(await at.files(), []);
  }
});

t.test('a redirect gives away neither the login nor the encryption', async (t) => {
  const mirror = await site(t, serving(OLD));
  const at = await site(t, (_, response) => response.writeHead(307, { location: mirror.origin }).end());
  t.same(await at.get({ url: at.origin.replace('//', '//a:b@') }), whole(OLD));
  t.same([at.asked[0]?.authorization, mirror.asked[0]?.authorization], ['Basic YTpi', undefined]);
  t.throws(() => webUrl(at.origin, new URL(at.origin.replace('http', 'https'))), /from https to plain http/);
});

t.test('a password may have a %, and a list may come from any editor', async (t) => {
  const list = Buffer.from(`\ufeff${hex(NEW)}  other\r${hex(OLD)}  a b.img\r`, 'utf16le');
  const at = await site(t, ({ url }, response) => response.end(url === '/SUMS' ? list : OLD));
  const url = `${at.origin.replace('//', '//a:5%%40%ab@')}/a%20b.img`;
  t.same(await at.get({ url, checksum: { sumsUrl: `${at.origin}/SUMS` } }), whole(OLD));
  t.equal(at.asked[1]?.authorization, `Basic ${btoa('a:5%@%ab')}`);
});

t.test("a vendor's list gives the checksum", async (t) => {
  const sum = hex(OLD);
  for (const line of [`${sum}  a.img`, `${sum} *./a.img\r`, `SHA256 (a.img) = ${sum}`, `${sum}  x/a.img`]) {
    const list = `# a.img: 3 bytes\n${hex(NEW)}  y/a.img\n${hex(NEW)}  a.img.xz\n${line}\n`;
    t.same(findSum(list, '/x/a.img'), { algorithm: 'sha256', hex: sum }, line);
  }
  const lists = [OLD, OLD, OLD, NEW, NEW].map((bytes) => `${hex(bytes, 'sha512')}  a b.img\n`);
  const at = await site(t, ({ url }, response) => response.end(url === '/SUMS' ? lists.shift() : NEW));
  const get = () => at.get({ checksum: { sumsUrl: `${at.origin}/SUMS` } });
  await t.rejects(get(), { reason: 'ChecksumMismatch', retriable: false, message: /has the sha512/ });
  await t.rejects(get(), { message: /has replaced the image/, retriable: true });
  t.same(await get(), whole(NEW));
  await t.rejects(get(), { message: /no line for a b.img/, retriable: false });
});
