/** Reads a VM of Proxmox VE: a file in /etc/pve/qemu-server, or the output of `qm config` (qm.conf(5)). */
import { join } from 'node:path';
import { UsageError } from '../../sdk/errors/usage-error.ts';
import {
  checkArchitecture,
  containerError,
  type ForeignDisk,
  type ForeignNic,
  type ForeignVm,
  isOn,
  PASSTHROUGH_NOTE,
  type Part,
  parseCount,
  parseProperties,
  RAW_QEMU_NOTE,
  unknownOptions,
} from './foreign-vm.ts';

type Settings = ReadonlyMap<string, string>;

/** In the order in which Proxmox looks for a disk. */
const BUSES = ['ide', 'scsi', 'virtio', 'sata'];
const NIC_MODEL = /^(?:virtio|e1000.*|i8255\w+|ne2k_\w+|pcnet|rtl8139|vmxnet3)$/;
/** Matches the volume of the cloud-init drive that Proxmox generates. */
const CLOUD_INIT_VOLUME = /[:/](?:vm-\d+-)?cloudinit(?:\.(?:raw|qcow2?|qed|vmdk|cloop))?(?:,|$)/;
/**
 * Keys that are not reported as dropped: this file reads them, they are only Proxmox's bookkeeping, or every VM of n3x
 * has their device.
 */
const KNOWN_KEYS =
  /^(?:(?:ide|scsi|virtio|sata|net)\d+|name|arch|sockets|smp|cores|vcpus|cpu|memory|ostype|localtime|bios|machine|smbios1|boot|bootdisk|scsihw|efidisk0|tpmstate0|tags|protection|digest|meta|parent|agent|tablet|rng0)$/;
/** Settings that ask for what n3x does anyway. */
const STANDARD_SETTINGS = ['numa 0', 'balloon 0', 'kvm 1', 'acpi 1', 'onboot 0', 'serial0 socket', 'vga std'];

/** The changes in a line of the section PENDING. Values are left out, because one may be a password. */
function pendingIn(line: string): string[] {
  const [, key, value = ''] = /^([a-z][\w.-]*):\s*(.*)$/.exec(line) ?? [];
  if (key !== 'delete') return key === undefined ? [] : [key];
  return (value.match(/[\w-]+/g) ?? []).map((one) => `removal of ${one}`);
}

/**
 * Parses the current settings and the description. The sections after them hold snapshots and pending changes, which
 * are added to `dropped`.
 */
function parseSettings(text: string, dropped: string[]): { settings: Settings; description: string } {
  const settings = new Map<string, string>();
  const descriptionLines: string[] = [];
  const pending = new Set<string>();
  let isCurrent = true;
  let isPending = false;
  for (const [at, line] of text
    .split('\n')
    .map((one) => one.trim())
    .entries()) {
    const [, section] = /^\[(.*)\]$/.exec(line) ?? [];
    if (section !== undefined) {
      isCurrent = false;
      isPending = /^pending$/i.test(section);
      if (!isPending && !section.startsWith('special:')) dropped.push(`snapshot ${section}`);
    }
    if (isPending) for (const change of pendingIn(line)) pending.add(change);
    if (!isCurrent || line === '' || /^#(?:qm|vz)dump#/.test(line)) continue;
    // Proxmox stores the description as comment lines.
    const [, key, value = ''] = line.startsWith('#')
      ? ['', 'description', line.slice(1)]
      : (/^([a-z][\w.-]*):\s*(.*)$/.exec(line) ?? []);
    if (key === undefined)
      throw new UsageError(`line ${at + 1} is not "key: value": use the output of \`qm config ID --current\``);
    // A repeated key with a different value replaces the earlier one.
    if ((settings.get(key) ?? value) !== value) dropped.push(`an earlier ${key} (line ${at + 1} replaces it)`);
    if (key === 'description') descriptionLines.push(value);
    else settings.set(key, value);
  }
  if (pending.size > 0) dropped.unshift(`pending changes (${[...pending].join(', ')})`);
  return { settings, description: decodePercentEscapes(descriptionLines.join('\n')) };
}

/**
 * Decodes escapes like `%3A`, which Proxmox writes in a description. Any other `%` is kept, because a hand-edited file
 * may contain one.
 */
function decodePercentEscapes(text: string): string {
  return text.replace(/(?:%[0-9a-f]{2})+/gi, (bytes) => Buffer.from(bytes.replaceAll('%', ''), 'hex').toString());
}

function describeDropped(key: string, value: string): string {
  if (/^unused\d+$/.test(key)) return `detached disk ${key} (${value})`;
  if (/^virtiofs\d+$/.test(key)) return `shared directory ${key}`;
  if (/^(?:hostpci|usb)\d+$/.test(key) && !value.includes('spice')) return `${key} ${PASSTHROUGH_NOTE}`;
  return key === 'args' ? `${key} ${RAW_QEMU_NOTE}` : key;
}

/** Returns the keys that consist of `prefix` and a number, like `net0`, sorted by that number. */
function numberedKeys(settings: Settings, prefix: string): string[] {
  const numberOf = (key: string) => Number(key.slice(prefix.length));
  return [...settings.keys()]
    .filter((key) => new RegExp(`^${prefix}\\d+$`).test(key))
    .sort((a, b) => numberOf(a) - numberOf(b));
}

/**
 * Parses the drive setting `key`. Returns where its data is, its Proxmox volume (`STORAGE:NAME` or a path), and its
 * options.
 */
function driveOf(settings: Settings, key: string): { part: Part; volume: string; options: Settings } {
  const options = parseProperties(settings.get(key), 'file');
  const volume = options.get('file') ?? options.get('volume') ?? '';
  if (volume.startsWith('/')) return { part: { key, path: volume, where: `it was ${volume}` }, volume, options };
  // Only the storage `local` has a known directory. A linked clone names its base image first, which is skipped.
  const [, file] = /^local:(?:.*\/)?(\d+\/[^/]+)$/.exec(volume) ?? [];
  const part = { key, path: file && `/var/lib/vz/images/${file}`, where: `\`pvesm path ${volume}\` shows where it is` };
  return { part, volume, options };
}

function disksOf(settings: Settings, dropped: string[]): ForeignDisk[] {
  const controller = settings.get('scsihw') ?? 'lsi';
  return BUSES.flatMap((bus) =>
    numberedKeys(settings, bus).flatMap((key) => {
      const { part, volume, options } = driveOf(settings, key);
      if (volume === 'none' || CLOUD_INIT_VOLUME.test(volume)) return [];
      if (options.get('media') === 'cdrom' || volume === 'cdrom') {
        dropped.push(`CD-ROM ${key} (${volume})`);
        return [];
      }
      dropped.push(...unknownOptions(key, options.keys(), /^(?:file|volume|size|format|media|discard|backup)$/));
      const [, size, unit] = /^(\d+(?:\.\d+)?)([KMGT])?$/.exec(options.get('size') ?? '') ?? [];
      return {
        ...part,
        isExcluded: !isOn(options.get('backup') ?? '1'),
        bus: bus === 'scsi' && !controller.startsWith('virtio-scsi') ? controller : bus,
        format: options.get('format') ?? /\.(qcow2|vmdk)$/.exec(volume)?.[1] ?? 'raw',
        bytes: size === undefined ? undefined : Number(size) * 1024 ** 'BKMGT'.indexOf(unit ?? 'B'),
      };
    }),
  );
}

function nicsOf(settings: Settings, dropped: string[]): ForeignNic[] {
  return numberedKeys(settings, 'net').flatMap((key) => {
    const options = parseProperties(settings.get(key), 'model');
    if (isOn(options.get('link_down'))) {
      dropped.push(`${key} (disconnected)`);
      return [];
    }
    // The model is either `model=virtio`, or the key of the MAC, as in `virtio=MAC`.
    const model = options.get('model') ?? [...options.keys()].find((one) => NIC_MODEL.test(one));
    if (model === undefined) throw new UsageError(`${key} names no model: write it like virtio=MAC,bridge=vmbr0`);
    const mac = options.get('macaddr') ?? options.get(model);
    options.delete(model);
    dropped.push(...unknownOptions(key, options.keys(), /^(?:model|macaddr|bridge|tag|link_down)$/));
    return {
      key,
      model,
      mac,
      link: options.get('bridge') ?? 'user networking',
      vlan: options.get('tag'),
      place: Number(key.slice('net'.length)),
    };
  });
}

/**
 * Returns the keys of the devices in boot order. The legacy syntax uses letters: c for the disk in `bootdisk`, and n
 * for the network.
 */
function bootOrder(settings: Settings, disks: readonly Part[]): string[] {
  const boot = parseProperties(settings.get('boot'), 'legacy');
  const letters = new Map([
    ['c', settings.get('bootdisk') ?? disks[0]?.key],
    ['n', numberedKeys(settings, 'net')[0]],
  ]);
  return (
    boot.get('order')?.split(/[;\s]+/) ?? [...(boot.get('legacy') ?? 'cdn')].flatMap((one) => letters.get(one) ?? [])
  );
}

/** Reads the firmware type. The UEFI variables in `efidisk0` can be imported only if they are for a flash of 4 MiB. */
function firmwareOf(settings: Settings, dropped: string[]) {
  const bios = settings.get('bios') ?? 'seabios';
  if (bios !== 'ovmf' && bios !== 'seabios') throw new UsageError(`bios is "${bios}": write seabios or ovmf there`);
  const { part, options } = driveOf(settings, 'efidisk0');
  const hasUsableVariables = bios === 'ovmf' && options.get('efitype') === '4m';
  if (settings.has(part.key) && !hasUsableVariables)
    dropped.push(`efidisk0 (${bios === 'ovmf' ? 'for a flash of 2 MiB' : 'unused'})`);
  const uefi = hasUsableVariables && isOn(options.get('pre-enrolled-keys')) ? 'secure' : 'uefi';
  return {
    firmware: bios === 'ovmf' ? uefi : 'bios',
    obeysKeys: hasUsableVariables,
    variables: hasUsableVariables ? part : undefined,
  } as const;
}

/**
 * Converts the `cpu` setting to a value for `--cpu`. Without the setting, Proxmox uses `kvm64`. n3x's default CPU has
 * all features of that model, so the result is then undefined.
 */
function cpuOf(settings: Settings, dropped: string[]): string | undefined {
  const options = parseProperties(settings.get('cpu'), 'cputype');
  if (options.size === 0) return undefined;
  const model = options.get('cputype') ?? 'kvm64';
  if (model.startsWith('custom-')) {
    dropped.push(`the CPU model ${model} (use \`n3xctl vm update --cpu\`)`);
    return undefined;
  }
  const flags = options.get('flags')?.split(';').filter(Boolean) ?? [];
  // The flag `nested-virt` stands for vmx or svm, whichever the host has.
  const nested = flags.filter((flag) => flag.endsWith('nested-virt'));
  dropped.push(
    ...unknownOptions('cpu', [...options.keys(), ...nested], /^(?:cputype|flags|hidden|level|hv-vendor-id)$/),
  );
  return [
    model === 'max' ? 'host' : model,
    ...flags.filter((flag) => !nested.includes(flag)),
    ...['level', 'hv-vendor-id'].filter((key) => options.has(key)).map((key) => `${key}=${options.get(key)}`),
    ...(isOn(options.get('hidden')) ? ['kvm=off'] : []),
  ].join();
}

function tpmOf(settings: Settings, dropped: string[]): Part | undefined {
  const { part, options } = driveOf(settings, 'tpmstate0');
  if (options.get('version') === 'v2.0') return part;
  if (settings.has(part.key)) dropped.push('tpmstate0 (a TPM 1.2 with its keys)');
  return undefined;
}

/**
 * If the configuration comes from a backup, points the VM's parts at the files that `vma extract` writes. The
 * configuration still names the original volumes, which may have newer data or belong to another VM by now.
 */
function withBackupFiles(vm: ForeignVm, text: string, directory: string | undefined): ForeignVm {
  // The configuration in a backup has a line `#qmdump#map:KEY:DEVICE:...` for each drive that was saved.
  const lines = [...text.matchAll(/^[ \t]*#qmdump#map:(\w+):([\w-]+):/gm)];
  const files = new Map(lines.map(([, key, device]) => [key, `disk-${device}.raw`]));
  if (files.size === 0) return vm;
  const partOf = ({ key, where }: Part): Part => {
    const file = files.get(key);
    if (file === undefined) return { key, path: undefined, where: `the backup lacks it, and ${where}` };
    return { key, path: directory && join(directory, file), where: `\`vma extract\` writes it to ${file}` };
  };
  const disks = vm.disks.map((one) => ({ ...one, ...partOf(one), format: files.has(one.key) ? 'raw' : one.format }));
  return { ...vm, disks, variables: vm.variables && partOf(vm.variables), tpm: vm.tpm && partOf(vm.tpm) };
}

/**
 * Parses a VM's configuration. `directory` is where the file lies: the disks of an unpacked backup are next to it.
 * Throws `UsageError`.
 */
export function readProxmox(text: string, directory?: string): ForeignVm {
  const dropped: string[] = [];
  const { settings, description } = parseSettings(text, dropped);
  if (settings.has('rootfs')) throw containerError();
  checkArchitecture(settings.get('arch'));
  for (const [key, value] of settings)
    if (!KNOWN_KEYS.test(key) && !STANDARD_SETTINGS.includes(`${key} ${value}`))
      dropped.push(describeDropped(key, value));
  // Returns one option of a setting, and reports its other options as dropped.
  const mainOption = (key: string, option: string) => {
    const options = parseProperties(settings.get(key), option);
    dropped.push(...unknownOptions(key, options.keys(), new RegExp(`^(?:${option}|base64)$`)));
    return options.get(option);
  };
  const count = (key: string) => parseCount(key, settings.get(key) ?? '1');
  const disks = disksOf(settings, dropped);
  const nics = nicsOf(settings, dropped);
  const order = bootOrder(settings, disks);
  const bootRank = ({ key }: { key: string }) => (order.includes(key) ? order.indexOf(key) : order.length);
  const type = settings.get('ostype') ?? 'other';
  // Proxmox's types for Windows start with w, like `win11`. Those for Linux are `l24` and `l26`.
  const os = type.startsWith('w') ? 'windows' : type.startsWith('l2') ? 'linux' : 'other';
  const vm: ForeignVm = {
    name: settings.get('name'),
    vcpu: settings.has('vcpus') ? count('vcpus') : count(settings.has('sockets') ? 'sockets' : 'smp') * count('cores'),
    cpu: cpuOf(settings, dropped),
    memoryMib: parseCount('memory', mainOption('memory', 'current') ?? '512'),
    os,
    hasLocalTime: settings.has('localtime') ? isOn(settings.get('localtime')) : os === 'windows',
    ...firmwareOf(settings, dropped),
    machine: mainOption('machine', 'type') ?? 'pc',
    uuid: mainOption('smbios1', 'uuid'),
    disks: disks.toSorted((a, b) => bootRank(a) - bootRank(b)),
    nics,
    bootsFromNet: nics.some((nic) => bootRank(nic) < Math.min(order.length, ...disks.map(bootRank))),
    tpm: tpmOf(settings, dropped),
    hadCloudInit: [...settings.values()].some((value) => CLOUD_INIT_VOLUME.test(value)),
    /** Proxmox writes `vmstate` for a VM that is suspended to disk. */
    wasRunning: settings.has('vmstate'),
    description,
    tags:
      settings
        .get('tags')
        ?.split(/[;,\s]+/)
        .filter(Boolean) ?? [],
    isProtected: isOn(settings.get('protection')),
    dropped,
  };
  return withBackupFiles(vm, text, directory);
}
