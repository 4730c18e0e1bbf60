import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import t from 'tap';
import { childEnvironment, exec, execPiped } from '../../../base/exec.ts';
import { UNIT_STOP } from './unit-drop-in.ts';

t.test('a unit that stops asks the guest agent, without n3xd', async (t) => {
  const directory = await mkdtemp(join(tmpdir(), 'n3x-stop-'));
  const guest = execPiped(['sleep', '600']);
  const agent = createServer().listen(join(directory, 'agent.sock'));
  t.teardown(async () => {
    guest.kill('SIGKILL');
    agent.close();
    await rm(directory, { recursive: true });
  });
  const button = join(directory, 'button');
  await writeFile(button, '#!/bin/sh\n', { mode: 0o755 });
  const env = childEnvironment({ MAINPID: String(guest.pid) });
  const stop = exec([...UNIT_STOP, button], { cwd: directory, env, timeoutMs: 60_000 });
  const [socket] = await once(agent, 'connection');
  const request = Buffer.concat(await socket.toArray()).toString('latin1');
  t.equal(request, '\u00ff{"execute":"guest-shutdown"}\n');
  guest.kill('SIGKILL');
  t.equal((await stop).code, 0);
});
