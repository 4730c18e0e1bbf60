/** The forms that change settings of a VM. Each field shows the present value, and only a changed one becomes a flag. */
import type { VmFlag } from '@n3x/cli/sdk/requests/flag-kinds';
import { currentFlagTexts, driveTexts } from '@n3x/cli/sdk/requests/vm-flag-texts';
import { VM_FLAGS } from '@n3x/cli/sdk/requests/vm-flags';
import { type BOOT_NAMES, bootOrderText, FIRMWARE_NAMES } from '@n3x/cli/sdk/texts/machine-text';
import type { VmView } from '@n3x/core/api/schemas';
import { same } from '@n3x/core/machine/state/difference';
import { BOOT_DEVICES, CDROMS, FIRMWARES, machineVolumes } from '@n3x/core/model/vm/boot-limits';
import { bootOf, type VmSpec } from '@n3x/core/model/vm/vm';
import { call, LOCAL } from '../../api/client.ts';
import { optionsOf } from '../common-fields.ts';
import { checked, type Field, type Flags, type Form, type Option, type Step, type Values } from '../form.ts';
import { imageOptions } from '../images.ts';
import { valuesOf } from '../inputs.ts';
import { createDiskStep } from './disks.ts';
import { flagField, guestOf, otherFields, takes, vmFlags } from './fields.ts';
import { labelOf } from './labels.ts';
import { changedMeanwhile, flagsNamed, type Subject, subjectName, subjectOf, updateStep, whenField } from './update.ts';

/** The rows of the tab Hardware, with the flags of each. */
const HARDWARE_ROWS = {
  Processors: ['vcpu', 'cpu'],
  Memory: ['memory'],
  Firmware: ['firmware', 'tpm'],
  'Boot order': ['boot'],
  Machine: ['hypervisor', 'machine', 'os', 'hardware'],
  'Disk settings': ['diskBus', 'diskCache', 'diskRate', 'diskIops'],
  'Card model': ['nic', 'netQueues'],
} as const;
/** A row of the tab Hardware. */
export type Part = keyof typeof HARDWARE_ROWS;

/**
 * The flags that the Edit form omits: the lists of the Hardware tab, and the zone, which is one of the required labels.
 */
const EDITED_ELSEWHERE = ['volume', 'net', 'network', 'forward', 'device', 'share', 'zone'];
/** The fields of the Edit form that are not collapsed. */
const MAIN_FIELDS = ['label', 'after', 'afterTimeout', 'host'];

type Device = keyof typeof BOOT_NAMES;

/** Returns all boot orders that extend `first` by at least one device. */
function ordersAfter(first: readonly Device[]): Device[][] {
  return BOOT_DEVICES.filter((one) => !first.includes(one)).flatMap((one) => [
    [...first, one],
    ...ordersAfter([...first, one]),
  ]);
}

/** The field of a flag. The firmware and the boot order get choices with readable names. */
function fieldOf(flag: VmFlag, spec: VmSpec): Field {
  const { hint: _, ...plain } = flagField(flag, spec);
  if (flag.name === 'firmware') return { ...plain, options: FIRMWARES.map((one) => [one, FIRMWARE_NAMES[one]]) };
  if (flag.name !== 'boot') return flagField(flag, spec);
  // Offer `net` alone only if it is the current order, because n3xctl reads it as `disk,net`.
  const orders = ordersAfter([]).filter((order) => order.join() !== 'net' || plain.initial === 'net');
  return { ...plain, options: orders.map((order) => [order.join(), bootOrderText(order)]) };
}

/** Returns the flag that removes a setting. */
function removalFlag({ name, usage, long, removes }: VmFlag): Flags {
  if (name === 'sshKey') return { ssh: false };
  // A flag without an argument is removed by its `--no-` form.
  if (usage === long) return { [name]: false };
  return vmFlags({ [name]: removes[0] ?? 'none' });
}

/**
 * Returns the flags for the fields that the user has changed. `opened` is the spec when the form was opened, and
 * `present` is the spec now. Throws if somebody else has changed one of those settings in between.
 */
function changedFlags(fields: readonly Field[], values: Values, opened: VmSpec, present: VmSpec): Flags {
  const initialValues = valuesOf(fields, {});
  let flags: Flags = {};
  for (const flag of VM_FLAGS.filter(({ name }) => values[name] !== initialValues[name])) {
    if (!same(currentFlagTexts(opened, flag), currentFlagTexts(present, flag)))
      throw changedMeanwhile(`"${labelOf(flag)}"`);
    const text = values[flag.name];
    flags = { ...flags, ...(text === undefined ? removalFlag(flag) : vmFlags({ [flag.name]: text })) };
  }
  return flags;
}

/**
 * Returns the update, preceded by steps that create any missing volumes for the state of UEFI and the TPM. It adds
 * those only for a stopped VM.
 */
function withMachineVolumes({ vm, spec }: Subject, { firmware, tpm }: Values, update: Step): Step[] {
  if (vm?.power !== 'stopped' || firmware === undefined || bootOf(spec.source) === undefined) return [update];
  const missing = machineVolumes({ firmware, tpm: tpm !== undefined }).filter(
    ({ name }) => !vm.volumes?.some((one) => one.name === name),
  );
  if (missing.length === 0) return [update];
  const flags = { firmware, tpm: tpm !== undefined };
  // Creating the volumes changes the VM, so this step reads it again when it runs.
  const deferredUpdate: Step = {
    line: updateStep({ name: vm.name, generation: vm.generation, spec, vm }, flags).line,
    dryRun: async () => ({ effects: ['The firmware changes once the VM has those volumes for its state.'] }),
    run: async (running) => updateStep(await subjectOf(vm), flags).run(running),
  };
  return [
    ...missing.map(({ name, sizeMib }) => createDiskStep(vm.name, `name=${name},size=${sizeMib}M,fs=none`)),
    deferredUpdate,
  ];
}

/** `vm update` for one row of the tab Hardware. */
export async function editPart(vm: VmView, part: Part): Promise<Form> {
  const opened = await subjectOf(vm);
  const fields = flagsNamed(...HARDWARE_ROWS[part])
    .filter((flag) => takes(guestOf(opened.spec), flag))
    .map((flag) => fieldOf(flag, opened.spec));
  return {
    title: `${part} of ${subjectName(opened)}`,
    submit: 'Save',
    disrupts: true,
    fields: () => [...fields, whenField(vm)],
    steps: async (values) => {
      const present = await subjectOf(vm, values.when);
      const update = updateStep(present, changedFlags(fields, values, opened.spec, present.spec));
      return withMachineVolumes(present, values, update);
    },
  };
}

/** `vm update --iso`. */
export async function changeCdroms(vm: VmView): Promise<Form> {
  const [opened, { items }] = await Promise.all([subjectOf(vm), call('listImages', { query: LOCAL })]);
  const drivesOf = ({ spec }: Subject) => bootOf(spec.source)?.cdroms ?? [];
  const known = imageOptions(items, vm.project, 'iso').map(([name]) => name);
  const options: Option[] = [
    ['', 'Empty'],
    ...optionsOf([...new Set([...known, ...drivesOf(opened)])].flatMap((one) => one ?? [])),
  ];
  const fields = Array.from({ length: CDROMS }, (_, at) => ({
    name: `drive${at}`,
    label: `Drive ${at + 1}`,
    options,
    initial: drivesOf(opened)[at] ?? '',
  }));
  return {
    title: `CD-ROM of ${subjectName(opened)}`,
    submit: 'Save',
    intro: 'The page Images adds further ISOs.',
    disrupts: true,
    fields: () => fields,
    steps: async (values) => {
      const present = await subjectOf(vm);
      if (!same(drivesOf(opened), drivesOf(present))) throw changedMeanwhile('the CD-ROMs');
      const images = driveTexts(fields.map(({ name }) => values[name] || null));
      const isChanged = !same(values, valuesOf(fields, {}));
      return [updateStep(present, isChanged ? { iso: images.length > 0 ? images : ['none'] } : {})];
    },
  };
}

/** `vm update` for all settings that are not hardware. */
export async function editVm(vm: VmView): Promise<Form> {
  const opened = await subjectOf(vm);
  const { spec } = opened;
  const { source } = spec;
  const guest = guestOf(spec);
  // The page cannot send a file again, so a new list of modules would lose it.
  const hasFiles = source.kind === 'inline' && source.modules.some(({ kind }) => kind === 'text');
  const hardware = guest === 'flake' ? [] : Object.values(HARDWARE_ROWS).flat();
  const fields: Field[] = [
    ...flagsNamed(...(guest === 'flake' ? ['flake'] : []), ...MAIN_FIELDS).map((flag) => flagField(flag, spec)),
    // An image-based VM (`own`) has nothing to rebuild.
    ...(guest === 'own'
      ? []
      : [{ name: 'rebuild', label: 'Build it again from the newest sources', type: 'check' } as const]),
    ...(whenField(vm)
      ? [
          {
            name: 'waits',
            label: 'Do not restart it: changes that need a restart wait for the next start',
            type: 'check',
          } as const,
        ]
      : []),
    ...otherFields([...MAIN_FIELDS, ...EDITED_ELSEWHERE, ...hardware, ...(hasFiles ? ['module'] : [])], guest, spec),
  ];
  return {
    title: `Edit ${subjectName(opened)}`,
    submit: 'Save',
    intro: 'Processors, memory, disks, networks, ports and devices are in the tab Hardware.',
    disrupts: true,
    fields: () => fields,
    steps: async (values) => {
      const present = await subjectOf(vm, values.waits && 'nextStart');
      return [updateStep(present, changedFlags(fields, values, spec, present.spec), checked(values.rebuild))];
    },
  };
}
