import { once } from 'node:events';
import { createServer } from 'node:net';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { scratch } from '../../base/test-scratch.ts';
import { diskGuest } from '../guests/test-disk-guest.ts';
import { COMMANDS } from './commands.ts';
import { controlSocket } from './process-arguments.ts';
import { Qmp } from './qmp.ts';

const WAIT_MS = 60_000;

t.test('with QEMU', { timeout: 120_000 }, async (t) => {
  const guest = await diskGuest([]);
  t.teardown(() => guest.end());
  const socket = await controlSocket(guest.pid);
  if (socket === undefined) throw new Error('no control socket');
  using qmp = await Qmp.open(socket, WAIT_MS);
  const [, state] = await Promise.all([qmp.execute('query-version'), qmp.runState()]);
  const known = (await guest.ask('query-commands')) as { name: string }[];
  t.equal(state, 'running', 'calls take turns');
  const unknown = Object.keys(COMMANDS).filter((command) => !known.some(({ name }) => name === command));
  t.same(
    unknown.filter((command) => command !== 'block-job-change'),
    [],
    'it has each command, except one that came with 8.2',
  );
  t.has(await qmp.execute('device_del', { id: 'none' }).catch((error: unknown) => error), {
    errorClass: 'DeviceNotFound',
  });
  await guest.ask('stop');
  await guest.ask('cont');
  t.equal((await qmp.event('RESUME')).event, 'RESUME');
  await t.rejects(Qmp.open(socket, 200), /does not answer/, 'a second client gives up');
});

/** A client of a server that greets, and then answers with `reply`. */
async function answeredBy(t: Test, reply: (id: string) => string): Promise<Qmp> {
  const path = join(await scratch(t), 'qmp');
  const server = createServer((socket) => {
    socket.on('error', () => socket.destroy()).write('{"QMP":{}}\n');
    socket.on('data', (line) => {
      const { execute, id } = JSON.parse(String(line));
      socket.write(execute === 'qmp_capabilities' ? `{"return":{},"id":"${id}"}\n` : reply(id));
    });
  }).listen(path);
  t.teardown(() => void server.close());
  await once(server, 'listening');
  return await Qmp.open({ path, pid: process.pid }, WAIT_MS);
}

t.test('wrong answers', async (t) => {
  using endless = await answeredBy(t, () => 'x'.repeat(2_000_000));
  await t.rejects(endless.runState(), /more than 1 MiB/);
  using strange = await answeredBy(t, (id) => `{"return":7,"id":"${id}"}\n`);
  await t.rejects(strange.runState(), /cannot read QEMU's answer to query-status/);
  using stale = await answeredBy(t, () => '{"return":{},"id":"earlier"}\n');
  await t.rejects(stale.execute('stop', undefined, 100), /no answer came in time/);
});
