/** The forms that clone a VM, make a template of it, and rename it. */
import { parseInterfaces } from '@n3x/cli/sdk/requests/network';
import { vmNameIn } from '@n3x/cli/sdk/requests/project-name';
import type { VmView } from '@n3x/core/api/schemas';
import { isMachineVolume } from '@n3x/core/model/vm/boot-limits';
import { call, LOCAL } from '../../api/client.ts';
import { hostField, NAME, optionsOf, QUIESCE, quiesceFlag } from '../common-fields.ts';
import { checked, commandLine, type Field, type Form, type Option, step } from '../form.ts';
import { networkOptions } from './fields.ts';
import { cardOption } from './lists.ts';
import { rereadVm } from './update.ts';

/** Returns one network choice for each NIC of the source VM, and one for an additional NIC. */
async function nicFields({ source }: VmView['spec']): Promise<Field[]> {
  if (source.kind === 'flake') return [];
  const currentNics = source.interfaces.map(cardOption);
  const options: Option[] = [...new Map([...(await networkOptions()), ...currentNics]), ['', 'None']];
  return [...currentNics, undefined].map((card, at) => ({
    name: `card${at}`,
    label: `Network ${at + 1}`,
    options,
    initial: card?.[0] ?? '',
  }));
}

/** A choice between the present data of a VM and its snapshots, if it has any. */
async function snapshotField(vm: string): Promise<Field | false> {
  const { items } = await call('listSnapshots', { query: { ...LOCAL, vm } });
  const snapshots = items
    .filter((one) => one.purpose === 'user' && one.state === 'ready')
    .map((one): Option => [one.id, `Snapshot ${one.name}`]);
  return snapshots.length > 0 && { name: 'snapshot', label: 'Data', options: [['', 'As it is now'], ...snapshots] };
}

/** `vm clone`. */
export async function cloneVm(shown: VmView): Promise<Form> {
  const { name, project, spec } = await rereadVm(shown);
  const [cards, snapshotChoice] = await Promise.all([nicFields(spec), snapshotField(name)]);
  return {
    title: `Clone ${name}`,
    submit: 'Clone',
    intro: 'The clone gets its own MACs, addresses and host ports.',
    fields: ({ snapshot }) => [
      { ...NAME, flag: 'to' },
      snapshotChoice,
      hostField('host'),
      ...cards,
      !snapshot && QUIESCE,
      { name: 'start', label: 'Start it afterwards', type: 'check', initial: 'true' },
    ],
    steps: ({ name: to = 'NAME', snapshot, host, quiesce, start, ...values }) => {
      const chosen = cards.flatMap((card) => values[card.name] ?? []);
      const isChanged = cards.some((card) => (values[card.name] ?? '') !== card.initial);
      // Pass `--net` only if the user has changed a NIC.
      const net = isChanged ? (chosen.length > 0 ? chosen : ['none']) : undefined;
      const flags = {
        snapshot,
        host,
        quiesce: snapshot ? undefined : quiesceFlag(quiesce),
        start: start ? undefined : false,
      };
      return [
        step(
          commandLine('vm clone', [name, to], { ...flags, net }),
          'cloneVm',
          () => ({
            params: { name },
            body: { to: vmNameIn(project, to), ...flags, interfaces: net && parseInterfaces('--net', net) },
          }),
          ({ vm }) => ({ effects: [`${vm.name} is created${vm.hostName ? ` on ${vm.hostName}` : ''}.`] }),
        ),
      ];
    },
    next: ({ name: to = '' }) => `/vms/${vmNameIn(project, to)}`,
  };
}

/** `image create --from-vm`. */
export async function makeTemplate(shown: VmView): Promise<Form> {
  const { name: vm, project, power, volumes = [] } = await rereadVm(shown);
  const snapshotChoice = await snapshotField(vm);
  const disks = volumes.filter((one) => !isMachineVolume(one)).map((one) => one.name);
  return {
    title: `Make a template of ${vm}`,
    submit: 'Make template',
    intro: `A template is an image with a copy of one disk. Create VM then offers it, and ${vm} stays as it is.`,
    fields: ({ snapshot }) => [
      { ...NAME, label: 'Name of the image' },
      disks.length > 1 && { name: 'disk', label: 'Disk', options: optionsOf(disks), short: true },
      snapshotChoice,
      !snapshot && power === 'running' && QUIESCE,
    ],
    steps: ({ name: given = 'NAME', disk, snapshot, quiesce }) => {
      const name = vmNameIn(project, given);
      const flags = {
        volume: disk === disks[0] ? undefined : disk,
        snapshot,
        quiesce: snapshot || power !== 'running' ? undefined : quiesceFlag(quiesce),
      };
      return [
        step(
          commandLine('image create', [name], { fromVm: vm, ...flags }),
          'createImage',
          () => ({ params: { name }, body: { source: { type: 'vm', vm, ...flags } } }) as const,
          () => ({ effects: [`The image ${name} gets a copy of the disk ${disk ?? disks[0]}.`] }),
        ),
      ];
    },
    next: () => '/images',
  };
}

/** `vm rename`. */
export const renameVm = ({ name, project }: VmView): Form => ({
  title: `Rename ${name}`,
  submit: 'Rename',
  intro: 'A running guest restarts.',
  fields: () => [
    { ...NAME, label: 'New name', flag: 'to' },
    { name: 'force', label: 'Even if a collection or a policy refers to its name', type: 'check' },
  ],
  steps: ({ name: to = 'NAME', ...values }) => {
    const force = checked(values.force);
    return [
      step(
        commandLine('vm rename', [name, to], { force }),
        'renameVm',
        () => ({ params: { name }, body: { to: vmNameIn(project, to), force } }),
        ({ vm }) => ({ effects: [`${name} becomes ${vm.name}.`] }),
      ),
    ];
  },
  next: ({ name: to = '' }) => `/vms/${vmNameIn(project, to)}`,
});
