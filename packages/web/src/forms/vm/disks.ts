/** The forms for the disks of a VM. */

import { UsageError } from '@n3x/cli/sdk/errors/usage-error';
import { FILE_SYSTEMS } from '@n3x/cli/sdk/requests/choices';
import { volumeText } from '@n3x/cli/sdk/requests/vm-flag-texts';
import { parseDiskSize, parseMountPoint, parseVolume } from '@n3x/cli/sdk/requests/volume';
import type { VmView } from '@n3x/core/api/schemas';
import type { VolumeView } from '@n3x/core/api/volume-routes';
import { formatSizeMib } from '@n3x/core/model/quantity';
import { DISK_BUSES, ROOT_VOLUME } from '@n3x/core/model/vm/boot-limits';
import { bootOf } from '@n3x/core/model/vm/vm';
import { projectOf } from '@n3x/core/model/vm/vm-name';
import { isExcludedFromBackups } from '@n3x/core/model/volume/protection';
import { smallDiskNotes } from '@n3x/core/model/volume/root-disk';
import { DEFAULT_POOL, type VmVolume } from '@n3x/core/model/volume/volume';
import { call, LOCAL } from '../../api/client.ts';
import { hostField, NAME, optionsOf } from '../common-fields.ts';
import { commandLine, type Field, type Form, type Step, step } from '../form.ts';
import { itemStep } from './lists.ts';
import { whenField } from './update.ts';

/** The choice of a bus, for an image-based VM. */
function busField({ spec }: VmView, initial?: string): Field | false {
  const boot = bootOf(spec.source);
  const options = boot && [['', `As its other disks: ${boot.diskBus}`] as const, ...optionsOf(DISK_BUSES)];
  return options !== undefined && { name: 'bus', label: 'Bus', options, initial };
}

/**
 * The field for the mount point. An image-based guest needs cloud-init to mount a disk, so without that there is no
 * field.
 */
function mountField({ spec }: VmView, initial?: string): Field | false {
  const boot = bootOf(spec.source);
  const hint = boot
    ? 'Optional: n3x makes a file system, and cloud-init mounts it. Without it, the guest gets a blank disk.'
    : 'Where the guest mounts it, like /data. With /, the guest keeps all its files there.';
  return boot?.cloudInit !== false && { name: 'mount', label: 'Mount point', initial, hint };
}

/** `volume create`. */
export function createDiskStep(vm: string, text: string): Step {
  const bodyOf = () => {
    const { from, sizeMib, ...asked } = parseVolume(text, '--volume');
    if (from !== undefined || sizeMib === undefined) throw new UsageError('a new disk needs a name and a size');
    return { ...asked, sizeMib };
  };
  return step(
    commandLine('volume create', [vm, text]),
    'createVolume',
    () => ({ params: { name: vm }, body: bodyOf() }),
    ({ volume, ended }) => {
      const { name, sizeMib } = bodyOf();
      return {
        effects: [
          `${vm} gets the empty disk ${name} of ${formatSizeMib(sizeMib)}${volume?.host ? `, on ${volume.host}` : ''}.`,
        ],
        warnings: [...smallDiskNotes(bodyOf()).map(({ message }) => message), ...(ended?.notes ?? [])],
      };
    },
  );
}

/** Adds an empty disk. */
export async function addDisk(vm: VmView): Promise<Form> {
  const { items } = await call('listPools', { query: LOCAL });
  // Offer the pools of the VM's host, or those of all hosts if it has none.
  const pools = new Set(items.filter(({ host }) => host === (vm.hostName ?? host)).map(({ name }) => name));
  const isImageBased = bootOf(vm.spec.source) !== undefined;
  const takenNames = (vm.volumes ?? []).map(({ name }) => name);
  const suggestedName = ['data', ...takenNames.map((_, at) => `data${at + 2}`)].find(
    (name) => !takenNames.includes(name),
  );
  return {
    title: `Add a disk to ${vm.name}`,
    submit: 'Add',
    fields: ({ mount }) => [
      { ...NAME, initial: suggestedName },
      { name: 'size', label: 'Size', required: true, short: true, placeholder: '20G' },
      pools.size > 1 && {
        name: 'pool',
        label: 'Pool',
        short: true,
        options: optionsOf([...pools]),
        initial: DEFAULT_POOL,
      },
      mountField(vm),
      (!isImageBased || Boolean(mount?.trim())) && {
        name: 'fs',
        label: 'File system',
        options: optionsOf(FILE_SYSTEMS.filter((one) => one !== 'none')),
      },
      busField(vm),
      { name: 'keep', label: 'Keep it when the VM is deleted', type: 'check' },
    ],
    steps: ({ name = 'NAME', size = 'SIZE', pool, mount, fs = 'none', bus, keep }) => {
      // Leave out the file system and the pool if they are the defaults.
      const settings = { name, size, mount, fs: fs !== 'ext4' && fs, pool: pool !== DEFAULT_POOL && pool, bus };
      const parts = Object.entries(settings).flatMap(([key, value]) => (value ? `${key}=${value}` : []));
      return [createDiskStep(vm.name, [...parts, ...(keep ? ['keep'] : [])].join())];
    },
  };
}

/** Changes the bus of a disk in an image-based VM, or its mount point in a generated one. */
export function editDisk(vm: VmView, name: string): Form {
  const { source } = vm.spec;
  const disks = source.kind === 'inline' ? source.volumes : [];
  const position = disks.findIndex((one) => one.name === name);
  const disk = disks[position];
  if (disk === undefined) throw new UsageError(`${vm.name} has no disk ${name}`);
  const boot = bootOf(source);
  const buses: Field = {
    name: 'bus',
    label: 'Bus',
    options: optionsOf(DISK_BUSES),
    initial: disk.bus ?? boot?.diskBus,
  };
  return {
    title: `Change the disk ${name} of ${vm.memberOf ? `the set ${vm.memberOf.set}` : vm.name}`,
    submit: 'Save',
    intro: 'Its data stays.',
    disrupts: true,
    fields: () => [boot ? buses : mountField(vm, disk.mountPoint), whenField(vm)],
    steps: async ({ bus, mount, when }) => {
      // If the user has not changed the bus, keep the disk's own setting, which may be absent.
      const chosen = DISK_BUSES.find((one) => one === bus && one !== buses.initial) ?? disk.bus;
      const text = volumeText(boot ? { ...disk, bus: chosen } : { ...disk, mountPoint: mount });
      return [await itemStep(vm, 'volume', position, text, when)];
    },
  };
}

/** `volume detach`. */
export const detachDisk = (vm: VmView, { uid, name }: { uid: string; name: string }): Form => ({
  title: `Detach the disk ${name} from ${vm.name}`,
  submit: 'Detach',
  intro:
    'The guest loses the disk, but no data is deleted. The disk stays on its host, under "Detached disks". There you can attach it again, or delete it for good. The VM must be stopped.',
  disrupts: true,
  fields: () => [],
  steps: () => [
    step(
      commandLine('volume detach', [uid]),
      'detachVolume',
      () => ({ params: { ref: uid } }),
      ({ volume }) => ({
        effects: [
          volume?.state === 'kept' ? `Its data stays on ${volume.host}.` : 'It has no data yet, so nothing is kept.',
        ],
        warnings:
          name === ROOT_VOLUME ? [`This is the system disk of ${vm.name}, which then starts without its files.`] : [],
      }),
    ),
  ],
});

/** `volume attach`. Without `vm`, the user chooses among the VMs of the disk's project. */
export async function attachDisk({ uid, name: old, fsType, formerVm }: VolumeView, vm?: VmView): Promise<Form> {
  const project = projectOf(formerVm ?? '');
  const choices = vm
    ? [vm]
    : (await call('listVms', { query: { ...LOCAL, project } })).items.filter((one) => !one.deleting);
  // The disk goes to no VM that the user has not chosen.
  const options = [['', 'Choose…'] as const, ...optionsOf(choices.map(({ name }) => name))];
  if (choices.length === 0) throw new UsageError(`the project ${project} has no VM: create one that stays stopped`);
  return {
    title: `Attach the disk ${old}${vm ? ` to ${vm.name}` : ''}`,
    submit: 'Attach',
    intro: 'The disk keeps its data. The VM must be stopped.',
    fields: (entered) => {
      const chosen = vm ?? choices.find(({ name }) => name === entered['vm']);
      return [
        !vm && { name: 'vm', label: 'VM', options, required: true },
        { ...NAME, initial: old },
        fsType !== 'none' && chosen !== undefined && mountField(chosen),
      ];
    },
    steps: ({ vm: to = vm?.name ?? 'VM', name: given, mount }) => {
      const name = given === old ? undefined : given;
      return [
        step(
          commandLine('volume attach', [uid, to], { name, mount }),
          'attachVolume',
          () => ({
            params: { ref: uid },
            body: { vm: to, name, mountPoint: mount && parseMountPoint('--mount', mount) },
          }),
          ({ mountPoint }) => ({
            effects: [`${to} gets the disk ${given}, ${mountPoint ? `at ${mountPoint}` : 'which n3x does not mount'}.`],
          }),
        ),
      ];
    },
  };
}

/** `volume grow`. */
export const growVolume = ({ uid, name, sizeMib }: { uid: string; name: string; sizeMib: number }): Form => ({
  title: `Grow the disk ${name}`,
  submit: 'Grow',
  fields: () => [
    {
      name: 'size',
      label: 'New size',
      required: true,
      hint: `It has ${formatSizeMib(sizeMib)}, and cannot shrink again. +10G adds that much.`,
    },
  ],
  steps: ({ size = 'SIZE' }) => [
    step(commandLine('volume grow', [uid, size]), 'growVolume', () => ({
      params: { ref: uid },
      body: { sizeMib: parseDiskSize('--size', size.replace(/^\+/, '')) + (size.startsWith('+') ? sizeMib : 0) },
    })),
  ],
});

/** `volume move --pool`. */
export async function moveDisk({ uid, name, pool: own, place }: VmVolume): Promise<Form> {
  const { items } = await call('listPools', { query: LOCAL });
  const pools = items.filter((one) => one.host === place?.host && one.name !== own).map((one) => one.name);
  if (pools.length === 0) throw new UsageError(`the host of ${name} has no other pool: add one to its configuration`);
  return {
    title: `Move the disk ${name} out of the pool ${own}`,
    submit: 'Move',
    fields: () => [{ name: 'pool', label: 'New pool', options: optionsOf(pools), initial: pools[0] }],
    steps: ({ pool = 'POOL' }) => [
      step(commandLine('volume move', [uid], { pool }), 'moveVolume', () => ({ params: { ref: uid }, body: { pool } })),
    ],
  };
}

/** `volume set`, with `--backup` or `--no-backup`. */
export const diskBackups = (disk: VmVolume): Form => ({
  title: `Backups of the disk ${disk.name}`,
  submit: 'Save',
  fields: () => [
    {
      name: 'backup',
      label: 'In the backups of its VM',
      options: [
        ['on', 'Included'],
        ['off', 'Excluded'],
      ],
      initial: isExcludedFromBackups(disk) ? 'off' : 'on',
      hint: 'A restore in place leaves an excluded disk alone. A new VM gets an empty one.',
    },
  ],
  steps: ({ backup }) => [
    step(
      commandLine('volume set', [disk.uid], { backup: backup !== 'off' }),
      'setVolume',
      () => ({
        params: { ref: disk.uid },
        body: { backup: backup === 'off' ? false : null },
      }),
      () => ({ effects: [`New backups ${backup === 'off' ? 'exclude' : 'include'} ${disk.name}.`] }),
    ),
  ],
});

export const replacePeer = ({ uid, name, host }: VolumeView): Form => ({
  title: `Mirror the disk ${name} to another host`,
  submit: 'Replace peer',
  intro:
    'All DRBD disks of its VM get the new peer. The VM keeps running, but cannot fail over until the copy is complete. The former peer then deletes its images.',
  fields: () => [hostField('to', host)],
  steps: ({ to }) => [
    step(
      commandLine('volume replace-peer', [uid], { to }),
      'replaceVolumePeer',
      () => ({ params: { ref: uid }, body: { host: to } }),
      ({ volume }) => ({
        effects: [`Its peer is ${volume?.mirror?.nextPeer ?? volume?.mirror?.peer?.host} from now on.`],
      }),
    ),
  ],
});
