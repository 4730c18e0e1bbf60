/** Adapts the I/O options of a QEMU guest's disks and network cards to this host, just before its start. */
import { resolve } from 'node:path';
import { BRIDGE_HELPER } from '@n3x/core/guest/interfaces';
import { START_ARGUMENTS } from '@n3x/core/model/move/live';
import type { NixSystem } from '@n3x/core/model/names';
import { emulatedOn } from '@n3x/core/model/placement/emulation';
import { isMachineVolume } from '@n3x/core/model/vm/boot-limits';
import type { VmIo } from '@n3x/core/model/vm/vm-io';
import type { AttachedVolume } from '@n3x/core/model/volume/volume';
import type { DriverVm } from '@n3x/core/ports/driver';
import { ioArguments, type VolumeSupport } from '@n3x/core/runner/io-arguments';
import { readFile, readlink } from '../../base/disk.ts';
import { DriverFailure } from '../../base/failure.ts';
import { unlessCode } from '../../base/files.ts';
import { findBridgeHelper, imageSupport, whyNoIoUring, whyNoVhostNet } from '../host/io-support.ts';
import { updateLive } from '../microvm/live-file.ts';
import type { MachineHost } from './boot/machines.ts';

type Host = Pick<MachineHost, 'layout' | 'probes'> & { readonly system: NixSystem };

/**
 * Finds which I/O features, such as direct I/O and io_uring, each disk among these volumes supports. Their images must
 * already be linked into the VM's directory. Rejects with a system error.
 */
export async function volumeSupport(
  { layout, probes }: Host,
  vm: string,
  volumes: readonly AttachedVolume[],
): Promise<VolumeSupport[]> {
  // Skip the volumes for UEFI variables and the TPM, and those that the guest's own configuration declares.
  const disks = volumes.filter((one) => !isMachineVolume(one) && one.declared === undefined);
  const whyNotOnHost = disks.length === 0 ? undefined : await whyNoIoUring(probes.qemu?.qemu);
  const found: VolumeSupport[] = [];
  for (const { name, pool, mirror } of disks) {
    const link = layout.path(vm, `${name}.img`);
    // Check the image by its path in the pool instead of its link, so that a hanging pool holds up no other pool.
    const image = await imageSupport(
      resolve(layout.directory(vm), (await unlessCode(readlink(link), 'EINVAL')) ?? link),
    );
    const { whyNoDirectIo, isDevice = false } = image;
    // A device that is not a mirror is in a pool on LVM or ZFS.
    const isThin = isDevice && mirror === undefined;
    found.push({ name, pool, whyNoDirectIo, whyNoIoUring: whyNotOnHost ?? image.whyNoIoUring, isThin });
  }
  return found;
}

/**
 * Appends the I/O options to the VM's file of QEMU arguments. Returns the features that the guest uses and those that
 * it lacks, or undefined if there is nothing to report.
 */
async function addArguments(host: Host, vm: DriverVm, runner: string): Promise<VmIo | undefined> {
  const { layout, system } = host;
  const { name, spec, volumes = [] } = vm;
  const { source } = spec;
  if (source.kind !== 'inline' || source.hypervisor !== 'qemu') return undefined;
  const script = await readFile(`${runner}/bin/microvm-run`, 'utf8');
  if (!script.includes(START_ARGUMENTS)) {
    const fallback = `no direct I/O, vhost-net or disk limits, because its build is old or a module sets microvm.extraArgsScript: try \`n3xctl vm update ${name} --rebuild\``;
    return volumes.length === 0 ? undefined : { uses: [], fallbacks: [fallback] };
  }
  const needsHelper = script.includes(`helper=${BRIDGE_HELPER}`);
  const bridgeHelper = needsHelper ? await findBridgeHelper() : undefined;
  if (needsHelper && bridgeHelper === undefined) {
    const message = `the host of ${name} has no qemu-bridge-helper that runs as root: make it setuid, or use a network from \`n3xctl network create --bridge\``;
    throw new DriverFailure('HostError', message, true);
  }
  const kvm = host.probes.kvm && emulatedOn(spec.placement, system) === undefined;
  const { words, uses, fallbacks } = ioArguments(vm, source, script, {
    kvm,
    volumes: await volumeSupport(host, name, volumes),
    whyNoVhostNet: kvm ? await whyNoVhostNet(layout.owner) : undefined,
    bridgeHelper,
  });
  if (words.length > 0) {
    const earlier = (await layout.readFile(name, START_ARGUMENTS)) ?? '';
    await layout.writeFile(name, START_ARGUMENTS, `${[earlier.trim(), ...words].join(' ')}\n`);
  }
  return uses.length + fallbacks.length === 0 ? undefined : { uses, fallbacks };
}

/**
 * Adds the I/O options to QEMU's arguments for this start, and records which features the guest gets. Rejects with a
 * `DriverFailure` or a system error.
 */
export async function prepareIo(host: Host, vm: DriverVm, runner: string): Promise<void> {
  await updateLive(host.layout, vm.name, { io: await addArguments(host, vm, runner) });
}
