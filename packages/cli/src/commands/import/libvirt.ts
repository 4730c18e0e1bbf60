/** Reads a domain of libvirt: the output of `virsh dumpxml` (libvirt's "Domain XML format"). */
import { parseXml, XmlElement, XmlError } from '@rgrove/parse-xml';
import { UsageError } from '../../sdk/errors/usage-error.ts';
import {
  checkArchitecture,
  container,
  countOf,
  type ForeignDisk,
  type ForeignNic,
  type ForeignVm,
  MIB,
  otherOptions,
  PASSED,
  type Part,
  RAW_QEMU,
} from './foreign-vm.ts';

type Element = XmlElement | undefined;

/** Elements that are read here, that only concern libvirt's host, or that every VM of n3x has. */
const KNOWN = {
  domain:
    /^(?:name|title|description|uuid|hwuuid|metadata|memory|currentMemory|vcpu|os|features|cpu|clock|on_\w+|pm|devices|resource|seclabel)$/,
  os: /^(?:type|loader|nvram|firmware|boot)$/,
  features: /^(?:acpi|apic|pae|smm|hyperv)$/,
  devices: /^(?:emulator|disk|interface|controller|tpm|rng)$/,
  disk: /^(?:driver|source|target|address|alias|boot|backingStore|auth|encryption)$/,
  interface: /^(?:mac|source|model|target|address|alias|boot|vlan|link)$/,
};
/** Kinds of devices that every VM of n3x has. */
const SAME = new Map([
  ['serial', ['pty']],
  ['console', ['pty']],
  ['input', ['tablet', 'mouse', 'keyboard']],
  ['graphics', ['vnc']],
  ['video', ['vga']],
  ['channel', ['org.qemu.guest_agent.0']],
]);
const BUS_BY_NAME = new Map([
  ['hd', 'ide'],
  ['vd', 'virtio'],
  ['sd', 'scsi'],
]);

/** The children with this name in any namespace, or all of them. */
function all(parent: Element, name?: string): XmlElement[] {
  const elements = parent?.children.filter((one) => one instanceof XmlElement) ?? [];
  return elements.filter((one) => name === undefined || one.name.replace(/^.*:/, '') === name);
}

/** The text at a path like `os/type`, or the attribute at one like `os/type@arch`. Undefined if it is empty. */
function at(from: Element, path: string): string | undefined {
  const [steps = '', attribute] = path.split('@');
  const found = steps
    .split('/')
    .filter(Boolean)
    .reduce((parent, name): Element => all(parent, name)[0], from);
  return (attribute === undefined ? found?.text : found?.attributes[attribute])?.trim() || undefined;
}

function namesIn(parent: Element): string[] {
  return all(parent).map(({ name }) => name);
}

function domainOf(text: string): XmlElement {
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

function mibOf(key: string, size = '', unit = 'KiB'): number {
  const [whole, prefix = 'b', suffix] = /^(?:b|bytes?|([kmgtpe])(ib|b)?)$/.exec(unit.toLowerCase()) ?? [];
  if (whole === undefined) throw new UsageError(`${key} has the unit "${unit}": use KiB, MiB or GiB`);
  return Math.ceil((countOf(key, size) * (suffix === 'b' ? 1000 : 1024) ** 'bkmgtpe'.indexOf(prefix)) / MIB);
}

function memoryOf(domain: XmlElement, dropped: string[]): number {
  const of = (name: string) => mibOf(`<${name}>`, at(domain, name), at(domain, `${name}@unit`));
  const cells = all(all(all(domain, 'cpu')[0], 'numa')[0], 'cell');
  const mib =
    at(domain, 'memory') === undefined && cells.length > 0
      ? cells.reduce((sum, cell) => sum + mibOf('<cell>', at(cell, '@memory'), at(cell, '@unit')), 0)
      : of('memory');
  if (Number(at(domain, 'currentMemory')) > 0 && of('currentMemory') < mib) dropped.push('currentMemory');
  return mib;
}

function rankOf(device: XmlElement): number {
  return Number(at(device, 'boot@order') ?? Number.MAX_SAFE_INTEGER);
}

function isDisk(drive: XmlElement): boolean {
  return ['disk', 'lun'].includes(at(drive, '@device') ?? 'disk');
}

function busOf(disk: XmlElement): string {
  return at(disk, 'target@bus') ?? BUS_BY_NAME.get(at(disk, 'target@dev')?.slice(0, 2) ?? '') ?? 'unknown';
}

/** Without boot elements, buses count as they first appear, and disks by their names. */
function inBootOrder(disks: readonly XmlElement[]): XmlElement[] {
  const buses = disks.map(busOf);
  const name = (disk: XmlElement) => (at(disk, 'target@dev') ?? '').padStart(8);
  return disks.toSorted(
    (a, b) =>
      rankOf(a) - rankOf(b) || buses.indexOf(busOf(a)) - buses.indexOf(busOf(b)) || (name(a) < name(b) ? -1 : 1),
  );
}

function diskOf(disk: XmlElement, devices: Element, dropped: string[]): ForeignDisk {
  const key = at(disk, 'target@dev');
  if (key === undefined) throw new UsageError('a <disk> has no <target dev="...">: add one');
  dropped.push(...otherOptions(key, namesIn(disk), KNOWN.disk));
  const path = at(disk, 'source@file') ?? at(disk, 'source@dev');
  const volume = at(disk, 'source@volume');
  const controller = all(devices, 'controller').find(
    (one) => at(one, '@type') === 'scsi' && (at(one, '@index') ?? '0') === (at(disk, 'address@controller') ?? '0'),
  );
  const model = at(controller, '@model') ?? 'lsilogic';
  const layer = [...namesIn(disk), ...namesIn(all(disk, 'source')[0])].find((one) =>
    /^(?:encryption|slices)$/.test(one),
  );
  const elsewhere = volume
    ? `\`virsh vol-path ${volume} --pool ${at(disk, 'source@pool')}\` shows where it is`
    : 'copy it with `qemu-img convert`';
  return {
    key,
    path,
    where: path ? `it was ${path}` : elsewhere,
    bus: busOf(disk) === 'scsi' && !model.startsWith('virtio') ? model : busOf(disk),
    format: at(disk, 'driver@type') ?? 'raw',
    obstacle: layer ? `has <${layer}>` : at(disk, 'backingStore@type') && 'has a backing file',
  };
}

/** A guest finds its cards by their PCI addresses, whatever their order in the file. */
function inGuestOrder(nics: readonly XmlElement[]): readonly XmlElement[] {
  const addressOf = (nic: XmlElement) =>
    ['bus', 'slot', 'function'].reduce((sum, part) => sum * 256 + Number(at(nic, `address@${part}`) ?? 0), 0);
  return nics.every((nic) => addressOf(nic) > 0) ? nics.toSorted((a, b) => addressOf(a) - addressOf(b)) : nics;
}

function nicOf(nic: XmlElement, key: string, place: number, dropped: string[]): ForeignNic[] {
  if (at(nic, 'link@state') === 'down') {
    dropped.push(`${key} (disconnected)`);
    return [];
  }
  dropped.push(...otherOptions(key, namesIn(nic), KNOWN.interface));
  const type = at(nic, '@type') ?? 'unknown';
  const vlan = at(nic, 'vlan/tag@id');
  const link = at(nic, 'source@network') ?? at(nic, 'source@bridge') ?? at(nic, 'source@dev') ?? type;
  const model = at(nic, 'model@type')?.replace(/^virtio-.*/, 'virtio') ?? (type === 'hostdev' ? type : 'rtl8139');
  return [{ key, model, mac: at(nic, 'mac@address'), link, vlan, place }];
}

/** `secure` on a loader only says what it can do. The keys in the variables switch Secure Boot on. */
function firmwareOf(os: Element, name: string | undefined, dropped: string[]) {
  const loader = at(os, 'loader');
  const isUefi = at(os, '@firmware') === 'efi' || at(os, 'loader@type') === 'pflash' || /ovmf|edk2/i.test(loader ?? '');
  if (!isUefi && loader !== undefined) dropped.push(`its own firmware (${loader})`);
  if (!isUefi) return { firmware: 'bios', obeysKeys: false, variables: undefined } as const;
  const feature = (wanted: string) =>
    at(
      all(all(os, 'firmware')[0]).find((one) => at(one, '@name') === wanted),
      '@enabled',
    );
  const secure = feature('secure-boot') ?? at(os, 'loader@secure');
  const obeysKeys = secure === undefined ? loader === undefined || /secboot|[.-]ms[.-]/.test(loader) : secure === 'yes';
  const keys = feature('enrolled-keys');
  const hasKeys = keys === undefined ? /secboot|[.-]ms[.-]/.test(at(os, 'nvram@template') ?? '') : keys === 'yes';
  const path =
    at(os, 'nvram') ??
    at(os, 'nvram/source@file') ??
    at(os, 'nvram/source@dev') ??
    `/var/lib/libvirt/qemu/nvram/${name}_VARS.fd`;
  const isStateless = at(os, 'loader@stateless') === 'yes' || at(os, 'loader@type') === 'rom';
  const variables = isStateless ? undefined : { key: 'nvram', path, where: `it was ${path}` };
  return { firmware: obeysKeys && hasKeys ? 'secure' : 'uefi', obeysKeys, variables } as const;
}

function tpmOf(devices: Element, uuid: string | undefined, dropped: string[]): Part | undefined {
  const [tpm, ...others] = all(devices, 'tpm');
  dropped.push(...others.map(() => 'another tpm'));
  if (tpm === undefined) return undefined;
  const isOld = at(tpm, 'backend@version') === '1.2';
  if (isOld || at(tpm, 'backend@type') !== 'emulator') {
    dropped.push(`tpm (${isOld ? 'a TPM 1.2' : 'a TPM of the host'} with its keys)`);
    return undefined;
  }
  const path = at(tpm, 'backend/source@path') ?? `/var/lib/libvirt/swtpm/${uuid ?? 'UUID'}/tpm2`;
  return { key: 'tpm', path, where: `it was ${path}` };
}

function systemOf(domain: XmlElement): ForeignVm['os'] {
  const id = at(domain, 'metadata/libosinfo/os@id');
  if (id === undefined) return namesIn(all(domain, 'features')[0]).includes('hyperv') ? 'windows' : 'other';
  if (id.includes('microsoft.com/win')) return 'windows';
  return /bsd|solaris|dos\b|haiku|apple|netware|unknown/.test(id) ? 'other' : 'linux';
}

function* leftOut(domain: XmlElement, devices: Element): Generator<string> {
  for (const name of namesIn(domain))
    if (!KNOWN.domain.test(name)) yield name.endsWith('commandline') ? `${name} ${RAW_QEMU}` : name;
  for (const part of ['os', 'features'] as const) yield* otherOptions(part, namesIn(all(domain, part)[0]), KNOWN[part]);
  yield* otherOptions('cpu', new Set(namesIn(all(domain, 'cpu')[0])), /^$/);
  for (const one of all(devices)) {
    const kind =
      at(one, 'target@name') ?? at(one, 'target@dir') ?? at(one, '@type') ?? at(one, '@model') ?? at(one, 'model@type');
    const text = kind === undefined ? one.name : `${one.name} ${kind}`;
    if (!KNOWN.devices.test(one.name) && kind !== 'none' && !SAME.get(one.name)?.includes(kind ?? ''))
      yield one.name === 'hostdev' ? `${text} ${PASSED}` : text;
    if (one.name !== 'disk' || isDisk(one) || !namesIn(one).includes('source')) continue;
    const file = at(one, 'source@file');
    yield `${at(one, '@device') === 'cdrom' ? 'CD-ROM' : 'floppy'} ${at(one, 'target@dev')}${file ? ` (${file})` : ''}`;
  }
}

/** libvirt also takes a uuid without dashes. */
function uuidAt(domain: XmlElement, name: string): string | undefined {
  return at(domain, name)?.replace(/^(\w{8})(\w{4})(\w{4})(\w{4})(\w{12})$/, '$1-$2-$3-$4-$5');
}

/** Throws `UsageError`. */
export function readLibvirt(text: string): ForeignVm {
  const domain = domainOf(text);
  const [os] = all(domain, 'os');
  const [devices] = all(domain, 'devices');
  if (at(os, 'type') === 'exe' || at(domain, '@type') === 'lxc') throw container();
  checkArchitecture(at(os, 'type@arch'));
  if ((at(os, 'type') ?? 'hvm') !== 'hvm' || at(os, 'kernel') !== undefined) {
    throw new UsageError(
      'its host loads its kernel: install a boot loader in the guest, and make it an hvm without <kernel>',
    );
  }
  const dropped = [...leftOut(domain, devices)];
  const name = at(domain, 'name');
  const disks = all(devices, 'disk').filter(isDisk);
  const nics = all(devices, 'interface');
  const first = all(os, 'boot')
    .map((one) => at(one, '@dev'))
    .find((one) => one === 'network' || (one === 'hd' && disks.length > 0));
  return {
    name,
    vcpu: countOf('<vcpu>', at(domain, 'vcpu@current') ?? at(domain, 'vcpu') ?? '1'),
    memoryMib: memoryOf(domain, dropped),
    os: systemOf(domain),
    hasLocalTime: /localtime|timezone/.test(at(domain, 'clock@basis') ?? at(domain, 'clock@offset') ?? ''),
    ...firmwareOf(os, name, dropped),
    machine: at(os, 'type@machine') ?? 'pc',
    uuid: uuidAt(domain, 'hwuuid') ?? uuidAt(domain, 'uuid'),
    disks: inBootOrder(disks).map((disk) => diskOf(disk, devices, dropped)),
    nics: nics.flatMap((nic, position) => nicOf(nic, `net${position}`, inGuestOrder(nics).indexOf(nic), dropped)),
    bootsFromNet:
      first === 'network' || nics.some((nic) => rankOf(nic) < Math.min(Number.MAX_SAFE_INTEGER, ...disks.map(rankOf))),
    tpm: tpmOf(devices, uuidAt(domain, 'uuid'), dropped),
    hadCloudInit: all(devices, 'disk').some((one) => /cloud-?init|cidata|seed/i.test(at(one, 'source@file') ?? '')),
    wasRunning: Number(at(domain, '@id')) > 0,
    description: [at(domain, 'title'), at(domain, 'description')].filter(Boolean).join('\n\n'),
    dropped,
  };
}
