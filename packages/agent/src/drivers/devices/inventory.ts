/**
 * Checks mappings against the hardware and folders that a host has now. A mapping says which PCI hardware, USB device
 * or folder a device of the cluster means on one host. This changes nothing. Refusals are a `DriverFailure`.
 */
import type { HostDevices, MapRequest } from '@n3x/core/api/device-routes';
import { describeError } from '@n3x/core/base/errors';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { FUNCTIONS_MAX, folderSchema, type Mapping, type NamedMapping } from '@n3x/core/model/device/device';
import { isWithin, mappingOn, mappingText } from '@n3x/core/model/device/device-uses';
import { open, stat } from '../../base/disk.ts';
import { DriverFailure } from '../../base/failure.ts';
import { unlessMissing } from '../../base/files.ts';
import { withDeadline } from '../../base/waiting.ts';
import { type Hardware, readPci, readUsb } from '../host/hardware.ts';
import { type DeviceHost, whyNeeded } from './host-needs.ts';
import { realFolder } from './real-folder.ts';
import { findVirtiofsd } from './shares.ts';

/** Time limit in ms for a poll of a folder, whose disk or server may hang. */
const FOLDER_TIMEOUT_MS = 5_000;

function refuse(message: string): never {
  throw new DriverFailure('DeviceUnusable', message, true);
}

/** The mappings of one host. */
export function mappingsOf(state: ClusterState, host: string): NamedMapping[] {
  return [...state.table('device').all()].flatMap((device) => {
    const mapping = mappingOn(device, host);
    return mapping === undefined ? [] : { ...mapping, name: device.name };
  });
}

/** Whether a mapping names this hardware. */
export function matches(mapping: Mapping, { type, address, id, serial }: Hardware): boolean {
  if (mapping.type === 'pci') return mapping.functions.some((one) => one.address === address);
  return (
    mapping.type === 'usb' &&
    type === 'usb' &&
    mapping.id === id &&
    (mapping.port === address || mapping.serial === serial)
  );
}

/** The hardware of a host at one moment. */
export class Inventory {
  readonly #host: DeviceHost;
  readonly #hardware: readonly Hardware[];
  readonly #listHint: string;

  private constructor(host: DeviceHost, all: readonly Hardware[]) {
    this.#host = host;
    this.#hardware = all;
    this.#listHint = `see \`n3xctl host devices ${host.name}\``;
  }

  static async read(host: DeviceHost): Promise<Inventory> {
    return new Inventory(host, [...(await readPci(host.root)), ...(await readUsb(host.root))]);
  }

  /** Returns the given hardware, followed by all other hardware in its IOMMU groups. */
  #withIommuGroups(some: readonly Hardware[]): Hardware[] {
    const sharesGroup = (one: Hardware) => one.group !== null && some.some(({ group }) => group === one.group);
    return [...some, ...this.#hardware.filter((one) => !some.includes(one) && sharesGroup(one))];
  }

  /** Returns why no VM may have this hardware, or null if one may. */
  async #refusal(hardware: Hardware): Promise<string | null> {
    for (const one of this.#withIommuGroups([hardware])) {
      const why = await whyNeeded(this.#host, one);
      if (why !== undefined) return one === hardware ? why : `shares its IOMMU group with ${one.address}, which ${why}`;
    }
    return hardware.type === 'pci' && hardware.group === null ? 'has no IOMMU group' : null;
  }

  /** Resolves a folder to its real path, and checks that it lies within a share root. */
  async #folder(path: string): Promise<string> {
    const { name, shareRoots } = this.#host;
    const resolve = (one: string) => realFolder(one, shareRoots);
    const inspect = async (): Promise<string> => {
      const real = await resolve(path);
      if (real === undefined) refuse(`${name} has no folder ${path}: create it, or mount its disk`);
      const what = real === path ? path : `${path} leads to ${real}, which`;
      if (!folderSchema.safeParse(real).success) refuse(`${what} has a name that n3x cannot share`);
      // Another root may hang, so its links are only followed if that is needed.
      if (shareRoots.some((root) => isWithin(real, root))) return real;
      for (const root of shareRoots) if (isWithin(real, (await resolve(root)) ?? root)) return real;
      refuse(
        `${what} is outside the folders that ${name} shares (${shareRoots.join(', ') || 'none'}): add it to shares.roots in the configuration of ${name}`,
      );
    };
    return await withDeadline(inspect(), FOLDER_TIMEOUT_MS, `checking the folder ${path} of ${name}`, () => undefined);
  }

  /**
   * Checks that a file is a readable option ROM. The guest can read its ROM, so no other file of the host may pass for
   * one.
   */
  async #checkRom(path: string): Promise<void> {
    const { name } = this.#host;
    const found = await unlessMissing(stat(path), 'ENOTDIR');
    if (found?.isFile() !== true) refuse(`${name} has no file ${path}: put the ROM there`);
    if ((found.mode & 0o004) === 0) refuse(`QEMU may not read ${path} on ${name}: give it the mode 0644`);
    await using file = await open(path, 'r');
    const { buffer } = await file.read(Buffer.alloc(2), 0, 2, 0);
    if (buffer.readUInt16BE() !== 0x55aa)
      refuse(`${path} on ${name} is not an option ROM: name a file that begins with the bytes 55 aa`);
  }

  /** Refuses a PCI mapping if other hardware is now at its addresses, or if its IOMMU group has gained a function. */
  #refuseChanged(mapping: NamedMapping & { readonly type: 'pci' }, found: readonly Hardware[]): void {
    const { name } = this.#host;
    const remapHint = `${this.#listHint}, and map it again with \`n3xctl device create ${mapping.name} --replace\``;
    for (const { address, id } of mapping.functions) {
      const now = found.find((one) => one.address === address);
      if (now?.id !== id) refuse(`${name} has ${now?.id ?? 'nothing'} at ${address} instead of ${id}: ${remapHint}`);
    }
    const [added] = this.#withIommuGroups(found).slice(found.length);
    if (added !== undefined) refuse(`its IOMMU group on ${name} also has ${added.address}: ${remapHint}`);
  }

  /**
   * Checks that a VM may have a mapping now, and returns its hardware. A folder has none. The mappings in `others` must
   * not overlap it.
   */
  async check(mapping: NamedMapping, others: readonly NamedMapping[] = []): Promise<Hardware[]> {
    const { name } = this.#host;
    if (mapping.type === 'folder') {
      const real = await this.#folder(mapping.path);
      if (real !== mapping.path)
        refuse(`${mapping.path} on ${name} leads to ${real}: remove the link, or map that folder`);
      await findVirtiofsd(name);
      return [];
    }
    if (mapping.type === 'pci' && mapping.rom !== undefined) await this.#checkRom(mapping.rom);
    const found = this.#hardware.filter((one) => matches(mapping, one));
    if (mapping.type === 'pci') this.#refuseChanged(mapping, found);
    else if (found.length === 0) refuse(`${name} has no ${mappingText(mapping)}: plug it in, or ${this.#listHint}`);
    else if (found.length > 1) refuse(`${name} has ${mappingText(mapping)} more than once: map it by its port`);
    // Check first the function that the user has named, so that a refusal begins with it.
    const isNamed = ({ address }: Hardware) =>
      Number(mapping.type === 'pci' && address === mapping.functions[0]?.address);
    for (const one of found.toSorted((a, b) => isNamed(b) - isNamed(a))) {
      const why = await this.#refusal(one);
      const needsIommu = one.type === 'pci' && one.group === null;
      const advice = needsIommu
        ? 'PCI devices need VT-d or AMD-Vi in the firmware, and on Intel intel_iommu=on'
        : `choose another device, ${this.#listHint}`;
      if (why !== null) refuse(`${one.address} of ${name} ${why}: ${advice}`);
      const other = others.find((its) => this.touches(its, one));
      if (other !== undefined)
        refuse(`${one.address} of ${name} overlaps the device ${other.name}: use that device, or delete it first`);
    }
    return found;
  }

  /** Whether a mapping has this hardware, its controller, or something that is plugged into it. */
  touches(mapping: Mapping, { path }: Hardware): boolean {
    return this.#hardware.some(
      (one) => matches(mapping, one) && (isWithin(one.path, path) || isWithin(path, one.path)),
    );
  }

  /** Builds the mapping for a request. The result still needs {@link check}. */
  async resolve({ pci, rom, usb, serial, folder }: MapRequest): Promise<Mapping> {
    const host = this.#host.name;
    if (folder !== undefined) return { type: 'folder', host, path: await this.#folder(folder) };
    if (pci !== undefined) {
      const fullAddress = /^\w{4}:/.test(pci) ? pci : `0000:${pci}`;
      const functions = this.#withIommuGroups(this.#hardware.filter(({ address }) => address.startsWith(fullAddress)));
      if (functions.length === 0) refuse(`${host} has no PCI device ${fullAddress}: ${this.#listHint}`);
      if (functions.length > FUNCTIONS_MAX)
        refuse(
          `the IOMMU group of ${fullAddress} has more than ${FUNCTIONS_MAX} functions: try another slot of ${host}`,
        );
      return {
        type: 'pci',
        host,
        functions: functions.map(({ address, id }) => ({ address, id })),
        ...(rom && { rom }),
      };
    }
    // `usb` is either a vendor and product id, or a port.
    const found = this.#hardware.filter(
      (one) => one.type === 'usb' && (one.id === usb || one.address === usb) && one.serial === (serial ?? one.serial),
    );
    const [first, second] = found;
    if (first === undefined)
      refuse(
        `${host} has no USB device ${usb}${serial ? ` with serial ${serial}` : ''}: plug it in, or ${this.#listHint}`,
      );
    if (second !== undefined) {
      refuse(
        `${host} has ${usb} at the ports ${found.map(({ address }) => address).join(' and ')}: name the port with --usb, or a unique --serial`,
      );
    }
    // Recognise the device by its serial number, unless it has none or the user has named its port.
    const key = first.serial === null || first.address === usb ? { port: first.address } : { serial: first.serial };
    return { type: 'usb', host, id: first.id, ...key };
  }

  /** Returns the mappings with which no VM could start, each with the reason. */
  async problems(mappings: readonly NamedMapping[]): Promise<HostDevices['problems']> {
    const problems = mappings.map((one) =>
      this.check(one).then(
        () => [],
        (error) => [{ device: one.name, message: describeError(error) }],
      ),
    );
    return (await Promise.all(problems)).flat();
  }

  /** Builds the list of the host's hardware that users see. */
  async view(mappings: readonly NamedMapping[]): Promise<HostDevices> {
    const items: HostDevices['items'] = [];
    for (const one of this.#hardware) {
      const { class: _class, path: _path, node: _node, ...shown } = one;
      items.push({
        ...shown,
        refusal: await this.#refusal(one),
        device: mappings.find((its) => matches(its, one))?.name ?? null,
      });
    }
    return {
      host: this.#host.name,
      items,
      shareRoots: [...this.#host.shareRoots],
      problems: await this.problems(mappings),
    };
  }
}
