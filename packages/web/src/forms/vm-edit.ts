/** The form that changes a VM. */
import { changedSpec, keptFailover } from '@n3x/cli/sdk/requests/vm-change';
import { checkedSpec } from '@n3x/cli/sdk/requests/vm-request';
import type { VmView } from '@n3x/core/api/schemas';
import { differences, shown } from '@n3x/core/machine/state/difference';
import { formatSizeMib } from '@n3x/core/model/quantity';
import { call, LOCAL } from '../api/client.ts';
import { checked, type Field, type Findings, type Form, lineOf, NO_FILES, type Option, step } from './form.ts';
import { imageOptions } from './images.ts';
import { networkOptions, vmFlags, withOtherFlags } from './vm-fields.ts';

function presentFields({ source, vcpu, memoryMib, labels }: VmView['spec'], isos: Option[]): (Field | false)[] {
  const boot = source.kind === 'inline' ? source.boot : undefined;
  const inserted = boot?.cdroms.filter(Boolean).join(', ') || 'empty';
  const pairs = Object.entries(labels).map((pair) => pair.join('='));
  return [
    source.kind === 'flake' && {
      name: 'flake',
      label: 'Flake reference',
      required: true,
      initial: `${source.ref}#${source.attribute}`,
    },
    source.kind === 'inline' && { name: 'vcpu', label: 'vCPUs', short: true, required: true, initial: String(vcpu) },
    source.kind === 'inline' && {
      name: 'memory',
      label: 'Memory',
      short: true,
      required: true,
      initial: formatSizeMib(memoryMib),
    },
    boot !== undefined && {
      name: 'iso',
      label: 'CD-ROM',
      options: [['', `As it is: ${inserted}`], ['none', 'Eject'], ...isos],
    },
    { name: 'label', label: 'Labels', type: 'lines', initial: pairs.join('\n'), hint: 'One KEY=VALUE per line.' },
    boot === undefined && { name: 'rebuild', label: 'Build it again from the newest sources', type: 'check' },
  ];
}

/** The network, devices and folders. Their lists begin with what the VM has, so that one more takes nothing away. */
async function attachmentFields({ spec: { source }, project }: VmView): Promise<(Field | false)[]> {
  if (source.kind === 'flake') return [];
  const [networks, { items }] = await Promise.all([networkOptions(), call('listDevices', { query: LOCAL })]);
  const granted = items.filter(({ projects }) => projects.includes(project));
  const names = (isFolder: boolean) =>
    granted.flatMap(({ name, type }) => ((type === 'folder') === isFolder ? name : [])).join(', ');
  return [
    networks.length > 0 &&
      source.interfaces.length < 2 && {
        name: 'net',
        label: 'Network',
        options: [['', 'As it is'], ['user', 'Private, through its host'], ...networks],
      },
    names(false) !== '' && {
      name: 'device',
      label: 'Devices',
      type: 'lines',
      initial: source.devices?.join('\n') ?? '',
      hint: `One per line, from: ${names(false)}.`,
    },
    names(true) !== '' && {
      name: 'share',
      label: 'Shared folders',
      type: 'lines',
      initial: source.shares?.map(({ name, mountPoint }) => `${name}:${mountPoint}`).join('\n') ?? '',
      hint: `One NAME:/PATH per line, with a name from: ${names(true)}.`,
    },
  ];
}

function findings(before: VmView, { spec }: VmView): Findings {
  return { effects: differences(before.spec, spec).map((one) => `${one.path}: ${shown(one.old)} → ${shown(one.new)}`) };
}

/** `vm update`. Only what the user changes becomes a flag, so the changes of others stay. */
export async function editVm(opened: VmView): Promise<Form> {
  const { name, project, spec } = opened;
  const [images, attachments] = await Promise.all([call('listImages', { query: LOCAL }), attachmentFields(opened)]);
  const present = [...presentFields(spec, imageOptions(images.items, project, 'iso')), ...attachments];
  const guest = spec.source.kind === 'flake' ? 'flake' : spec.source.boot ? 'own' : 'nixos';
  const initial = new Map(present.flatMap((field) => (field ? [[field.name, field.initial] as const] : [])));
  return {
    title: `Edit ${name}`,
    submit: 'Save',
    intro: 'A folded setting stays as it is while its field is empty. A list replaces the present one.',
    fields: () => withOtherFlags(present, guest, 'update'),
    steps: (values) => {
      const emptied = ['label', 'device', 'share']
        .filter((list) => initial.get(list))
        .map((list) => [list, 'none'] as const);
      const all = Object.entries({ ...Object.fromEntries(emptied), ...values });
      const flags = vmFlags(Object.fromEntries(all.filter(([key, text]) => text !== initial.get(key))));
      const rebuild = checked(values.rebuild);
      let before = opened;
      const input = async () => {
        before = await call('getVm', { params: { name } });
        const asked = await checkedSpec(changedSpec(before.spec, name, flags, NO_FILES));
        const kept = before.assignment && (await keptFailover(before.spec, asked));
        return { params: { name }, body: { spec: { ...asked, ...kept }, rebuild, ifGeneration: before.generation } };
      };
      return [
        step(lineOf('vm update', [name], { ...flags, rebuild }), 'updateVm', input, ({ vm }) => findings(before, vm)),
      ];
    },
  };
}
