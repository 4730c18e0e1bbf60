/**
 * Validates the settings of an inline source (a VM that is not a user's own flake): which settings an image-based VM
 * can have, and which settings need an image-based VM. Only an image-based VM has `boot`.
 */

import { chipsetOf } from '../host/qemu.ts';
import type { Boot } from './boot.ts';
import { EFI_VOLUME, isMachineVolume, MAX_DISKS_BY_BUS, machineVolumes, TPM_VOLUME } from './boot-limits.ts';
import { type InlineSource, VOLUMES_MAX, type Volume } from './vm-source.ts';
import { commandsText, kindChangeText } from './ways-around.ts';

/** Each macvtap needs a file descriptor, and a POSIX shell opens only the descriptors 3 to 9. */
const MACVTAPS_MAX = 7;
/** How the formats of user-data begin (cloud-init's "User-data formats"), and those of cloudbase-init and Talos. */
const USER_DATA_START =
  /^\s*(?:#cloud-config|#!|#include|#cloud-boothook|#part-handler|## template: jinja|content-type:|mime-version:|#ps1|rem cmd|version: v1alpha1)/i;

function* volumeProblems(volume: Volume, boot: Boot | undefined): Generator<string> {
  const { name, fsType, mountPoint, image, bus, sizeMib } = volume;
  if (fsType === 'none' && mountPoint !== undefined)
    yield `volume ${name} has no file system: leave its mount point out`;
  if (boot === undefined) {
    if (fsType === 'none' || image !== undefined || bus !== undefined)
      yield `volume ${name} has an image, a bus or no file system, which needs a VM with --image, --iso or --boot`;
    return;
  }
  if (mountPoint === '/') yield `the guest brings its own root file system: mount volume ${name} elsewhere`;
  if (mountPoint !== undefined && !boot.cloudInit)
    yield `n3x needs cloud-init to mount volume ${name}: leave the mount point out, and mount it in the guest`;
  // A machine volume holds the UEFI variables or the state of the TPM.
  const minSizeMib = (name === EFI_VOLUME.name ? EFI_VOLUME : TPM_VOLUME).sizeMib;
  if (isMachineVolume(volume) && (fsType !== 'none' || sizeMib < minSizeMib))
    yield `the volume ${name} belongs to the machine: it needs size=${minSizeMib}M and fs=none`;
}

function* deviceProblems({ volumes, interfaces }: InlineSource, boot: Boot): Generator<string> {
  const disks = volumes.filter((one) => !isMachineVolume(one));
  for (const [bus, maxDisks] of Object.entries(MAX_DISKS_BY_BUS)) {
    if (disks.filter((one) => (one.bus ?? boot.diskBus) === bus).length > maxDisks)
      yield `the bus ${bus} takes ${maxDisks} disks: put the others on virtio or scsi`;
  }
  for (const { name } of machineVolumes(boot)) {
    if (volumes.some((one) => one.name === name)) continue;
    yield volumes.length >= VOLUMES_MAX
      ? `a VM has at most ${VOLUMES_MAX} volumes, and its machine needs one more: leave one out`
      : `its machine needs the volume ${name}: first update the VM with ${name === EFI_VOLUME.name ? '--firmware bios' : '--no-tpm'}`;
  }
  if (interfaces.filter(({ type }) => type === 'macvtap').length > MACVTAPS_MAX)
    yield `it can have ${MACVTAPS_MAX} interfaces of type macvtap: use a bridge for the others`;
  if ((boot.netQueues ?? 1) > 1) {
    const singleQueueNic = interfaces.find(({ type }) => type !== 'tap');
    if (singleQueueNic !== undefined)
      yield `a NIC with --net ${singleQueueNic.type} has only one queue: leave out --net-queues, which is for taps and networks of n3x`;
    if (boot.nic !== 'virtio')
      yield `a NIC with --nic ${boot.nic} has only one queue: use --nic virtio, or leave out --net-queues`;
  }
  if (new Set(boot.order).size < boot.order.length) yield 'its boot order has a device twice: name each once';
  if (boot.order.includes('net') && interfaces.length === 0)
    yield 'it cannot boot from the network without an interface: add --net';
  if (boot.firmware === 'secure' && chipsetOf(boot.machine) !== 'q35') yield 'Secure Boot needs --machine q35';
}

function* sourceProblems(source: InlineSource): Generator<string> {
  const { boot, volumes, hypervisor, modules, nixpkgs, microvm, sshKeys } = source;
  for (const volume of volumes) yield* volumeProblems(volume, boot);
  const { hardware, diskCache, diskMibPerSecond, diskIops } = source;
  if (hypervisor !== 'qemu' && (hardware ?? diskCache ?? diskMibPerSecond ?? diskIops) !== undefined)
    yield `--hardware, --disk-cache, --disk-rate and --disk-iops need qemu: leave them out with ${hypervisor}`;
  if (boot === undefined) return;
  if (hypervisor !== 'qemu')
    yield `only qemu boots a system from an image, an ISO or the network: leave --hypervisor out`;
  if (modules.length > 0 || nixpkgs !== undefined || microvm !== undefined)
    yield 'Nix builds nothing for an image-based VM: leave out --module, --nixpkgs and --microvm';
  yield* deviceProblems(source, boot);
  if (!boot.cloudInit && (boot.userData !== undefined || sshKeys !== undefined))
    yield 'user-data and ssh keys reach the guest through cloud-init: use --cloud-init on, or remove them with --user-data none --no-ssh';
  if (!boot.cloudInit && boot.passwordHash !== undefined)
    yield 'a password reaches the guest through cloud-init: use --cloud-init on, or leave it out';
  if (boot.userData !== undefined && !USER_DATA_START.test(boot.userData))
    yield 'cloud-init would ignore this user-data: its first line must be #cloud-config, or #! for a script';
}

/** Returns the first rule that a source breaks, in one line, or undefined. */
export function bootProblem(source: InlineSource): string | undefined {
  const [first] = sourceProblems(source);
  return first;
}

/**
 * Returns why an existing VM cannot change from `before` to `after`: it would become or stop being image-based, or it
 * lacks a volume for its new firmware or TPM.
 */
export function bootChangeProblem(name: string, before: InlineSource, after: InlineSource): string | undefined {
  if ((before.boot === undefined) !== (after.boot === undefined))
    return kindChangeText(
      name,
      before.volumes.filter((one) => !isMachineVolume(one)),
    );
  for (const { name: own, sizeMib } of after.boot === undefined ? [] : machineVolumes(after.boot)) {
    if (before.volumes.some((one) => one.name === own)) continue;
    // Suggest the pool of the first disk. If that disk is mirrored, a volume in a different pool would keep the VM from
    // failing over.
    const { pool } = before.volumes[0] ?? {};
    const volume = `name=${own},size=${sizeMib}M,fs=none${pool === undefined ? '' : `,pool=${pool}`}`;
    const lines = commandsText(`vm stop ${name} --wait`, `volume create ${name} ${volume}`);
    return `that machine needs one more volume: run ${lines}, and repeat this`;
  }
  return undefined;
}
