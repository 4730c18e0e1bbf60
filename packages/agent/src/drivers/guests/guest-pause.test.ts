import { mkdtemp, readFile, rm, symlink, writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import { machine, tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import t, { type Test } from 'tap';
import { execPiped } from '../../base/exec.ts';
import { Qmp } from '../qmp/qmp.ts';
import { eventually, inlineVm, TestHost } from '../vm/test-host.ts';
import { announceSize } from './guest-disks.ts';
import { whileFrozen } from './guest-freeze.ts';
import { whilePaused } from './guest-pause.ts';
import type { RunningGuest } from './running-guests.ts';

const WAIT_MS = 60_000;

/** A process with these arguments, as a guest. */
async function guestOf(t: Test, hypervisor: string, argv: (directory: string) => [string, ...string[]]) {
  const directory = await mkdtemp(join(tmpdir(), 'n3x-pause-'));
  const child = execPiped(argv(directory));
  t.teardown(async () => {
    child.kill('SIGKILL');
    await rm(directory, { recursive: true, force: true });
  });
  const guest: RunningGuest = { name: 'db', pid: child.pid ?? 0, hypervisor, note: async () => undefined };
  await eventually(async () => (await readFile(`/proc/${guest.pid}/cmdline`, 'utf8')).includes(directory));
  return { guest, directory };
}

t.test('QEMU', async (t) => {
  const { guest, directory } = await guestOf(t, 'qemu', (at) => [
    `qemu-system-${machine()}`,
    ...['-M', 'none', '-nodefaults', '-display', 'none'],
    ...['control', 'watch'].flatMap((name) => ['-qmp', `unix:${at}/${name},server=on,wait=off`]),
  ]);
  // This also waits for the sockets, as for a guest that has just started.
  t.ok((await whilePaused(guest, async () => undefined)) > 0);
  const watch = await Qmp.open({ path: join(directory, 'watch'), pid: process.pid }, WAIT_MS);
  t.teardown(() => watch.close());
  const runs = async () => (await watch.runState()) === 'running';

  await whilePaused(guest, async () => void t.notOk(await runs(), 'it is paused during the work'));
  t.ok(await runs());
  await t.rejects(
    whilePaused(guest, () => Promise.reject(new Error('broken'))),
    { message: 'broken' },
  );
  t.ok(await runs(), 'it continues after a failure');
  await t.rejects(
    whilePaused(guest, () => eventually(runs), 1000),
    { message: /took more than 1 s, so db has continued|could not be paused/ },
    'the guard ends a pause that is too long',
  );
  await eventually(runs);
  await watch.execute('stop');
  await whilePaused(guest, async () => undefined);
  t.notOk(await runs(), 'a guest that somebody else has paused stays so');

  const worked: boolean[] = [];
  const frozen = await whileFrozen(guest, async () => void worked.push(true), WAIT_MS);
  t.same([frozen, worked], [{ frozenMs: 0, problem: 'its runner has no port for qemu-ga', isUnable: true }, [true]]);
});

for (const [hypervisor, flag, pause, resume] of [
  ['cloud-hypervisor', '--api-socket', 'PUT /api/v1/vm.pause ', 'PUT /api/v1/vm.resume '],
  ['firecracker', '--api-sock', 'PATCH /vm {"state":"Paused"}', 'PATCH /vm {"state":"Resumed"}'],
] as const) {
  t.test(`the requests to ${hypervisor}`, async (t) => {
    const { guest, directory } = await guestOf(t, hypervisor, (at) => ['sh', '-c', 'read x', 'sh', flag, `${at}/api`]);
    const seen: string[] = [];
    let status = 204;
    let state = 'Running';
    const server = createServer(async (request, response) => {
      if (request.method === 'GET') return void response.end(JSON.stringify({ state, config: { path: 'grün.img' } }));
      seen.push(`${request.method} ${request.url} ${await text(request)}`);
      response.writeHead(status).end();
    }).listen(join(directory, 'api'));
    t.teardown(() => void server.close());
    await whilePaused(guest, async () => void seen.push('work'));
    t.same(seen.splice(0), [pause, 'work', resume]);
    state = 'Paused';
    t.equal(await whilePaused(guest, async () => void seen.push('work')), 0);
    t.same(seen.splice(0), ['work'], 'a paused guest stays paused');
    state = 'Running';
    status = 500;
    await t.rejects(
      whilePaused(guest, async () => void seen.push('work')),
      { message: 'db could not be paused: it answered with the status 500' },
    );
    await eventually(async () => seen.length === 2);
    t.same(seen, [pause, resume], 'the guard resumes, since the pause may have happened');
  });
}

t.test('cloud-hypervisor learns the size of a grown disk, and never a smaller one', async (t) => {
  const { guest, directory } = await guestOf(
    t,
    'cloud-hypervisor',
    (at) => ['env', '-C', at, 'sh', '-c', 'read x', at, '--api-socket', 'api'] as [string, ...string[]],
  );
  await eventually(async () => (await readFile(`/proc/${guest.pid}/comm`, 'utf8')) === 'sh\n');
  const image = join(directory, 'volume.img');
  for (const name of ['store.img', 'volume.img']) await writeFile(join(directory, name), Buffer.alloc(2_048));
  await symlink(image, join(directory, 'data.img'));
  const disks = [{ id: '_disk0', path: 'store.img' }, { id: '_disk1' }, { id: '_disk2', path: 'data.img' }];
  const seen: string[] = [];
  const server = createServer(async (request, response) => {
    if (request.method === 'GET') return void response.end(JSON.stringify({ state: 'Running', config: { disks } }));
    seen.push(`${request.url} ${await text(request)}`);
    response.writeHead(204).end();
  }).listen(join(directory, 'api'));
  t.teardown(() => void server.close());
  for (const bytes of [2_048, 1_024]) await announceSize(guest, image, bytes);
  t.same(seen, Array(2).fill('/api/v1/vm.resize-disk {"id":"_disk2","desired_size":2048}'));
});

t.test('other hypervisors are refused', async (t) => {
  const guest = { name: 'db', pid: 0, hypervisor: 'kvmtool', note: async () => undefined };
  await t.rejects(
    whilePaused(guest, async () => void t.fail()),
    { reason: 'Unsupported', retriable: false, message: /cannot pause kvmtool.*stop it first/ },
  );
});

t.test('a start waits for a snapshot of its VM', async (t) => {
  await using host = await TestHost.create();
  const vm = await inlineVm('db');
  const order: string[] = [];
  let started: Promise<unknown> = Promise.resolve();
  await host.driver.guests.hold('db', async (guest) => {
    t.equal(guest, undefined);
    started = host.act({ type: 'start', vm, restarts: 0 }).then(() => order.push('start'));
    await host.act({ type: 'start', vm: { ...vm, name: 'other' }, restarts: 0 });
    order.push('snapshot');
  });
  await started;
  t.same(order, ['snapshot', 'start']);
});
