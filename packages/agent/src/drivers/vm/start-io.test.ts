/** The disks and cards of a guest, as a real QEMU has them after n3x's runner and the arguments of a start. */
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import {
  chmodSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  symlinkSync,
  truncateSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { inlineOf } from '@n3x/core/guest/flake-writer';
import { bootSchema } from '@n3x/core/model/vm/boot';
import { vmSpecSchema } from '@n3x/core/model/vm/vm';
import type { DriverVm } from '@n3x/core/ports/driver';
import { writeRunner } from '@n3x/core/runner/runner-writer';
import t, { type Test } from 'tap';
import { scratch } from '../../base/test-scratch.ts';
import { announceSize } from '../guests/guest-disks.ts';
import { whyNoVhostNet } from '../host/io-support.ts';
import { findQemu } from '../host/qemu.ts';
import { Layout } from '../microvm/layout.ts';
import { readLive } from '../microvm/live-file.ts';
import { Qmp } from '../qmp/qmp.ts';
import { request } from '../qmp/request.ts';
import { isZero } from '../storage/copy/zeros.ts';
import { LoopStore } from '../storage/pools/blocks/test-loop-store.ts';
import { changeCdroms } from './boot/cdroms.ts';
import { prepareStart } from './boot/machines.ts';
import { plugDisks } from './boot/plug.ts';
import { prepareIo, volumeSupport } from './start-io.ts';
import { eventually } from './test-host.ts';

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
  /** The images of the volumes, by name. Others are files. */
  readonly images?: Readonly<Record<string, string>>;
}

async function start(t: Test, { hardware = 2, settings = {}, changes, fileSystem, images = {}, ...trial }: Trial) {
  const directory = mkdtempSync(join(tmpdir(), 'n3x-io-'));
  const pool = join(directory, 'pool');
  const layout = new Layout({ stateDir: directory, gcrootsDir: directory, owner: undefined });
  for (const one of [pool, layout.path('a', 'bin')]) mkdirSync(one, { recursive: true });
  if (fileSystem !== undefined) execFileSync('mount', ['-t', fileSystem, 'pool', pool]);
  for (const name of ['root', 'late']) {
    writeFileSync(join(pool, name), '');
    truncateSync(join(pool, name), 8 * 2 ** 20);
  }
  for (const [name, image] of Object.entries({ root: join(pool, 'root'), late: join(pool, 'late'), ...images }))
    symlinkSync(image, layout.path('a', `${name}.img`));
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
      layout,
      pid: child.pid ?? 0,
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
      t.equal(
        await qmp.runMonitorLine(`qom-get ${diskBus === 'scsi' ? 'scsi' : 'disk'}-v2-0 iothread`),
        '"/objects/n3x-io"',
      );
      t.same(io, { uses: ['direct-io', 'io_uring', 'iothread'], fallbacks: [] });
    },
  );
}

t.test('the first revision gets direct I/O too, and no new device', async (t) => {
  const { drive, plug, qmp } = await start(t, { hardware: 1 });
  await plug();
  for (const id of ['disk0', 'v2-0']) t.has(await drive(id), { cache: { direct: true } });
  const devices = /(?<=\()(?:virtio-balloon-pci|i6300esb|vmgenid|hpet)(?=\))/g;
  t.same((await qmp.runMonitorLine('info qom-tree')).match(devices), ['hpet']);
  const newer = await start(t, {});
  t.same((await newer.qmp.runMonitorLine('info qom-tree')).match(devices)?.sort(), [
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

/** Volumes of 8 MiB in a block pool. */
async function onDevices(t: Test, ...names: string[]) {
  const path = await scratch(t);
  const { pool } = await LoopStore.pool(t, path);
  const images: Record<string, string> = {};
  for (const name of names) {
    mkdirSync(join(path, name));
    await pool.create(join(path, name), 8 * 2 ** 20);
    images[name] = await pool.open(join(path, name));
  }
  return { pool, path, images };
}

t.test('in a block pool, a machine has its firmware and TPM, and gets a disk, a CD-ROM and more room', async (t) => {
  const { pool, path, images } = await onDevices(t, 'root', 'late', 'n3x-efi', 'n3x-tpm', 'iso');
  const { drive, plug, layout, pid, io } = await start(t, { images, boot: { firmware: 'uefi', tpm: true } });
  await plug();
  await pool.seal(join(path, 'iso'));
  await changeCdroms({ layout, volumes: { imagePath: (id) => pool.open(join(path, id)) } }, 'a', pid, ['iso', null]);
  await pool.grow(join(path, 'root'), 12 * 2 ** 20);
  await announceSize(
    { name: 'a', pid, hypervisor: 'qemu', note: async () => undefined },
    images['root'] ?? '',
    12 * 2 ** 20,
  );
  t.has(await drive('disk0'), { cache: { direct: true }, image: { 'virtual-size': 12 * 2 ** 20 } });
  t.has(await drive('v2-0'), { cache: { direct: true } });
  t.has(await drive('medium0'), { ro: true, image: { 'virtual-size': 8 * 2 ** 20 } });
  t.same(io?.fallbacks, []);
  for (const name of ['n3x-efi', 'n3x-tpm'])
    t.notOk(isZero(readFileSync(images[name] ?? '').subarray(0, 4096)), `${name} has its first state`);
});

t.test('in a block pool, any failed write pauses the guest, and is repeated when it continues', async (t) => {
  const { root = '' } = (await onDevices(t, 'root')).images;
  // It has the BIOS write itself into the second sector, and halts.
  const bootSector = Buffer.alloc(512);
  bootSector.write('31c08ec0b80103b9020030f6bb007ccd13f4ebfd', 'hex');
  bootSector.write('55aa', 510, 'hex');
  writeFileSync(root, bootSector, { flag: 'r+', flush: true });
  const { qmp } = await start(t, { images: { root } });
  // The error is then not ENOSPC, as with ZFS at a quota. The flag would outlast the loop device.
  execFileSync('blockdev', ['--setro', root]);
  try {
    await qmp.execute('cont');
    await eventually(async () => (await qmp.runState()) === 'io-error');
  } finally {
    execFileSync('blockdev', ['--setrw', root]);
  }
  await qmp.execute('cont');
  await t.resolves(eventually(async () => bootSector.equals(readFileSync(root).subarray(512, 1024))));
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
