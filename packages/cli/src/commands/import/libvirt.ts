/** Reads a domain of libvirt: the output of `virsh dumpxml` (libvirt's "Domain XML format"). */
import { parseXml, XmlElement, XmlError } from '@rgrove/parse-xml';
import { UsageError } from '../../sdk/errors/usage-error.ts';
import {
  checkArchitecture,
  containerError,
  type ForeignDisk,
  type ForeignNic,
  type ForeignVm,
  MIB,
  PASSTHROUGH_NOTE,
  type Part,
  parseCount,
  RAW_QEMU_NOTE,
  unknownOptions,
} from './foreign-vm.ts';

type Element = XmlElement | undefined;

/**
 * Elements that are not reported as dropped, by parent element. They are read here, only concern libvirt's host, or
 * exist in every VM of n3x.
 */
const KNOWN_ELEMENTS = {
  domain:
    /^(?:name|title|description|uuid|hwuuid|metadata|memory|currentMemory|vcpu|os|features|cpu|clock|on_\w+|pm|devices|resource|seclabel)$/,
  os: /^(?:type|loader|nvram|firmware|boot)$/,
  features: /^(?:acpi|apic|pae|smm|hyperv)$/,
  devices: /^(?:emulator|disk|interface|controller|tpm|rng)$/,
  disk: /^(?:driver|source|target|address|alias|boot|backingStore|auth|encryption)$/,
  interface: /^(?:mac|source|model|target|address|alias|boot|vlan|link)$/,
};
/** Devices that every VM of n3x has, by element name and kind. They are not reported as dropped. */
const STANDARD_DEVICES = new Map([
  ['serial', ['pty']],
  ['console', ['pty']],
  ['input', ['tablet', 'mouse', 'keyboard']],
  ['graphics', ['vnc']],
  ['video', ['vga']],
  ['channel', ['org.qemu.guest_agent.0']],
]);
/** The bus that the first two letters of a disk's name imply, as in `vda`. */
const BUS_BY_PREFIX = new Map([
  ['hd', 'ide'],
  ['vd', 'virtio'],
  ['sd', 'scsi'],
]);

/** The children with this name in any namespace, or all of them. */
function childrenOf(parent: Element, name?: string): XmlElement[] {
  const elements = parent?.children.filter((one) => one instanceof XmlElement) ?? [];
  return elements.filter((one) => name === undefined || one.name.replace(/^.*:/, '') === name);
}

/** The text at a path like `os/type`, or the attribute at one like `os/type@arch`. Undefined if it is empty. */
function textAt(from: Element, path: string): string | undefined {
  const [steps = '', attribute] = path.split('@');
  const found = steps
    .split('/')
    .filter(Boolean)
    .reduce((parent, name): Element => childrenOf(parent, name)[0], from);
  return (attribute === undefined ? found?.text : found?.attributes[attribute])?.trim() || undefined;
}

function childNames(parent: Element): string[] {
  return childrenOf(parent).map(({ name }) => name);
}

function parseDomain(text: string): XmlElement {
  try {
    const { root } = parseXml(text.replace(/^\s+(?=<\?xml)/, ''));
    if (root?.name === 'domain') return root;
    throw new UsageError(`it has <${root?.name}> in place of <domain>: use the output of \`virsh dumpxml NAME\``);
  } catch (error) {
    if (!(error instanceof XmlError)) throw error;
    throw new UsageError(
      `its XML is invalid in line ${error.line}, column ${error.column}: use the output of \`virsh dumpxml NAME\``,
    );
  }
}

/** Converts a size with one of libvirt's units to MiB. `key` names the setting in errors. */
function mibOf(key: string, size = '', unit = 'KiB'): number {
  const [whole, prefix = 'b', suffix] = /^(?:b|bytes?|([kmgtpe])(ib|b)?)$/.exec(unit.toLowerCase()) ?? [];
  if (whole === undefined) throw new UsageError(`${key} has the unit "${unit}": use KiB, MiB or GiB`);
  return Math.ceil((parseCount(key, size) * (suffix === 'b' ? 1000 : 1024) ** 'bkmgtpe'.indexOf(prefix)) / MIB);
}

/**
 * Returns the memory in MiB, from `<memory>` or else from the NUMA cells. A smaller `<currentMemory>` is reported as
 * dropped.
 */
function memoryOf(domain: XmlElement, dropped: string[]): number {
  const mibAt = (name: string) => mibOf(`<${name}>`, textAt(domain, name), textAt(domain, `${name}@unit`));
  const cells = childrenOf(childrenOf(childrenOf(domain, 'cpu')[0], 'numa')[0], 'cell');
  const mib =
    textAt(domain, 'memory') === undefined && cells.length > 0
      ? cells.reduce((sum, cell) => sum + mibOf('<cell>', textAt(cell, '@memory'), textAt(cell, '@unit')), 0)
      : mibAt('memory');
  if (Number(textAt(domain, 'currentMemory')) > 0 && mibAt('currentMemory') < mib) dropped.push('currentMemory');
  return mib;
}

function bootRankOf(device: XmlElement): number {
  return Number(textAt(device, 'boot@order') ?? Number.MAX_SAFE_INTEGER);
}

function isDisk(drive: XmlElement): boolean {
  return ['disk', 'lun'].includes(textAt(drive, '@device') ?? 'disk');
}

function busOf(disk: XmlElement): string {
  return textAt(disk, 'target@bus') ?? BUS_BY_PREFIX.get(textAt(disk, 'target@dev')?.slice(0, 2) ?? '') ?? 'unknown';
}

/**
 * Sorts disks by their `<boot order>`. Without it, buses come in order of first appearance, and the disks of a bus by
 * name.
 */
function inBootOrder(disks: readonly XmlElement[]): XmlElement[] {
  const buses = disks.map(busOf);
  // The padding sorts short names first, so that `vdz` precedes `vdaa`.
  const name = (disk: XmlElement) => (textAt(disk, 'target@dev') ?? '').padStart(8);
  return disks.toSorted(
    (a, b) =>
      bootRankOf(a) - bootRankOf(b) ||
      buses.indexOf(busOf(a)) - buses.indexOf(busOf(b)) ||
      (name(a) < name(b) ? -1 : 1),
  );
}

function diskOf(disk: XmlElement, devices: Element, dropped: string[]): ForeignDisk {
  const key = textAt(disk, 'target@dev');
  if (key === undefined) throw new UsageError('a <disk> has no <target dev="...">: add one');
  dropped.push(...unknownOptions(key, childNames(disk), KNOWN_ELEMENTS.disk));
  const path = textAt(disk, 'source@file') ?? textAt(disk, 'source@dev');
  const volume = textAt(disk, 'source@volume');
  const controller = childrenOf(devices, 'controller').find(
    (one) =>
      textAt(one, '@type') === 'scsi' && (textAt(one, '@index') ?? '0') === (textAt(disk, 'address@controller') ?? '0'),
  );
  const controllerModel = textAt(controller, '@model') ?? 'lsilogic';
  // With encryption or slices, the file is not the plain disk that the guest sees.
  const layer = [...childNames(disk), ...childNames(childrenOf(disk, 'source')[0])].find((one) =>
    /^(?:encryption|slices)$/.test(one),
  );
  const hintWithoutPath = volume
    ? `\`virsh vol-path ${volume} --pool ${textAt(disk, 'source@pool')}\` shows where it is`
    : 'copy it with `qemu-img convert`';
  return {
    key,
    path,
    where: path ? `it was ${path}` : hintWithoutPath,
    bus: busOf(disk) === 'scsi' && !controllerModel.startsWith('virtio') ? controllerModel : busOf(disk),
    format: textAt(disk, 'driver@type') ?? 'raw',
    obstacle: layer ? `has <${layer}>` : textAt(disk, 'backingStore@type') && 'has a backing file',
  };
}

/**
 * Sorts the cards by PCI address, if they all have one. The guest sees them in that order, whatever their order in the
 * file.
 */
function inGuestOrder(nics: readonly XmlElement[]): readonly XmlElement[] {
  const addressOf = (nic: XmlElement) =>
    ['bus', 'slot', 'function'].reduce((sum, part) => sum * 256 + Number(textAt(nic, `address@${part}`) ?? 0), 0);
  return nics.every((nic) => addressOf(nic) > 0) ? nics.toSorted((a, b) => addressOf(a) - addressOf(b)) : nics;
}

function nicOf(nic: XmlElement, key: string, place: number, dropped: string[]): ForeignNic[] {
  if (textAt(nic, 'link@state') === 'down') {
    dropped.push(`${key} (disconnected)`);
    return [];
  }
  dropped.push(...unknownOptions(key, childNames(nic), KNOWN_ELEMENTS.interface));
  const type = textAt(nic, '@type') ?? 'unknown';
  const vlan = textAt(nic, 'vlan/tag@id');
  const link = textAt(nic, 'source@network') ?? textAt(nic, 'source@bridge') ?? textAt(nic, 'source@dev') ?? type;
  const model = textAt(nic, 'model@type')?.replace(/^virtio-.*/, 'virtio') ?? (type === 'hostdev' ? type : 'rtl8139');
  return [{ key, model, mac: textAt(nic, 'mac@address'), link, vlan, place }];
}

/**
 * Reads the firmware type and the location of the UEFI variables. `secure` on a loader only means that it supports
 * Secure Boot. The keys in the variables switch it on.
 */
function firmwareOf(os: Element, name: string | undefined, dropped: string[]) {
  const loader = textAt(os, 'loader');
  const isUefi =
    textAt(os, '@firmware') === 'efi' || textAt(os, 'loader@type') === 'pflash' || /ovmf|edk2/i.test(loader ?? '');
  if (!isUefi && loader !== undefined) dropped.push(`its own firmware (${loader})`);
  if (!isUefi) return { firmware: 'bios', obeysKeys: false, variables: undefined } as const;
  const feature = (wanted: string) =>
    textAt(
      childrenOf(childrenOf(os, 'firmware')[0]).find((one) => textAt(one, '@name') === wanted),
      '@enabled',
    );
  // `obeysKeys` says whether the firmware supports Secure Boot. Without a setting, it and `hasKeys` are guessed from
  // file names.
  const secure = feature('secure-boot') ?? textAt(os, 'loader@secure');
  const obeysKeys = secure === undefined ? loader === undefined || /secboot|[.-]ms[.-]/.test(loader) : secure === 'yes';
  const keys = feature('enrolled-keys');
  const hasKeys = keys === undefined ? /secboot|[.-]ms[.-]/.test(textAt(os, 'nvram@template') ?? '') : keys === 'yes';
  const path =
    textAt(os, 'nvram') ??
    textAt(os, 'nvram/source@file') ??
    textAt(os, 'nvram/source@dev') ??
    `/var/lib/libvirt/qemu/nvram/${name}_VARS.fd`;
  const isStateless = textAt(os, 'loader@stateless') === 'yes' || textAt(os, 'loader@type') === 'rom';
  const variables = isStateless ? undefined : { key: 'nvram', path, where: `it was ${path}` };
  return { firmware: obeysKeys && hasKeys ? 'secure' : 'uefi', obeysKeys, variables } as const;
}

/** Locates the state of the first TPM. Only an emulated TPM 2.0 can be imported. Any other is reported as dropped. */
function tpmOf(devices: Element, uuid: string | undefined, dropped: string[]): Part | undefined {
  const [tpm, ...others] = childrenOf(devices, 'tpm');
  dropped.push(...others.map(() => 'another tpm'));
  if (tpm === undefined) return undefined;
  const isOld = textAt(tpm, 'backend@version') === '1.2';
  if (isOld || textAt(tpm, 'backend@type') !== 'emulator') {
    dropped.push(`tpm (${isOld ? 'a TPM 1.2' : 'a TPM of the host'} with its keys)`);
    return undefined;
  }
  const path = textAt(tpm, 'backend/source@path') ?? `/var/lib/libvirt/swtpm/${uuid ?? 'UUID'}/tpm2`;
  return { key: 'tpm', path, where: `it was ${path}` };
}

/** Guesses the type of guest from its libosinfo id. Without an id, Hyper-V features indicate Windows. */
function guestOsOf(domain: XmlElement): ForeignVm['os'] {
  const id = textAt(domain, 'metadata/libosinfo/os@id');
  if (id === undefined) return childNames(childrenOf(domain, 'features')[0]).includes('hyperv') ? 'windows' : 'other';
  if (id.includes('microsoft.com/win')) return 'windows';
  return /bsd|solaris|dos\b|haiku|apple|netware|unknown/.test(id) ? 'other' : 'linux';
}

/** Yields a description of each setting and device that the import drops. */
function* droppedSettings(domain: XmlElement, devices: Element): Generator<string> {
  for (const name of childNames(domain))
    if (!KNOWN_ELEMENTS.domain.test(name)) yield name.endsWith('commandline') ? `${name} ${RAW_QEMU_NOTE}` : name;
  for (const part of ['os', 'features'] as const)
    yield* unknownOptions(part, childNames(childrenOf(domain, part)[0]), KNOWN_ELEMENTS[part]);
  yield* unknownOptions('cpu', new Set(childNames(childrenOf(domain, 'cpu')[0])), /^$/);
  for (const one of childrenOf(devices)) {
    const kind =
      textAt(one, 'target@name') ??
      textAt(one, 'target@dir') ??
      textAt(one, '@type') ??
      textAt(one, '@model') ??
      textAt(one, 'model@type');
    const text = kind === undefined ? one.name : `${one.name} ${kind}`;
    if (
      !KNOWN_ELEMENTS.devices.test(one.name) &&
      kind !== 'none' &&
      !STANDARD_DEVICES.get(one.name)?.includes(kind ?? '')
    )
      yield one.name === 'hostdev' ? `${text} ${PASSTHROUGH_NOTE}` : text;
    // A CD-ROM or floppy drive is reported only if it holds a medium.
    if (one.name !== 'disk' || isDisk(one) || !childNames(one).includes('source')) continue;
    const file = textAt(one, 'source@file');
    yield `${textAt(one, '@device') === 'cdrom' ? 'CD-ROM' : 'floppy'} ${textAt(one, 'target@dev')}${file ? ` (${file})` : ''}`;
  }
}

/** Reads the UUID in the element `name`. Adds its dashes if they are missing, which libvirt allows. */
function uuidAt(domain: XmlElement, name: string): string | undefined {
  return textAt(domain, name)?.replace(/^(\w{8})(\w{4})(\w{4})(\w{4})(\w{12})$/, '$1-$2-$3-$4-$5');
}

/** Parses the XML of a domain. Throws `UsageError`. */
export function readLibvirt(text: string): ForeignVm {
  const domain = parseDomain(text);
  const [os] = childrenOf(domain, 'os');
  const [devices] = childrenOf(domain, 'devices');
  if (textAt(os, 'type') === 'exe' || textAt(domain, '@type') === 'lxc') throw containerError();
  checkArchitecture(textAt(os, 'type@arch'));
  if ((textAt(os, 'type') ?? 'hvm') !== 'hvm' || textAt(os, 'kernel') !== undefined) {
    throw new UsageError(
      'its host loads its kernel: install a boot loader in the guest, and make it an hvm without <kernel>',
    );
  }
  const dropped = [...droppedSettings(domain, devices)];
  const name = textAt(domain, 'name');
  const disks = childrenOf(devices, 'disk').filter(isDisk);
  const nics = childrenOf(devices, 'interface');
  const firstBootDevice = childrenOf(os, 'boot')
    .map((one) => textAt(one, '@dev'))
    .find((one) => one === 'network' || (one === 'hd' && disks.length > 0));
  return {
    name,
    vcpu: parseCount('<vcpu>', textAt(domain, 'vcpu@current') ?? textAt(domain, 'vcpu') ?? '1'),
    memoryMib: memoryOf(domain, dropped),
    os: guestOsOf(domain),
    hasLocalTime: /localtime|timezone/.test(textAt(domain, 'clock@basis') ?? textAt(domain, 'clock@offset') ?? ''),
    ...firmwareOf(os, name, dropped),
    machine: textAt(os, 'type@machine') ?? 'pc',
    uuid: uuidAt(domain, 'hwuuid') ?? uuidAt(domain, 'uuid'),
    disks: inBootOrder(disks).map((disk) => diskOf(disk, devices, dropped)),
    nics: nics.flatMap((nic, position) => nicOf(nic, `net${position}`, inGuestOrder(nics).indexOf(nic), dropped)),
    bootsFromNet:
      firstBootDevice === 'network' ||
      nics.some((nic) => bootRankOf(nic) < Math.min(Number.MAX_SAFE_INTEGER, ...disks.map(bootRankOf))),
    tpm: tpmOf(devices, uuidAt(domain, 'uuid'), dropped),
    hadCloudInit: childrenOf(devices, 'disk').some((one) =>
      /cloud-?init|cidata|seed/i.test(textAt(one, 'source@file') ?? ''),
    ),
    /** libvirt gives an id only to a running domain. */
    wasRunning: Number(textAt(domain, '@id')) > 0,
    description: [textAt(domain, 'title'), textAt(domain, 'description')].filter(Boolean).join('\n\n'),
    dropped,
  };
}
