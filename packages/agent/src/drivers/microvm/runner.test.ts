import { mkdir, mkdtemp, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import { scratch } from '../../base/test-scratch.ts';
import { isForOtherSystem, refuseWithoutKvm, releaseOf } from './runner.ts';

t.test('a runner that needs KVM does not start without it, and the reason says so', async (t) => {
  const directory = await scratch(t);
  const missing = [join(directory, 'kvm')];
  const start = async (hypervisor: string, command: string, devices = missing) => {
    const runner = join(directory, 'runner');
    await mkdir(join(runner, 'bin'), { recursive: true });
    await mkdir(join(runner, 'share/microvm'), { recursive: true });
    await writeFile(join(runner, 'share/microvm/hypervisor'), `${hypervisor}\n`);
    await writeFile(join(runner, 'bin/microvm-run'), command);
    await refuseWithoutKvm('web', runner, devices);
  };
  const refused = { reason: 'KvmMissing', message: /^web needs KVM, and this host has no .*kvm: .* vm migrate web/ };
  await t.rejects(start('qemu', "exec qemu-system-x86_64 '-enable-kvm' -cpu host"), refused);
  await t.rejects(start('firecracker', 'exec firecracker'), refused);
  await t.resolves(start('qemu', 'exec qemu-system-x86_64 -cpu max'), 'it emulates the processor');
  await t.resolves(start('firecracker', 'exec firecracker', [directory]), 'the device is there');
});

t.test('the runner of an earlier n3xd names its release in the link to its system', async (t) => {
  const directory = await scratch(t);
  const release = async (system: string) => {
    const runner = await mkdtemp(join(directory, 'runner-'));
    await mkdir(join(runner, 'share/microvm'), { recursive: true });
    await symlink(`/nix/store/${'a'.repeat(32)}-${system}`, join(runner, 'share/microvm/system'));
    return await releaseOf(runner);
  };
  t.equal(await release('nixos-system-web-25.05.20250601.1a2b3c4'), '25.05');
  t.equal(await release('nixos-system-db-12-26.11pre-git'), '26.11');
  t.equal(await release('tiny-guest-system'), undefined);
  t.equal(await releaseOf(directory), undefined);
});

t.test('the runner of a host with another architecture is known by its shell', async (t) => {
  const runner = await scratch(t);
  await mkdir(join(runner, 'bin'));
  await writeFile(join(runner, 'bin/microvm-run'), '#!/bin/sh\nexec qemu\n');
  const isArm = process.arch === 'arm64';
  const onArm = await isForOtherSystem(runner, 'aarch64-linux');
  t.same([await isForOtherSystem(runner, 'x86_64-linux'), onArm], [isArm, !isArm]);
});
