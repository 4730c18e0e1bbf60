import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdir, mkdtemp, rename, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { scratch } from '../../../base/test-scratch.ts';
import { resumeGuest, whilePaused, withControl } from '../../guests/guest-pause.ts';
import { eventually } from '../test-host.ts';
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
  const copy = join(cwd, '.v1-0.copy');
  const inserted = { file: join(copy, 'volume.img'), ro: false, 'node-name': 'n', image: { 'virtual-size': 0 } };
  await mkdir(copy);
  await writeFile(inserted.file, '');
  await writeFile(join(cwd, 'drives'), JSON.stringify([{ device: 'vda', inserted }]));
  await guests.ask(pid);
  t.same(changes, [true], 'it must not write to the copy of a move before that has become the volume');
  await rename(copy, join(cwd, 'v1-0'));
  await guests.ask(pid);
  t.same(changes, [true, false]);
  await guests.ask(process.pid);
  t.notOk(guests.problem(process.pid), 'a process without a control socket');
});

/** A real QEMU without a system, which has reached `state` after these lines of its monitor. */
async function stoppedBy(t: Test, state: string, lines: readonly string[]) {
  const cwd = await scratch(t);
  // The firmware only halts.
  await writeFile(join(cwd, 'bios'), Buffer.alloc(65_536, 0xf4));
  const machine = '-M pc -m 16 -bios bios -nodefaults -display none -qmp unix:vm.sock,server=on,wait=off';
  const devices = '-device ib700 -device pvpanic -action watchdog=pause,panic=pause,shutdown=pause,reboot=shutdown';
  const qemu = spawn('qemu-system-x86_64', `${machine} ${devices}`.split(' '), { cwd });
  t.teardown(() => qemu.kill('SIGKILL'));
  const guest = { name: 'db', pid: qemu.pid ?? 0, hypervisor: 'qemu', note: async () => undefined };
  await withControl(guest, async (qmp) => {
    for (const line of lines) await qmp.runMonitorLine(line);
    await eventually(async () => (await qmp.runState()) === state);
  });
  return { guest, cwd };
}

/** Maps the chipset's registers for power management to port 0xb000, and asks for S3 there. */
const SUSPEND = [
  'o/w 0xcf8 0x80000b40',
  'o/w 0xcfc 0xb001',
  'o/w 0xcf8 0x80000b80',
  'o/b 0xcfc 1',
  'o/h 0xb004 0x2400',
];

for (const [state, lines, problem] of [
  ['watchdog', ['o/b 0x443 15'], /watchdog device has expired/],
  ['guest-panicked', ['o/b 0x505 1'], /has panicked/],
  ['shutdown', ['o/b 0xcf9 6'], /has shut down/],
  ['suspended', SUSPEND, /has suspended itself/],
] as const) {
  t.test(`the state ${state} is found, and neither a look nor a snapshot continues it`, async (t) => {
    const { guest } = await stoppedBy(t, state, lines);
    const guests = new StalledGuests(() => undefined);
    await guests.ask(guest.pid);
    t.match(guests.problem(guest.pid), problem);
    await whilePaused(guest, async () => undefined);
    await resumeGuest(guest);
    await guests.ask(guest.pid);
    t.equal(guests.runState(guest.pid), state);
  });
}

t.test('a pause is shown, unless it is one of n3x', async (t) => {
  const { guest, cwd } = await stoppedBy(t, 'paused', ['stop']);
  const guests = new StalledGuests(() => undefined);
  await guests.ask(guest.pid);
  t.equal(guests.runState(guest.pid), 'paused');
  await writeFile(join(cwd, '.n3x-paused'), '');
  await guests.ask(guest.pid);
  t.ok(guests.isExecuting(guest.pid), 'an earlier n3xd has left its note');
});
