/** The form that creates a VM. */

import { UsageError } from '@n3x/cli/sdk/errors/usage-error';
import { enlargeDisk, withMachine } from '@n3x/cli/sdk/requests/boot';
import { nameInProject } from '@n3x/cli/sdk/requests/project-name';
import { sendWithFlagErrors, vmRequest } from '@n3x/cli/sdk/requests/vm-request';
import { filesText } from '@n3x/cli/sdk/texts/guest-text';
import { localImageName } from '@n3x/core/model/image/image-names';
import { call, LOCAL } from '../../api/client.ts';
import { seesCluster } from '../../live/caller.ts';
import { checkPassword, NAME, passwordFields, projectChoice } from '../common-fields.ts';
import {
  commandLine,
  type Field,
  type Flags,
  type Form,
  NO_FILES,
  type Option,
  type Step,
  type Values,
} from '../form.ts';
import { CATALOGUE, imageOptions, uploadFields, uploadStep } from '../images.ts';
import { hashPassword, newSalt } from '../password-hash.ts';
import { networkOptions, otherFields, vmFlags } from './fields.ts';

/** The value of an option like "Other…", which reveals a further field. No real name can be `+`. */
const OTHER = '+';
const SOURCES: readonly Option[] = [
  ['image', 'Image'],
  ['iso', 'ISO'],
  ['flake', 'Flake'],
  ['nixos', 'NixOS'],
];
const HINTS: Values = {
  image: 'A disk with a ready system, such as a cloud image.',
  iso: 'An installer, which you operate on the VNC console of the VM.',
  flake: 'Your own NixOS configuration with microvm.nix.',
  nixos: 'A small NixOS that n3x builds.',
};
/** The passwords that can be typed at a guest's login with a US keyboard layout. */
const TYPABLE = /^[ -~]{1,128}$/;

/** The fields that choose what the VM is made from. `from` is one of `SOURCES`, and `taken` has the names of all images. */
function sourceFields(
  { from = 'image', ...entered }: Values,
  disks: Option[],
  isos: Option[],
  taken: string[],
): (Field | false)[] {
  const pick = (label: string, known: Option[]): Field => ({
    name: from,
    label,
    required: true,
    options: [['', 'Choose…'], [OTHER, 'Upload a file…'], ...known],
  });
  return [
    { name: 'from', label: 'Made from', type: 'radio', options: SOURCES, hint: HINTS[from] ?? '' },
    from === 'image' &&
      pick('Disk image', [...disks, ...CATALOGUE.map(([name]): Option => [name, `${name} (download)`])]),
    from === 'iso' && pick('Installer', isos),
    ...(from !== 'flake' && entered[from] === OTHER ? uploadFields(entered, taken, from === 'iso' ? isos : disks) : []),
    from === 'iso' && {
      name: 'os',
      label: 'System',
      options: [
        ['', 'Linux or other'],
        ['windows', 'Windows'],
      ],
    },
    from === 'flake' && { name: 'flake', label: 'Flake reference', required: true, placeholder: 'github:me/vms#web' },
  ];
}

/**
 * Returns the option for the home network, if there is one: a network on a host bridge without VLANs. Guests there are
 * reached like any other machine.
 */
async function homeNetwork(): Promise<string | undefined> {
  const all = seesCluster() ? (await call('listNetworks', { query: LOCAL })).items : [];
  const home = all.find(({ spec: { link } }) => link?.bridge !== undefined && (link.vlan ?? link.trunk) === undefined);
  return home && `network=${home.name}`;
}

/**
 * The fields for the guest's size, network and login. `link` is the chosen network. A flake defines all of these
 * itself.
 */
function guestFields(
  { from = 'image', os, link, password }: Values,
  networks: Option[],
  home?: string,
): (Field | false)[] {
  if (from === 'flake') return [];
  const isWindows = from === 'iso' && os === 'windows';
  const disk = from === 'image' ? { placeholder: '10G' } : { initial: isWindows ? '80G' : '20G', placeholder: 'none' };
  return [
    { name: 'vcpu', label: 'vCPUs', short: true, placeholder: isWindows ? '2' : '1' },
    { name: 'memory', label: 'Memory', short: true, placeholder: isWindows ? '4G' : '1G' },
    { name: 'disk', label: 'Disk', short: true, ...disk },
    {
      name: 'link',
      label: 'Network',
      ...(link !== OTHER && { flag: 'net' }),
      options: [...networks, ['none', 'None'], [OTHER, 'Other…']],
      initial: home,
      hint: 'The tab Hardware changes it later, and adds further networks.',
    },
    link === OTHER && {
      name: 'net',
      label: 'Interfaces',
      type: 'lines',
      required: true,
      hint: 'One per line, like network=home or bridge:br0.',
    },
    ...(from === 'image'
      ? passwordFields('Root password', 'For its VNC console, through cloud-init.', Boolean(password))
      : []),
    from !== 'iso' && { name: 'sshKey', label: 'Public ssh keys', type: 'lines', placeholder: 'ssh-ed25519 AAAA…' },
  ];
}

/** The step that creates the VM. Its last parameter returns the full name of an image in the VM's project. */
function createStep(name: string, flags: Flags, values: Values, inProject: (image: string) => string): Step {
  const requestOf = async (requestFlags: Flags) => {
    checkPassword(values);
    if (values.password && !TYPABLE.test(values.password))
      throw new UsageError('the password may have up to 128 characters of a US keyboard, which the guest expects');
    const imageName = requestFlags.image && inProject(localImageName(String(requestFlags.image)));
    const image = imageName ? (await call('listImages', {})).items.find((one) => one.name === imageName) : undefined;
    const completedFlags = withMachine({ ...requestFlags, start: requestFlags.start !== false }, image);
    const request = await vmRequest(name, completedFlags, NO_FILES, (ref) => call('getVolume', { params: { ref } }));
    const disk = request.spec.source.kind === 'inline' ? request.spec.source.volumes?.[0] : undefined;
    if (disk?.image) enlargeDisk(disk, values, image?.content?.bytes);
    return request;
  };
  return {
    line: commandLine('vm create', [name], flags),
    dryRun: async (signal) => {
      const { items } = await call('listVms', { query: LOCAL }, signal);
      if (items.some((one) => one.name === name)) throw new UsageError(`there is a VM ${name}: choose another name`);
      // A file to upload is not an image yet, so the dry run uses the same VM with an empty disk.
      const emptyDiskFlags = {
        image: undefined,
        iso: undefined,
        boot: 'disk',
        ...(flags.image && { disk: flags.disk ?? '10G', cloudInit: flags.cloudInit ?? 'on' }),
      };
      const body = await requestOf(values.imageName ? { ...flags, ...emptyDiskFlags } : flags);
      const {
        vm,
        notes = [],
        noteCodes,
      } = await sendWithFlagErrors(body, () => call('createVm', { body, dryRun: true }, signal));
      const { choice, summary } = await call('planVm', { body }, signal);
      const { source } = vm.spec;
      const placementText = `Placement: ${summary}`;
      return {
        effects: [
          ...(choice ? [placementText] : []),
          ...(source.kind === 'inline' ? [`The guest ${filesText(source, noteCodes, 'a disk')}.`] : []),
        ],
        warnings: [...(choice ? [] : [placementText]), ...notes],
      };
    },
    run: async ({ signal }) => {
      const body = await requestOf(flags);
      // Without their codes, all notes are shown.
      return { notes: (await sendWithFlagErrors(body, () => call('createVm', { body }, signal))).notes };
    },
  };
}

/** `vm create`, after `image create` for a file. */
export async function createVm(): Promise<Form> {
  const [project, images, networks, home] = await Promise.all([
    projectChoice('vm.create'),
    call('listImages', { query: LOCAL }),
    networkOptions(),
    homeNetwork(),
  ]);
  let cachedHash: { password: string; hash: Promise<string> } | undefined;
  // Hashes the password, once for each value. While the password is not valid yet, it returns a placeholder for the
  // displayed command.
  const hashOf = ({ password, again }: Values) => {
    if (password === undefined || password !== again || !TYPABLE.test(password)) return password && 'HASH';
    if (cachedHash?.password !== password) cachedHash = { password, hash: hashPassword(password, newSalt()) };
    return cachedHash.hash;
  };
  return {
    title: 'Create a VM',
    submit: 'Create',
    fields: (entered) => {
      const { from } = entered;
      const known = (type: 'disk' | 'iso') => imageOptions(images.items, project.of(entered), type);
      const imageNames = images.items
        .filter((one) => one.project === project.of(entered))
        .map(({ name }) => nameInProject(name));
      const start: Field = { name: 'start', label: 'Start it now', type: 'check', initial: 'true' };
      const mainFields = [
        NAME,
        project.field,
        ...sourceFields(entered, known('disk'), known('iso'), imageNames),
        ...guestFields(entered, networks, home),
        start,
      ];
      // The network choice replaces the field for `--net`.
      const taken = ['net', ...mainFields.flatMap((field) => (field ? field.name : []))];
      // For `otherFields`, `own` means an image-based VM.
      return [...mainFields, ...otherFields(taken, from === 'flake' || from === 'nixos' ? from : 'own')];
    },
    steps: async (values, file) => {
      const { from = 'image', link = OTHER, sshKey, start } = values;
      const inProject = (image: string) => project.named(values, image);
      const uploaded = values.imageName;
      // The name of the image or flake: that of the uploaded file, or the chosen one, or a placeholder while there is
      // none.
      const source = uploaded ?? (values[from] === OTHER ? values.reuse : values[from]) ?? from.toUpperCase();
      const flags = {
        ...vmFlags({ ...values, [from]: source, ...(link !== OTHER && link !== 'user' && { net: link }) }),
        // Without `--no-ssh`, the displayed n3xctl command would add the keys of its caller.
        ...(from !== 'flake' && sshKey === undefined && { ssh: false }),
        ...(start === undefined && { start: false }),
        passwordHash: await hashOf(values),
      };
      return [
        ...(uploaded ? [uploadStep(inProject(uploaded), file)] : []),
        createStep(project.named(values), flags, values, inProject),
      ];
    },
    next: (values) => `/vms/${project.named(values)}`,
  };
}
