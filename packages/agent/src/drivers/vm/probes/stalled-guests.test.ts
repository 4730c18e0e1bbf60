import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import t from 'tap';
import { QEMU_ON_FULL_DISK } from '../test-qemu.ts';
import { StalledGuests } from './stalled-guests.ts';

t.test('a guest that was paused for lack of disk space continues when there is room', async (t) => {
  const cwd = await mkdtemp(join(tmpdir(), 'n3x-stalled-'));
  const qemu = spawn(process.execPath, ['-e', QEMU_ON_FULL_DISK, '--', '-qmp', 'unix:vm.sock,server,nowait'], { cwd });
  t.teardown(async () => {
    qemu.kill('SIGKILL');
    await rm(cwd, { recursive: true, force: true, maxRetries: 5 });
  });
  await once(qemu.stdout, 'data');
  const pid = qemu.pid ?? 0;
  const changes: boolean[] = [];
  const guests = new StalledGuests(() => changes.push(guests.problem(pid) !== undefined));
  await Promise.all([guests.ask(pid), guests.ask(pid)]);
  await guests.ask(pid);
  t.same(changes, [true], 'still paused, and told once');
  await writeFile(join(cwd, 'room'), '');
  await guests.ask(pid);
  t.same(changes, [true, false]);
  await guests.ask(process.pid);
  t.notOk(guests.problem(process.pid), 'a process without a control socket');
});
