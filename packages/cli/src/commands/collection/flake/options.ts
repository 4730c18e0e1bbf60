/**
 * Defines the flake options of a collection. They are derived from the flags of the verbs that create each kind, so a
 * new flag automatically becomes a new option. The Nix module, its reference documentation and the validation of a
 * flake's output are all derived from this table.
 */

import { DECLARED_KINDS, type DeclaredKind } from '@n3x/core/model/collection/collection';
import { REPLICAS_MAX } from '@n3x/core/model/volume/protection';
import { Command, type Option } from 'commander';
import { STRATEGIES } from '../../../sdk/requests/choices.ts';
import { RESOURCES } from '../../../sdk/requests/project-settings.ts';
import { VM_FLAGS } from '../../../sdk/requests/vm-flags.ts';
import type { Terminal } from '../../../terminal/terminal.ts';
import { declareDeferred } from '../../../verbs/deferred.ts';
import { addBackups } from '../../backup/tree.ts';
import { addDevice } from '../../device/tree.ts';
import { addImages } from '../../image/tree.ts';
import { addNetworks } from '../../network/tree.ts';
import { addProjects } from '../../project/tree.ts';
import { addVms } from '../../vm/tree.ts';
import { ENTRY_KINDS } from './entry-kinds.ts';
import type { FlakeOption, OptionType, PlainType } from './option-types.ts';

/** One kind of object in a collection, with its attribute name and its options. */
export interface Group {
  readonly kind: DeclaredKind;
  /** For example `backupTargets`. */
  readonly name: string;
  readonly options: readonly FlakeOption[];
}

/** Differences between an option and its flag. Null: the flag has no option. */
type OptionOverrides = Readonly<Record<string, Partial<FlakeOption> | null>>;

/** Option types by the placeholder in a flag's usage, such as `<size>`. */
const TYPE_BY_PLACEHOLDER: Readonly<Record<string, PlainType>> = {
  size: 'size',
  duration: 'duration',
  n: 'int',
  number: 'int',
  bytes: 'int',
  path: 'hostFile',
};

/** Derives the type of an option from the definition of its flag. */
function typeOf({ flags, long, argChoices, parseArg }: Option): OptionType {
  const [, placeholder] = /<(.*)>/.exec(flags) ?? [];
  const { range, unlisted = [] } = VM_FLAGS.find((one) => one.long === long)?.form ?? {};
  if (placeholder === undefined) return 'bool';
  if (argChoices !== undefined) return { choices: [...argChoices, ...unlisted] };
  if (range !== undefined) return { range };
  // A flag with `parseArg` is repeatable.
  return parseArg === undefined ? (TYPE_BY_PLACEHOLDER[placeholder] ?? 'string') : 'strings';
}

/** The options for the flags of a verb. */
function optionsOfVerb(program: Command, words: string, overrides: OptionOverrides): FlakeOption[] {
  const verb = words
    .split(' ')
    .reduce<Command | undefined>((command, word) => command?.commands.find((one) => one.name() === word), program);
  return (verb?.options ?? []).flatMap((option) => {
    const { long = '', hidden, negate, description, mandatory } = option;
    const key = option.attributeName();
    if (hidden || negate || overrides[key] === null || key === 'wait' || key === 'dryRun') return [];
    const help = description.replace(' (repeatable)', '');
    const type = typeOf(option);
    return { name: key, type, help, flag: { long, key }, required: mandatory, ...overrides[key] };
  });
}

function entriesOverride(flag: keyof typeof ENTRY_KINDS, help: string): Partial<FlakeOption> {
  return { type: { entries: ENTRY_KINDS[flag] }, help };
}

const SOURCE_HELP_SUFFIX =
  'or "default" for the cluster\'s own (default: the input of this name, if the flake has one)';

const VM_OVERRIDES: OptionOverrides = {
  like: null,
  flake: { help: 'flake that defines the whole guest: .#NAME for nixosConfigurations.NAME of this flake, or REF#NAME' },
  volume: { name: 'volumes', ...entriesOverride('volume', 'further disks') },
  forward: {
    name: 'forwards',
    ...entriesOverride('forward', "ports that lead to the guest. A number in a list is a guest's port"),
  },
  net: entriesOverride('net', 'network interfaces (default: one with user networking)'),
  near: entriesOverride('near', 'affinity: run only beside another VM with this label'),
  apart: entriesOverride('apart', 'anti-affinity: never run beside another VM with this label'),
  atMost: entriesOverride('atMost', 'limit the VMs with this label per host or zone'),
  prefer: entriesOverride('prefer', 'prefer hosts with this label'),
  spread: entriesOverride('spread', 'prefer to spread the VMs with this label'),
  pack: entriesOverride('pack', 'prefer to pack the VMs with this label together'),
  boot: { type: 'words' },
  memory: { help: 'memory (default: 1G). With --flake, set microvm.mem there instead' },
  vcpu: { help: 'virtual CPUs (default: 1). With --flake, set microvm.vcpu there instead' },
  module: {
    name: 'modules',
    type: 'modules',
    help: 'NixOS modules of the guest. A string is FLAKE#ATTRIBUTE of another flake',
  },
  sshKey: { name: 'sshKeys', type: 'contents', help: 'public ssh keys that may log in as root (default: none)' },
  label: { name: 'labels', type: 'pairs' },
  secret: { name: 'secrets' },
  device: { name: 'devices' },
  share: { name: 'shares', ...entriesOverride('share', 'folders from "n3xctl device list"') },
  nixpkgs: { help: `nixpkgs to build the guest from: a flake reference, ${SOURCE_HELP_SUFFIX}` },
  microvm: { help: `microvm.nix to build the guest with: a flake reference, ${SOURCE_HELP_SUFFIX}` },
  image: { help: 'source of its disk: an image, or an entry of the catalogue like debian/13' },
  iso: { help: 'images in its CD-ROM drives; a change reaches the VM while it runs' },
  userData: { type: 'content' },
  cloudInit: { type: 'bool' },
  network: { name: 'networks', ...entriesOverride('network', 'with --flake: reserve addresses of these networks') },
  require: { type: 'pairs' },
  feature: { name: 'features' },
  count: { type: { range: [0, 256] }, required: true, help: 'number of its VMs: NAME-0, NAME-1 and so on' },
};

const POWER: FlakeOption = {
  name: 'power',
  type: { choices: ['running', 'stopped'] },
  help: 'whether it runs (default: a new one runs, and an existing one stays as it is)',
};

const VOLUME_PROTECTION: readonly FlakeOption[] = [
  { name: 'replicate', type: 'string', help: 'time between two replicas, or off' },
  { name: 'replicas', type: { range: [1, REPLICAS_MAX] }, help: 'number of hosts with a replica' },
  { name: 'snapshots', type: 'duration', help: 'time between two scheduled snapshots' },
  { name: 'keep', type: 'retention', help: 'which scheduled snapshots to keep' },
  { name: 'backup', type: 'bool', help: 'whether the backups of its VM include it (default: true)' },
];

const EXTRA: FlakeOption = {
  name: 'extra',
  type: 'fields',
  help: 'fields as in a YAML file, for settings that have no option. Sets are merged, other values replace, and null removes',
};

function quotaOption(name: string): FlakeOption {
  const help =
    name === 'snapshots'
      ? 'maximum space for its snapshots'
      : `quota for the ${name === 'vms' ? 'number' : name} of its VMs`;
  return { name, type: 'quota', help };
}

/**
 * Returns the options that map a device on one host. A declaration must name the hardware exactly, whereas `device
 * create` asks the host.
 */
function mappingOptions(program: Command): FlakeOption[] {
  const flags = optionsOfVerb(program, 'device create', {
    host: null,
    grant: null,
    replace: null,
    pci: {
      type: 'pairs',
      help: 'PCI passthrough: the id of each function of its IOMMU group, like { "0000:01:00.0" = "10de:1b80"; }',
    },
    usb: { help: 'USB passthrough: the id as VENDOR:PRODUCT. It needs serial or port' },
    serial: { help: 'serial number of the USB device' },
    folder: { type: 'hostFile' },
  });
  return [...flags, { name: 'port', type: 'string', help: 'port of the USB device, like 1-2' }];
}

function optionsByKind(program: Command): Record<DeclaredKind, [name: string, options: FlakeOption[]]> {
  const verbOptions = (words: string, overrides: OptionOverrides = {}) => optionsOfVerb(program, words, overrides);
  return {
    network: [
      'networks',
      verbOptions('network create', {
        vxlan: { type: 'autoOrInt' },
        trunk: {
          type: 'words',
          help: 'with --bridge, for routers: the VLANs that VMs get with tags, such as [ "untagged" 20 "30-32" ]',
        },
        allow: entriesOverride('allow', 'the connections that its VMs may open (default: all)'),
      }),
    ],
    project: [
      'projects',
      [
        ...Object.keys(RESOURCES).map(quotaOption),
        { name: 'strategy', type: { choices: STRATEGIES }, help: 'how to choose hosts for its VMs' },
        ...verbOptions('project set', {
          source: { name: 'sources' },
          network: { name: 'networks' },
          image: { name: 'images' },
          withdrawImage: null,
          withdrawSource: null,
          withdrawNetwork: null,
        }),
      ],
    ],
    backuptarget: [
      'backupTargets',
      [
        {
          name: 'repository',
          type: 'string',
          required: true,
          help: '/PATH, sftp:USER@HOST:PATH, s3:HOST/BUCKET or rest:https://HOST/PATH',
        },
        ...verbOptions('backup target create', {
          secrets: null,
          // A flake is public in the Nix store.
          key: null,
          credentials: null,
          ca: null,
          sshKey: null,
          knownHosts: null,
          keyFile: { help: 'a file with the password of the repository (default: the target has its own key)' },
        }),
      ],
    ],
    backupschedule: [
      'backupSchedules',
      verbOptions('backup schedule create', {
        select: { type: 'pairs' },
        at: { type: 'words', help: 'times of the day, like "02:30" or [ "06:00" "18:00" ]' },
        keep: { type: 'retention', help: 'which backups to keep' },
        verify: { type: 'duration' },
        test: { type: 'duration' },
        timeZone: { help: 'the zone of --at (default: UTC)' },
        target: { help: 'the backup target (default: the only one of the collection)' },
      }),
    ],
    image: [
      'images',
      [
        { name: 'source', type: 'string', help: 'URL, or an entry of the catalogue like debian/13' },
        ...verbOptions('image create', {
          fromVm: null,
          volume: null,
          snapshot: null,
          quiesce: null,
          host: null,
          pool: null,
        }),
      ],
    ],
    device: [
      'devices',
      [
        { name: 'hosts', type: { each: mappingOptions(program) }, required: true, help: 'what it is on each host' },
        { name: 'grant', type: 'strings', help: 'projects whose VMs may use it (default: the project default)' },
      ],
    ],
    vm: [
      'vms',
      [
        ...verbOptions('vm create', { ...VM_OVERRIDES, count: null, maxUnavailable: null, onFailure: null }),
        POWER,
        {
          name: 'atNextStart',
          type: 'bool',
          help: 'an apply does not restart its guest: changes that need it stay pending until the next start',
        },
        {
          name: 'protected',
          type: 'bool',
          help: 'nobody can delete it or its data; only `n3xctl vm unprotect` ends that',
        },
        {
          name: 'protection',
          type: { each: VOLUME_PROTECTION },
          help: 'settings of `n3xctl volume set` for each volume. The volume of --disk is root',
        },
      ],
    ],
    vmset: ['sets', [...verbOptions('vm create', VM_OVERRIDES), POWER]],
  };
}

/** The groups of a collection, in the order of their kinds. */
export function flakeGroups(terminal: Terminal): Group[] {
  const program = new Command();
  for (const add of [addNetworks, addProjects, addBackups, addImages, addDevice, addVms]) add(program, terminal);
  declareDeferred(program);
  const byKind = optionsByKind(program);
  return DECLARED_KINDS.map((kind) => ({ kind, name: byKind[kind][0], options: [...byKind[kind][1], EXTRA] }));
}
