/** The disks and cards of a guest, as a real QEMU has them after n3x's runner and the arguments of a start. */
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { chmodSync, mkdirSync, mkdtempSync, rmSync, symlinkSync, truncateSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { inlineOf } from '@n3x/core/guest/flake-writer';
import { bootSchema } from '@n3x/core/model/boot';
import { vmSpecSchema } from '@n3x/core/model/vm';
import type { DriverVm } from '@n3x/core/ports/driver';
import { writeRunner } from '@n3x/core/runner/runner-writer';
import t, { type Test } from 'tap';
import { whyNoVhostNet } from '../host/io-support.ts';
import { findQemu } from '../host/qemu.ts';
import { Layout } from '../microvm/layout.ts';
import { readLive } from '../microvm/live-file.ts';
import { Qmp } from '../qmp/qmp.ts';
import { request } from '../qmp/request.ts';
import { prepareStart } from './boot/machines.ts';
import { plugDisks } from './boot/plug.ts';
import { prepareIo, volumeSupport } from './start-io.ts';

const qemu = await findQemu();

function volume(name: string, uid: string) {
  return { name, uid, pool: 'fast', sizeMib: 8, fsType: 'none', writer: 1 } as const;
}

interface Trial {
  readonly hardware?: number;
  readonly settings?: object;
  readonly boot?: object;
  readonly changes?: Partial<DriverVm>;
  readonly fileSystem?: 'ramfs';
}

async function start(t: Test, { hardware = 2, settings = {}, changes, fileSystem, ...trial }: Trial) {
  const directory = mkdtempSync(join(tmpdir(), 'n3x-io-'));
  const pool = join(directory, 'pool');
  const layout = new Layout({ stateDir: directory, gcrootsDir: directory, owner: undefined });
  for (const one of [pool, layout.path('a', 'bin')]) mkdirSync(one, { recursive: true });
  if (fileSystem !== undefined) execFileSync('mount', ['-t', fileSystem, 'pool', pool]);
  for (const name of ['root', 'late']) {
    writeFileSync(join(pool, name), '');
    truncateSync(join(pool, name), 8 * 2 ** 20);
    symlinkSync(join(pool, name), layout.path('a', `${name}.img`));
  }
  const boot = bootSchema.parse({ firmware: 'bios', cloudInit: false, ...trial.boot });
  const volumes = [{ name: 'root', sizeMib: 8, fsType: 'none' }];
  const spec = vmSpecSchema.parse({
    memoryMib: 64,
    source: { kind: 'inline', boot, volumes, interfaces: [{ type: 'user' }], ...settings },
  });
  const vm: DriverVm = {
    name: 'a',
    uid: 'u',
    epoch: 1,
    generation: 1,
    rebuilds: 0,
    fenced: false,
    hardware,
    spec,
    allocation: { cid: 70_007, macs: ['02:6e:00:00:01:00'], interfaceNames: ['n3x1x0'], hostPorts: [] },
    volumes: [volume('root', 'v1-0')],
    ...changes,
  };
  const source = inlineOf(vm);
  const machineType = `pc-q35-${qemu?.facts.newest}`;
  const files = writeRunner({ ...vm, source, boot, hardware, machineType, instanceId: 'i' });
  await layout.writeFile('a', 'bin/microvm-run', files['bin/microvm-run'] ?? '');
  await layout.writeFile('a', 'n3x.args', '-S -qmp unix:test.sock,server=on,wait=off\n');
  const host = { layout, probes: { qemu, kvm: false }, system: 'x86_64-linux' } as const;
  await prepareIo(host, vm, layout.directory('a'));
  await prepareStart({ ...host, allQemus: () => [], nix: { add: async () => '' } }, vm, boot);
  const child = spawn('sh', ['bin/microvm-run'], { cwd: layout.directory('a'), stdio: ['pipe', 'ignore', 'inherit'] });
  const ended = once(child, 'exit');
  t.teardown(async () => {
    child.kill('SIGKILL');
    await ended;
    if (fileSystem !== undefined) execFileSync('umount', [pool]);
    rmSync(directory, { recursive: true });
  });
  for (; child.exitCode === null; await sleep(50)) {
    const qmp = await Qmp.open({ path: layout.path('a', 'test.sock'), pid: process.pid }, 60_000).catch(
      () => undefined,
    );
    if (qmp === undefined) continue;
    t.teardown(() => qmp.close());
    const ask = (command: string) => request(qmp.lines, command, 60_000);
    return {
      qmp,
      ask,
      io: (await readLive(layout, 'a')).io,
      drive: async (id: string) =>
        ((await ask('query-block')) as { device: string; inserted: object }[]).find(({ device }) => device === id)
          ?.inserted,
      plug: async () => {
        const late = [volume('late', 'v2-0')];
        const action = { type: 'plug', name: 'a', uid: 'u', epoch: 1, source, volumes: late } as const;
        await plugDisks(action, child.pid ?? 0, await volumeSupport(host, 'a', late));
      },
    };
  }
  throw new Error('QEMU has ended');
}

for (const diskBus of ['virtio', 'scsi']) {
  t.test(
    `disks on ${diskBus} get direct I/O, the I/O thread and their limits, also one that comes later`,
    async (t) => {
      const { io, drive, plug, qmp } = await start(t, {
        boot: { diskBus },
        settings: { diskMibPerSecond: 3, diskIops: 70 },
      });
      await plug();
      for (const id of ['disk0', 'v2-0'])
        t.has(await drive(id), {
          cache: { direct: true, 'no-flush': false },
          bps: 3 * 2 ** 20,
          iops: 70,
          group: 'n3x',
        });
      t.equal(await qmp.human(`qom-get ${diskBus === 'scsi' ? 'scsi' : 'disk'}-v2-0 iothread`), '"/objects/n3x-io"');
      t.same(io, { uses: ['direct-io', 'io_uring', 'iothread'], fallbacks: [] });
    },
  );
}

t.test('the first revision gets direct I/O too, and no new device', async (t) => {
  const { drive, plug, qmp } = await start(t, { hardware: 1 });
  await plug();
  for (const id of ['disk0', 'v2-0']) t.has(await drive(id), { cache: { direct: true } });
  const devices = /(?<=\()(?:virtio-balloon-pci|i6300esb|vmgenid|hpet)(?=\))/g;
  t.same((await qmp.human('info qom-tree')).match(devices), ['hpet']);
  const newer = await start(t, {});
  t.same((await newer.qmp.human('info qom-tree')).match(devices)?.sort(), [
    'i6300esb',
    'virtio-balloon-pci',
    'vmgenid',
  ]);
});

t.test('a guest in a pool without direct I/O runs, and one line says so', async (t) => {
  const { io, drive, plug } = await start(t, { fileSystem: 'ramfs' });
  await plug();
  for (const id of ['disk0', 'v2-0']) t.has(await drive(id), { cache: { direct: false, 'no-flush': false } });
  t.same(io, {
    uses: ['iothread'],
    fallbacks: ['no direct I/O in pool fast, because its file system refuses it: use ext4, XFS, btrfs or a block pool'],
  });
  const chosen = await start(t, { fileSystem: 'ramfs', settings: { diskCache: 'writeback' } });
  t.same(chosen.io?.fallbacks, [], 'but not to a user who wants the cache');
});

t.test('the generation id outlasts a restart with a new disk, and changes with restored or copied data', async (t) => {
  const idWith = async (changes: Partial<DriverVm>) =>
    await (await start(t, { changes, boot: { os: 'windows' } })).ask('query-vm-generation-id');
  const first = await idWith({});
  t.same(await idWith({ volumes: [volume('root', 'v1-0'), volume('late', 'v2-0')] }), first);
  t.notSame(await idWith({ restoredVolumes: ['v9-0'] }), first);
  t.notSame(await idWith({ uid: 'clone' }), first);
});

t.test("vhost-net counts only if the VMs' user may open it", async (t) => {
  const device = join(t.testdir({ device: '' }), 'device');
  const owner = { uid: 61_000, gid: process.getgid?.() ?? 0 };
  t.match(await whyNoVhostNet(owner, `${device}-2`), /load the module vhost_net$/);
  chmodSync(device, 0o600);
  t.match(await whyNoVhostNet(owner, device), /may not open/);
  chmodSync(device, 0o660);
  t.equal(await whyNoVhostNet(owner, device), undefined);
});
