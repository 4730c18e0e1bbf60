/** Images on two real daemons: from a server on loopback and from files, to the other host and into volumes. */
import { createHash, randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { readFile, rename, rm, writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { PassThrough } from 'node:stream';
import { gzipSync } from 'node:zlib';
import { namesIn } from '@n3x/agent/base/files';
import { NAMING, shell } from '@n3x/agent/drivers/storage/images/intake/test-images';
import { testPort } from '@n3x/agent/transport/test-port';
import { startCli } from '@n3x/cli/testing/run-cli';
import { localSsh } from '@n3x/cli/testing/ssh';
import type { ImageView } from '@n3x/core/api/image-routes';
import t from 'tap';
import { Cluster, type Host, until } from './cluster.ts';

const MIB = 1_048_576;
const WAIT_MS = 90_000;
const DISK = Buffer.concat([Buffer.alloc(4096), randomBytes(MIB), Buffer.alloc(5 * MIB), randomBytes(512)]);
const PACKED = gzipSync(DISK);
const HALF = PACKED.length >> 1;
const sha256 = (bytes: Buffer): string => createHash('sha256').update(bytes).digest('hex');

/** The ranges that were asked of `/disk`. Its first answer breaks off. */
const ranges: (string | undefined)[] = [];
const server = createServer(({ url = '', headers }, answer) => {
  if (url === '/page') return void answer.end('<!DOCTYPE html><html><body>Sign in</body></html>');
  if (url === '/whole') return void answer.end(PACKED);
  if (url === '/broken') {
    answer.writeHead(200, { 'content-length': PACKED.length });
    return void answer.write(PACKED.subarray(0, HALF), () => answer.socket?.end());
  }
  if (!url.startsWith('/disk')) return void answer.writeHead(404).end();
  const from = Number(/\d+/.exec(headers.range ?? '')?.[0] ?? 0);
  const range = { 'content-range': `bytes ${from}-${PACKED.length - 1}/${PACKED.length}` };
  answer.writeHead(from > 0 ? 206 : 200, { 'content-length': PACKED.length - from, ...(from > 0 && range) });
  if (ranges.push(headers.range) > 1) answer.end(PACKED.subarray(from));
  else answer.write(PACKED.subarray(0, HALF), () => answer.socket?.end());
});
const port = await testPort();
await once(server.listen(port, '127.0.0.1'), 'listening');
const SERVER = `http://127.0.0.1:${port}`;

const cluster = await Cluster.create(2);
t.teardown(async () => {
  server.close().closeAllConnections();
  await cluster.destroy();
});
const one = cluster.host(0);
const two = cluster.host(1);
one.api = `listen = ["127.0.0.1:${await testPort()}"]`;
await one.configure();
await cluster.form();
await cluster.takesVms();

const pool = (host: Host): string => join(host.stateDirectory, '.volumes');
const add = (...args: string[]) => one.json<ImageView>(['image', 'add', ...args], { timeoutMs: WAIT_MS });
const show = (name: string) => one.json<ImageView>(['image', 'show', name]);
const onBoth = (name: string) =>
  until(`both have ${name}`, WAIT_MS, async () => (await show(name)).hosts.filter((host) => host.isWhole).length === 2);

function createVm(name: string, volumes: readonly object[]) {
  const source = {
    kind: 'inline',
    boot: { firmware: 'bios' },
    volumes: volumes.map((own) => ({ fsType: 'none', ...own })),
  };
  const spec = { source, memoryMib: 128, stopTimeoutSeconds: 1, placement: { strategy: 'manual' } };
  return one.call(['api', 'POST', '/v1/vms', JSON.stringify({ name, spec })]);
}

t.test('one host downloads and resumes, and the other gets the image without its URL', async (t) => {
  const url = `http://me:hunter2@127.0.0.1:${port}/disk?signature=hunter3`;
  const image = await add('base', url, '--sha256', sha256(PACKED));
  t.match(image, { state: 'ready', source: `${SERVER}/disk?...` });
  t.match(image.content, { type: 'disk', bytes: DISK.length, usedMib: 3, sha256: sha256(PACKED) });
  await onBoth('base');
  t.equal((await add('base', url, '--sha256', sha256(PACKED))).id, image.id, 'the same request changes nothing');
  t.equal(ranges.length, 2);
  t.match(ranges[1], /^bytes=[1-9]\d*-$/);
  const told = await Promise.all(
    [['events'], ['audit'], ['image', 'list']].map((args) => one.call([...args, '-o', 'json'])),
  );
  t.match(told[1]?.stdout, 'image.create');
  t.notMatch([...told.map(({ stdout }) => stdout), await one.log(), await two.log()].join(), /hunter/);
});

t.test('an upload reaches another host, and volumes begin as their images', async (t) => {
  const variables = randomBytes(528 * 1024 + 1);
  const file = join(one.directory, 'variables');
  await writeFile(file, variables);
  t.match(await add('vars', file, '--raw', '--host', two.name), { content: { sha256: sha256(variables) } });
  const root = { name: 'root', sizeMib: 16, image: 'base' };
  t.match(await createVm('db', [root, { name: 'vars', sizeMib: 1, image: 'vars' }]), { code: 0 });
  t.match((await one.call(['image', 'delete', 'base'])).stderr, /image base is needed by db/);
  t.match(await one.call(['vm', 'place', 'db', '--host', one.name]), { code: 0 });
  await one.json(['vm', 'stop', 'db']);
  const volumes = await until('its volumes exist', WAIT_MS, async () => {
    const { volumes = [] } = await one.vm('db');
    return volumes.every(({ created }) => created) && volumes;
  });
  await one.json(['image', 'delete', 'vars']);
  for (const [at, wanted] of [Buffer.concat([DISK], 16 * MIB), Buffer.concat([variables], MIB)].entries()) {
    t.equal(sha256(await readFile(join(pool(one), volumes[at]?.uid ?? '', 'volume.img'))), sha256(wanted));
  }
});

t.test('uploads work over TLS and ssh, and a member needs an approval for a URL', async (t) => {
  const file = join(cluster.directory, 'random');
  const bytes = randomBytes(5 * MIB);
  await writeFile(file, bytes);
  const env = { PATH: localSsh(cluster.directory).path, HOME: cluster.directory };
  const remote = (
    where: object,
    args: string[],
    stdin = new PassThrough(),
    interrupted = new AbortController().signal,
  ) => startCli(args, { env: { ...env, ...where }, stdin, interrupted, cwd: cluster.directory }).result;
  const tls = { N3X_CONTEXT: 'lab' };
  const ssh = { N3X_URL: `ssh://n1${one.socket}` };
  const invitation = await one.ok(['user', 'invite', 'dev', '--role', 'member', '--project', 'default']);
  t.match(await remote(tls, ['login', '-', '--name', 'lab'], new PassThrough().end(invitation)), { code: 0 });
  for (const where of [tls, ssh]) {
    const sent = await remote(where, ['image', 'add', 'sent', file, '--raw', '--sha256', sha256(bytes)]);
    t.match(sent, { code: 0, stdout: /^image sent: ready/, stderr: /^$/ });
    await one.json(['image', 'delete', 'sent']);
  }
  t.match((await remote(tls, ['image', 'add', 'bad', `${SERVER}/whole`])).stderr, /an admin approves its URL/);
  const stdin = new PassThrough();
  const stop = new AbortController();
  const endless = remote(tls, ['image', 'add', 'endless', '-'], stdin, stop.signal);
  stdin.write(bytes);
  await until('the upload runs', WAIT_MS, async () => (await show('endless')).hosts[0]?.progress?.step === 'uploading');
  stop.abort();
  t.match((await endless).stderr, /stopped the upload/);
});

t.test('a copy that was damaged on its disk is not passed on', async (t) => {
  const { id } = await show('base');
  const file = (host: Host): string => join(pool(host), 'images', id, 'volume.img');
  // In one step, or the host may see its copy missing and give it up.
  const damaged = join(one.directory, 'damaged');
  await writeFile(damaged, Buffer.concat([Buffer.of(1), DISK.subarray(1)], 8 * MIB));
  await rename(damaged, file(one));
  await rm(file(two));
  const problem = await until('the copy fails', WAIT_MS, async () => (await show('base')).hosts[1]?.problem ?? false);
  t.match(problem, /has a different digest/);
  t.match((await one.call(['work', 'list'])).stdout, /image\/base +copying/);
  await writeFile(file(one), DISK, { flag: 'r+' });
  await onBoth('base');
});

t.test('wrong input gets one line, and leaves no file', async (t) => {
  const file = join(one.directory, 'variables');
  const other = '0'.repeat(64);
  const made = (name: string) => join(cluster.directory, name);
  const scripts = [
    `truncate -s 1M marker; ${NAMING.backing[0]}`,
    'qemu-img create -f qcow2 huge 1P; qemu-img create -f qcow2 large 2G',
    'truncate -s 4M arm; echo 2048,2048,b921b045-1df0-41c3-af44-4c6f280d3fae | sfdisk --no-tell-kernel -X gpt arm',
    'echo "packages: [git]" >init.yaml',
  ];
  await shell(cluster.directory, scripts.join(';'));
  for (const name of ['arm', 'large']) await add(name, made(name));
  const refuses = async (args: readonly string[], line: RegExp) => {
    const { code, stderr } = await one.call(args, { timeoutMs: WAIT_MS });
    const found = { failed: code !== 0, lines: stderr.trim().split('\n').length, stderr };
    t.match(found, { failed: true, lines: 1, stderr: line }, stderr.trim());
  };
  const vmFiles = () =>
    Promise.all([one, two].flatMap((host) => [pool(host), host.stateDirectory]).map((path) => namesIn(path)));
  const before = await vmFiles();
  for (const [args, line] of [
    [['bad', made('in')], /refers to another file/],
    [['bad', made('huge')], /has 1024.0 TiB, which is more than the limit/],
    [['bad', `${SERVER}/broken`], /the download from \S+ broke off/],
    [['bad', `${SERVER}/page`], /web page/],
    [['bad', `${SERVER}/missing`], /404/],
    [['bad', `${SERVER}/whole`, '--sha256', other], /the download has the sha256 \w+, not 0{64}/],
    [['bad', file, '--raw', '--sha256', other], /the upload has the sha256 \w+, not 0{64}/],
    [['bad', `${file}.gone`], /cannot read/],
    [['bad', file, '--pool', 'fast'], /has no pool fast/],
    [['base', `${SERVER}/whole`], /images never change/],
    [['nosuch/1'], /the catalogue has no image nosuch\/1/],
  ] as const) {
    await refuses(['image', 'add', ...args], line);
  }
  for (const [args, line] of [
    [['large', '--disk', '1G'], /less than its image large: create it with 2G/],
    [['arm'], /image arm is for aarch64-linux/],
    [['base', '--user-data', made('init.yaml')], /first line must be #cloud-config/],
    [['bas'], /did you mean base/],
    [['nosuch/1'], /the catalogue has no image/],
  ] as const) {
    await refuses(['vm', 'create', 'bad', '--no-ssh', '--image', ...args], line);
  }
  t.same([(await one.items(['vm', 'list'])).length, await vmFiles()], [1, before]);
  for (const name of ['base', 'arm', 'large']) await one.json(['image', 'delete', name]);
  t.same(await one.items(['image', 'list']), []);
  for (const host of [one, two]) {
    await until('no file is left', WAIT_MS, async () => (await namesIn(join(pool(host), 'images'))).length === 0);
  }
});
