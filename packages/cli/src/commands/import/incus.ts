/**
 * Reads an instance of Incus: the output of `incus config show --expanded`, its backup.yaml, or the index.yaml of an export
 * (Incus's "Instance options" and "Devices").
 */
import { join } from 'node:path';
import { z } from 'zod';
import { UsageError } from '../../sdk/errors/usage-error.ts';
import { readYamlValue } from '../../sdk/requests/yaml-input.ts';
import {
  checkArchitecture,
  containerError,
  type ForeignDisk,
  type ForeignNic,
  type ForeignVm,
  isOn,
  MIB,
  PASSTHROUGH_NOTE,
  type Part,
  parseCount,
  parseProperties,
  RAW_QEMU_NOTE,
  unknownOptions,
} from './foreign-vm.ts';

const ADVICE = 'use the output of `incus config show NAME --expanded`';
/** Configuration keys that are not reported as dropped: this file reads them, or they are only Incus's bookkeeping. */
const KNOWN_KEYS =
  /^(?:(?:volatile|image)\..*|limits\.(?:cpu|memory)|security\.(?:secureboot|csm|protection\.delete))$/;
/** n3x's name for each bus of Incus that it names differently. */
const BUSES = new Map([
  ['virtio-scsi', 'scsi'],
  ['virtio-blk', 'virtio'],
]);

const settingsSchema = z.record(z.string(), z.string());
const devicesSchema = z.record(z.string(), settingsSchema);
const instanceSchema = z.object({
  name: z.string().optional(),
  type: z.string().optional(),
  description: z.string().optional(),
  stateful: z.string().optional(),
  architecture: z.string(),
  config: settingsSchema,
  devices: devicesSchema,
  expanded_config: settingsSchema.optional(),
  expanded_devices: devicesSchema.optional(),
});
const snapshots = z.array(z.object({ name: z.string() })).catch([]);
/** The format of backup.yaml. `container` is the key for VMs too. Newer versions of LXD call it `instance`. */
const backupSchema = z.union([
  z.object({ container: instanceSchema, snapshots }),
  z
    .object({ instance: instanceSchema, snapshots })
    .transform(({ instance, ...rest }) => ({ container: instance, ...rest })),
]);
/** Accepts backup.yaml, index.yaml or the output of `config show`. Only in the last case is `snapshots` undefined. */
const fileSchema = z.union([
  backupSchema,
  z.object({ config: backupSchema }).transform(({ config }) => config),
  instanceSchema.transform((one) => ({ container: one, snapshots: undefined })),
]);

type Settings = z.infer<typeof settingsSchema>;
type Device = readonly [key: string, options: Settings];

function parse(text: string): z.infer<typeof fileSchema> {
  let value: unknown;
  try {
    // All values of Incus are strings, with or without quotes.
    value = readYamlValue(text, { schema: 'failsafe' });
  } catch (error) {
    throw error instanceof SyntaxError ? new UsageError(`${error.message}: ${ADVICE}`) : error;
  }
  const { data } = fileSchema.safeParse(value);
  if (data === undefined) throw new UsageError(`it has no instance with architecture, config and devices: ${ADVICE}`);
  return data;
}

/** Counts the vCPUs in `limits.cpu`, which is a number, a topology, or a list of the host's CPUs. */
function vcpuOf(text: string, dropped: string[]): number {
  const count = (one: string) => parseCount('limits.cpu', one);
  if (text.includes('=')) return [...parseProperties(text).values()].reduce((all, one) => all * count(one), 1);
  if (!/^\d+(?:[-,]\d+)+$/.test(text)) return count(text);
  dropped.push('pinned CPUs');
  const ranges = text.split(',').map((range) => range.split('-').map(Number));
  return ranges.reduce((sum, [first = 0, last = first]) => sum + Math.abs(last - first) + 1, 0);
}

/** Converts `limits.memory`, like `4GiB` or `500MB`, to MiB. */
function memoryMibOf(text: string): number {
  const [, size, prefix = 'B', binary] = /^(\d+)(?:B|([kKMGT])(i)?B)?$/.exec(text) ?? [];
  if (size === undefined) throw new UsageError(`limits.memory is "${text}": set it to a size like 4GiB`);
  return Math.ceil((Number(size) * (binary ? 1024 : 1000) ** 'BKMGT'.indexOf(prefix.toUpperCase())) / MIB);
}

function isRootDisk([, { type, path }]: Device): boolean {
  return type === 'disk' && path === '/';
}

/** Returns a device's boot priority. The highest boots first. The default is 1 for the root disk, and otherwise 0. */
function bootPriorityOf(device: Device): number {
  return Number(device[1]['boot.priority'] ?? isRootDisk(device));
}

/**
 * Converts a disk device. Returns nothing for a generated drive, CD-ROM, shared directory or detached disk. `instanceFile`
 * describes a file in the instance's directory.
 */
function diskOf(device: Device, instanceFile: (key: string, file: string) => Part, dropped: string[]): ForeignDisk[] {
  const [key, options] = device;
  const { source = '', path, pool, attached = 'true', dependent, 'io.bus': bus = 'virtio-scsi' } = options;
  if (source === 'cloud-init:config' || source === 'agent:config') return [];
  if (!isRootDisk(device) && (path !== undefined || /\.iso$/i.test(source))) {
    dropped.push(path === undefined ? `CD-ROM ${key} (${source})` : `shared directory ${key} (the files in ${path})`);
    return [];
  }
  if (!isOn(attached)) {
    dropped.push(`detached disk ${key} (${source})`);
    return [];
  }
  // A `dependent` volume is exported with its instance. Any other volume has an export of its own.
  const exportLocation = isOn(dependent)
    ? `backup/${key}/volume.img in the file of \`incus export\``
    : `backup/volume.img in the file of \`incus storage volume export ${pool} ${source}\``;
  dropped.push(
    ...unknownOptions(
      key,
      Object.keys(options),
      /^(?:type|source|path|pool|size|attached|dependent|io\.bus|boot\.priority)$/,
    ),
  );
  const nonRootPart =
    pool === undefined ? { key, path: source, where: `it was ${source}` } : { key, where: `it is ${exportLocation}` };
  return [
    {
      ...(isRootDisk(device) ? instanceFile(key, 'root.img') : nonRootPart),
      bus: BUSES.get(bus) ?? bus,
      format: 'raw',
    },
  ];
}

function nicOf([key, options]: Device, place: number, config: Settings, dropped: string[]): ForeignNic[] {
  const { hwaddr, network, parent, nictype = 'unknown', vlan, connected = 'true', attached = 'true' } = options;
  if (!isOn(connected) || !isOn(attached)) {
    dropped.push(`${key} (disconnected)`);
    return [];
  }
  dropped.push(
    ...unknownOptions(key, Object.keys(options), /^(?:type|name|hwaddr|network|parent|nictype|vlan|boot\.priority)$/),
  );
  const model = nictype === 'physical' || nictype === 'sriov' ? nictype : 'virtio';
  const link = network ?? parent ?? nictype;
  return [{ key, model, mac: hwaddr || config[`volatile.${key}.hwaddr`], link, vlan, place }];
}

/**
 * Whether the instance is a container. `config show` omits the type, so it is then inferred from keys that only
 * containers have.
 */
function isContainer(type: string | undefined, config: Settings): boolean {
  if (type) return type === 'container';
  return config['image.type'] === 'squashfs' || Object.keys(config).some((key) => key.startsWith('volatile.idmap.'));
}

/** Maps `image.os` to the type of guest. An empty name, BSD, pfSense, OPNsense and macOS are `other`. */
function guestOsOf(name = ''): ForeignVm['os'] {
  return /windows/i.test(name) ? 'windows' : /^$|bsd|sense|mac ?os|darwin/i.test(name) ? 'other' : 'linux';
}

/**
 * Parses the YAML of an instance. `directory` is where the file lies: the instance's other files are next to a
 * backup.yaml. Throws `UsageError`.
 */
export function readIncus(text: string, directory?: string): ForeignVm {
  const { container: instance, snapshots } = parse(text);
  const config = instance.expanded_config ?? instance.config;
  const devices = Object.entries(instance.expanded_devices ?? instance.devices).sort(([a], [b]) => (a < b ? -1 : 1));
  if (isContainer(instance.type, config)) throw containerError();
  checkArchitecture(instance.architecture);
  // Incus records each NIC's MAC as `volatile.NAME.hwaddr`, even if the NIC comes from a profile.
  const nicsWithMac = Object.keys(config).flatMap(
    (key) => /^volatile\.(.+)(?<!\.last_state(?:\.vf)?)\.hwaddr$/.exec(key)?.[1] ?? [],
  );
  const ofType = (wanted: string) => devices.filter(([, { type }]) => type === wanted);
  // Without `--expanded`, `config show` omits the devices of profiles. That shows as a missing root disk, or as MACs
  // without any NIC.
  if (!devices.some(isRootDisk) || (snapshots === undefined && nicsWithMac.length > 0 && ofType('nic').length === 0)) {
    throw new UsageError(`it lacks the devices of its profiles: ${ADVICE}`);
  }
  const [tpm] = ofType('tpm');
  const dropped = [
    ...(snapshots ?? []).map(({ name }) => `snapshot ${name}`),
    ...Object.keys(config)
      .filter((key) => !KNOWN_KEYS.test(key))
      .map((key) => (key.startsWith('raw.qemu') ? `${key} ${RAW_QEMU_NOTE}` : key)),
    ...nicsWithMac
      .filter((card) => !devices.some(([key]) => key === card))
      .map((card) => `${card} (only its MAC is here: if a profile has the NIC, ${ADVICE})`),
    ...devices.flatMap(([key, { type = '' }]) =>
      /^(?:disk|nic|none)$/.test(type) || key === tpm?.[0]
        ? []
        : `${type} ${key}${/^(?:usb|pci|gpu)$/.test(type) ? ` ${PASSTHROUGH_NOTE}` : ''}`,
    ),
  ];
  // Describes a file in the instance's directory. The output of `config show` (no `snapshots`) gives it no path.
  const instanceFile = (key: string, file: string): Part => ({
    key,
    path: snapshots && directory && join(directory, file),
    where: `it is ${file} in the instance's directory, and part of \`incus export\``,
  });
  const drives = ofType('disk').sort((a, b) => bootPriorityOf(b) - bootPriorityOf(a));
  const disks = drives.flatMap((one) => diskOf(one, instanceFile, dropped));
  const firstDiskPriority = Math.max(...drives.filter(([key]) => key === disks[0]?.key).map(bootPriorityOf));
  const uefi = isOn(config['security.secureboot'] || 'true') ? 'secure' : 'uefi';
  const os = guestOsOf(config['image.os']);
  const isBios = isOn(config['security.csm']);
  return {
    name: instance.name,
    vcpu: vcpuOf(config['limits.cpu'] || '1', dropped),
    memoryMib: memoryMibOf(config['limits.memory'] || '1GiB'),
    os,
    hasLocalTime: os === 'windows',
    firmware: isBios ? 'bios' : uefi,
    obeysKeys: !isBios,
    machine: 'q35',
    uuid: config['volatile.uuid'],
    disks,
    nics: ofType('nic').flatMap((one, place) => nicOf(one, place, config, dropped)),
    bootsFromNet: ofType('nic').some((nic) => bootPriorityOf(nic) >= firstDiskPriority),
    variables: isBios ? undefined : instanceFile('nvram', 'qemu.nvram'),
    tpm: tpm && instanceFile(tpm[0], `tpm.${tpm[0]}/tpm2-00.permall`),
    hadCloudInit:
      config['image.variant'] === 'cloud' ||
      drives.some(([, { source }]) => source === 'cloud-init:config') ||
      Object.keys(config).some((key) => /^cloud-init\.|^user\.(?:\w+-data|network-config)$/.test(key)),
    wasRunning: config['volatile.last_state.power'] === 'RUNNING' || isOn(instance.stateful),
    description: instance.description,
    isProtected: isOn(config['security.protection.delete']),
    dropped,
  };
}
