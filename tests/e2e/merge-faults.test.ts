/** A host that joins with its objects loses its link, and its n3xd, at the step that decides. Its fenced guest runs on. */
import { existsSync } from 'node:fs';
import { connect, createServer, type Socket } from 'node:net';
import { join } from 'node:path';
import t from 'tap';
import { testPort } from '../../packages/agent/src/transport/test-port.ts';
import { ctl, items, ok, SLOW_MS } from './backup-tools.ts';
import { Cluster, until } from './cluster.ts';

/** More bytes than a connection needs before the request of a merge, and fewer than that request has. */
const REQUEST_BYTES = 2_000;

const cluster = await Cluster.create(2);
const n1 = cluster.host(0);
const n2 = cluster.host(1);

/** What the link to n1 loses while n2 has a pending merge. */
let loses: 'request' | 'answer' | undefined;
const sockets = new Set<Socket>();
const link = createServer((near) => {
  const far = connect(n1.port, '127.0.0.1');
  let sent = 0;
  for (const socket of [near, far]) {
    sockets.add(socket);
    socket.on('error', () => undefined).on('close', () => [near, far].map((one) => one.end()));
  }
  near.on('data', (chunk: Buffer) => {
    if (existsSync(join(n2.dataDirectory, 'merge.json'))) sent += chunk.length;
    if (loses === 'request' && sent > 0) near.destroy();
    else far.write(chunk);
  });
  far.on('data', (chunk: Buffer) => (loses === 'answer' && sent > REQUEST_BYTES ? undefined : near.write(chunk)));
});
t.teardown(async () => {
  await cluster.destroy();
  for (const socket of sockets) socket.destroy();
  link.close();
});
n1.announcedPort = await testPort();
link.listen(n1.announcedPort, '127.0.0.1');
// Without discovery, n2 finds no other way to n1.
n1.listen = `addresses = ["/ip4/127.0.0.1/tcp/${n1.port}"]\nannounce = ["/ip4/127.0.0.1/tcp/${n1.announcedPort}"]\ndiscovery = false`;
await n1.configure();
for (const host of cluster.hosts) {
  await host.start();
  await ok(host, 'cluster init');
  await ok(host, 'cluster set restart-lease=10m');
}
await until('n2 can fence', SLOW_MS, async () => (await n2.hosts())[0]?.facts?.fence?.works === true);
await ok(n2, 'vm create web --memory 64M --ready-timeout 400s --wait');
await ok(n2, 'vm create db --memory 64M --ready-timeout 400s --volume name=data,size=16M,mount=/data --wait');
const pids = async () => (await items<{ status: { pid: number } }>(n2, 'vm list')).map(({ status }) => status.pid);
const before = await pids();

/** Begins a join, and waits until n2 has stopped its own cluster. */
async function beginJoin(): Promise<void> {
  const session = n2.session(['cluster', 'join', await n1.token()]);
  await until('n2 waits', SLOW_MS, async () => existsSync(join(n2.dataDirectory, 'merge.json')));
  session.kill();
  await session.ended();
}

async function crash(): Promise<void> {
  await n2.kill('SIGKILL');
  await n2.start();
}

await t.test('without an answer it waits, also after a crash, until its user takes it back', async (t) => {
  loses = 'request';
  await beginJoin();
  await crash();
  t.match((await ctl(n2, 'vm list')).stderr, /n2 is joining cluster \w+, and keeps trying.*n3xctl cluster leave/s);
  t.match(await ctl(n2, 'cluster leave'), { code: 0, stdout: /keeps its own cluster/ });
  t.same(await pids(), before);
  t.same(await items(n1, 'vm list'), []);
});

await t.test('a refusal at the last step starts its own cluster again', async (t) => {
  await beginJoin();
  await ok(n1, 'vm create db --no-start');
  loses = undefined;
  await until('n2 is refused', SLOW_MS, async () => /cannot bring VM db/.test(await n2.log()));
  t.same(await pids(), before);
  await ok(n1, 'vm delete db --yes --wait');
});

await t.test('after a lost answer and a crash, it finishes by itself', async (t) => {
  loses = 'answer';
  await beginJoin();
  await until('n1 has the VMs', SLOW_MS, async () => (await items(n1, 'vm list')).length === 2);
  await n2.kill('SIGKILL');
  loses = undefined;
  await n2.start();
  const isBack = async () =>
    (await n1.hosts()).some(({ name, membership }) => name === 'n2' && membership === 'learner');
  await until('n2 is a member', SLOW_MS, isBack);
  await until('it has a normal lease', SLOW_MS, async () => /Restarted/.test(await ok(n1, 'events')));
  t.same(await pids(), before);
  t.notMatch(await n2.log(), /fence\.fired/);
  await ok(n1, 'vm restart db --wait');
  t.not((await pids())[0], before[0], 'the cluster starts a VM on the volume that came along');
});
