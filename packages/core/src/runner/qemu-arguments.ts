/**
 * QEMU's arguments for an image-based VM (qemu(1)). Paths are relative to the VM's state directory. Guests
 * name their devices by PCI address, so **these addresses must never change**. `device-config.ts` has more.
 */

import { DEVICES_FILE, sharedMemory } from '../guest/devices.ts';
import { BALLOON, PANIC_EVENTS, RARE_CARD_FEATURES } from '../guest/hardware.ts';
import { backend, type Port } from '../guest/interfaces.ts';
import { SECRETS_DISK } from '../guest/secrets.ts';
import { usedDevices } from '../model/device/device-uses.ts';
import { chipsetOf, versionRank } from '../model/host/qemu.ts';
import type { Boot } from '../model/vm/boot.ts';
import { CDROMS, EFI_VOLUME, isMachineVolume, VARIABLES_BYTES } from '../model/vm/boot-limits.ts';
import { FIRST_HARDWARE, PANIC_HARDWARE } from '../model/vm/hardware-revision.ts';
import { machineIdOf } from '../model/vm/machine-id.ts';
import type { Allocation, InlineSource, VmSpec, Volume } from '../model/vm/vm.ts';
import { diskSerial } from '../model/volume/hot-plug.ts';

/** A VM with all that the cluster has decided about its machine. */
export interface Machine {
  readonly name: string;
  readonly spec: VmSpec;
  readonly source: InlineSource;
  readonly boot: Boot;
  readonly allocation: Allocation;
  readonly machineType: string;
  /** Its hardware revision. */
  readonly hardware: number;
  /** cloud-init's instance id. The machine's UUID is derived from it, unless the spec sets one. */
  readonly instanceId: string;
  readonly isClone?: boolean;
}

/** An option and its value. The value may have variables of the runner's script, and no other special character. */
export type QemuOption = readonly [flag: string, value?: string];

/** Files in the VM's state directory. */
export const SEED_DIRECTORY = 'seed';
export const CONTROL_SOCKET = 'qmp.sock';
export const TPM_SOCKET = 'tpm.sock';
/**
 * Slots of the root bus. Disks use the PCI functions of two slots. `late` is the bridge for hot-plugged disks. Network
 * cards are where Proxmox has them on i440fx.
 */
const SLOTS = {
  vga: 2,
  usb: 3,
  agent: 4,
  rng: 5,
  scsi: 6,
  sata: 7,
  disks: 8,
  seed: 10,
  secrets: 11,
  vsock: 12,
  balloon: 27,
  watchdog: 28,
  late: 30,
  nics: 18,
};

/** The id of the thread that serves the disks on virtio and SCSI. */
export const IO_THREAD = 'n3x-io';
/** The id of the device by which a guest learns that its disks were restored or copied. Each start sets its value. */
export const GENERATION_DEVICE = 'generation';
/**
 * The default maximum of queues for a network card. Each queue takes a thread of the host, and more of them help only
 * routers.
 */
const DEFAULT_QUEUES_MAX = 8;

/** Returns `options`, or an empty string for the first hardware revision, which lacks them. */
function unlessFirstHardware({ hardware }: Machine, options: string): string {
  return hardware === FIRST_HARDWARE ? '' : options;
}

/** The number of queues of each network card on a tap. */
export function tapQueues({ boot, spec, hardware }: Machine): number {
  const hasSeveral = hardware !== FIRST_HARDWARE && boot.nic === 'virtio';
  return boot.netQueues ?? (hasSeveral ? Math.min(spec.vcpu, DEFAULT_QUEUES_MAX) : 1);
}

function slotAddress(slot: number): string {
  return `addr=0x${slot.toString(16)}`;
}

/** The id of a CD-ROM drive, and the link to its image. */
export function cdromNames(drive: number): { readonly id: string; readonly link: string } {
  return { id: `cdrom${drive}`, link: `cdrom${drive}.iso` };
}

/** The guest's disks, each with the serial number by which it finds them. */
export function disksOf({ volumes }: InlineSource): (Volume & { readonly serial: string })[] {
  return volumes.filter((one) => !isMachineVolume(one)).map((one) => ({ ...one, serial: diskSerial(one.name) }));
}

/** Returns the `bootindex` option for the device number `at` of this type. Empty if the boot order lacks the type. */
function bootIndex({ order }: Boot, device: Boot['order'][number], at: number): string {
  return order.includes(device) ? `,bootindex=${order.indexOf(device) * 100 + at + 1}` : '';
}

/**
 * Returns the address of one of the four positions on the chipset's IDE controller. Disks get the first two, and
 * CD-ROMs the others.
 */
function ideAddress({ machineType }: Machine, place: number): string {
  return chipsetOf(machineType) === 'q35' ? `bus=ide.${place}` : `bus=ide.${Math.floor(place / 2)},unit=${place % 2}`;
}

/** Returns the start of the `-device` value for the disk at position `place` on this bus. */
function diskDevice(machine: Machine, bus: Boot['diskBus'], place: number): string {
  switch (bus) {
    case 'virtio':
      return `virtio-blk-pci,${slotAddress(SLOTS.disks + Math.floor(place / 8))}.${place % 8},multifunction=on${unlessFirstHardware(machine, `,iothread=${IO_THREAD}`)}`;
    case 'scsi':
      return `scsi-hd,bus=scsi.0,scsi-id=${place}`;
    case 'sata':
      return `ide-hd,bus=sata.${place}`;
    case 'ide':
      return `ide-hd,${ideAddress(machine, place)}`;
  }
}

/**
 * Returns the `-drive` value for a volume. It sets the format, because otherwise a guest could write an image header
 * that names a file of the host.
 */
function driveOf(id: string, volume: string): string {
  return `id=${id},if=none,format=raw,discard=unmap,file=${volume}.img`;
}

/** A device for QEMU's `device_add`. */
type Device = { readonly id: string } & Readonly<Record<string, string>>;

/**
 * Returns the drive and the devices that hot-plug a volume into a running guest. At the guest's next start, the disk
 * gets its usual address.
 */
export function hotPlugDisk(
  source: InlineSource,
  { uid, name }: { readonly uid: string; readonly name: string },
  { options, hasIoThread }: { readonly options: readonly string[]; readonly hasIoThread: boolean },
): { drive: string; devices: Device[] } {
  const { serial = name, bus = source.boot?.diskBus } = disksOf(source).find((one) => one.name === name) ?? {};
  const disk = { id: `disk-${uid}`, drive: uid, serial };
  const onBridge = { bus: 'late', ...(hasIoThread && { iothread: IO_THREAD }) };
  const controller = { id: `scsi-${uid}`, driver: 'virtio-scsi-pci', ...onBridge };
  return {
    drive: [driveOf(uid, name), ...options].join(','),
    devices:
      bus === 'scsi'
        ? [controller, { ...disk, driver: 'scsi-hd', bus: `${controller.id}.0` }]
        : [{ ...disk, driver: 'virtio-blk-pci', ...onBridge }],
  };
}

function* driveAndDiskOptions(machine: Machine): Generator<QemuOption> {
  const { boot, source, spec } = machine;
  const used = { virtio: 0, scsi: 0, sata: 0, ide: 0 };
  for (const [at, { name, serial, bus = boot.diskBus }] of disksOf(source).entries()) {
    const place = used[bus]++;
    if (place === 0 && bus === 'scsi')
      yield [
        '-device',
        `virtio-scsi-pci,id=scsi,${slotAddress(SLOTS.scsi)}${unlessFirstHardware(machine, `,iothread=${IO_THREAD}`)}`,
      ];
    if (place === 0 && bus === 'sata') yield ['-device', `ahci,id=sata,${slotAddress(SLOTS.sata)}`];
    yield ['-drive', `${driveOf(`disk${at}`, name)}${unlessFirstHardware(machine, ',cache.direct=on')}`];
    yield [
      '-device',
      `${diskDevice(machine, bus, place)},drive=disk${at},serial=${serial}${bootIndex(boot, 'disk', at)}`,
    ];
  }
  for (let at = 0; at < CDROMS; at += 1) {
    const { id } = cdromNames(at);
    // The runner's script sets a shell variable, named like the drive, to the options of the inserted image.
    yield ['-drive', `id=medium${at},if=none,media=cdrom,readonly=on$${id}`];
    yield [
      '-device',
      `ide-cd,id=${id},${ideAddress(machine, 2 + at)},drive=medium${at}${bootIndex(boot, 'cdrom', at)}`,
    ];
  }
  // The seed is on virtio, because the kernels of cloud images may have no other driver. As a floppy, its file system
  // has no partition table.
  if (boot.cloudInit) {
    yield ['-drive', `id=seed,if=none,readonly=on,driver=vvfat,dir=${SEED_DIRECTORY},floppy=on,label=CIDATA`];
    yield ['-device', `virtio-blk-pci,${slotAddress(SLOTS.seed)},drive=seed,serial=n3x_seed`];
  }
  if (spec.secrets !== undefined) {
    yield ['-drive', `id=secrets,if=none,readonly=on,format=raw,file=${SECRETS_DISK}`];
    yield ['-device', `virtio-blk-pci,${slotAddress(SLOTS.secrets)},drive=secrets,serial=${SECRETS_SERIAL}`];
  }
}

/** The serial number of the disk with secrets. No volume can have it. */
export const SECRETS_SERIAL = 'n3x_secrets';

function* firmwareOptions({ firmware: kind, tpm }: Boot): Generator<QemuOption> {
  if (kind !== 'bios') {
    yield ['-drive', 'if=pflash,unit=0,format=raw,readonly=on,file=$firmware'];
    yield ['-drive', `if=pflash,unit=1,format=raw,size=${VARIABLES_BYTES},file=${EFI_VOLUME.name}.img`];
    // Remove UEFI's memory attribute protocol, with which older boot loaders crash (tianocore/edk2, issue 10918).
    yield ['-fw_cfg', 'name=opt/org.tianocore/UninstallMemAttrProtocol,string=y'];
  }
  // Only the firmware may write its keys.
  if (kind === 'secure') yield ['-global', 'driver=cfi.pflash01,property=secure,value=on'];
  if (tpm) {
    yield ['-chardev', `socket,id=swtpm,path=${TPM_SOCKET}`];
    yield ['-tpmdev', 'emulator,id=tpm,chardev=swtpm'];
    yield ['-device', 'tpm-tis,tpmdev=tpm'];
  }
}

function virtioCardOptions(machine: Machine, position: number, queues: number): string {
  const isMachineAtLeast = (version: string) => versionRank(machine.machineType) >= versionRank(version);
  const mtu = machine.allocation.addresses?.find((one) => one.position === position)?.mtu;
  const options = [
    ',rx_queue_size=1024',
    // Windows ignores the MTU that DHCP names.
    mtu === undefined ? '' : `,host_mtu=${mtu}`,
    ...Object.entries(RARE_CARD_FEATURES).map(([feature, version]) =>
      isMachineAtLeast(version) ? `,${feature}=off` : '',
    ),
  ];
  return `${queues > 1 ? `,mq=on,vectors=${2 * queues + 2}` : ''}${unlessFirstHardware(machine, options.join(''))}`;
}

function* networkOptions(machine: Machine, ports: readonly Port[]): Generator<QemuOption> {
  const { boot } = machine;
  const model = boot.nic === 'virtio' ? 'virtio-net-pci' : boot.nic;
  for (const [at, port] of ports.entries()) {
    // The card's ROM is iPXE. A guest must not boot what somebody on its network offers, unless its user wants that.
    const rom = bootIndex(boot, 'net', at) || ',romfile=';
    const queues = port.type === 'tap' ? tapQueues(machine) : 1;
    const options = boot.nic === 'virtio' ? virtioCardOptions(machine, at, queues) : '';
    yield ['-netdev', backend(port, machine, queues)];
    yield ['-device', `${model},${slotAddress(SLOTS.nics + at)},netdev=${port.id},mac=${port.mac}${rom}${options}`];
  }
  if (boot.firmware !== 'bios' && !boot.order.includes('net')) {
    for (const family of ['IPv4', 'IPv6']) yield ['-fw_cfg', `name=opt/org.tianocore/${family}PXESupport,string=no`];
  }
  // The sandbox forbids the start of the helper that connects a bridge.
  if (!ports.some(({ type }) => type === 'bridge'))
    yield ['-sandbox', 'on,obsolete=deny,elevateprivileges=deny,spawn=deny'];
}

/** The device through which a host reaches ssh in a guest on a network that the host is not on. */
export function vsockDevice({ allocation }: Machine): string {
  return `vhost-vsock-pci,${slotAddress(SLOTS.vsock)},guest-cid=${allocation.cid}`;
}

/**
 * Yields the devices and options that hardware revisions after the first add, apart from the options of disks and
 * network cards.
 */
function* newerHardwareOptions({ hardware, boot, machineType }: Machine): Generator<QemuOption> {
  if (hardware === FIRST_HARDWARE) return;
  yield ['-object', `iothread,id=${IO_THREAD}`];
  yield ['-device', `virtio-balloon-pci,${BALLOON},${slotAddress(SLOTS.balloon)}`];
  yield ['-device', `vmgenid,id=${GENERATION_DEVICE}`];
  // QEMU emulates the HPET timer outside of the kernel, which is costly. Only systems other than Linux and Windows may
  // need it.
  if (boot.os !== 'other') yield ['-machine', 'hpet=off'];
  // Windows has no driver for this watchdog.
  if (boot.os !== 'windows') yield ['-device', `i6300esb,${slotAddress(SLOTS.watchdog)}`];
  // A guest may choose the chipset's own watchdog, which machine types before 8.0 never let expire.
  if (chipsetOf(machineType) === 'q35') yield ['-global', 'ICH9-LPC.noreboot=off'];
  // After a reset within QEMU, nobody would learn that the guest had hung.
  yield ['-action', 'watchdog=pause'];
  // Windows must keep running after a blue screen, to write its memory dump.
  if (hardware < PANIC_HARDWARE || boot.os === 'windows') return;
  yield ['-device', `pvpanic,${PANIC_EVENTS}`];
  yield ['-action', 'panic=pause'];
}

/** All arguments but those of the processor. */
export function qemuOptions(machine: Machine, ports: readonly Port[]): QemuOption[] {
  const { name, spec, boot, machineType, instanceId } = machine;
  const powerDevice = chipsetOf(machineType) === 'q35' ? 'ICH9-LPC' : 'PIIX4_PM';
  return [
    ['-name', name],
    ['-machine', `${machineType}${boot.firmware === 'secure' ? ',smm=on' : ''}`],
    ['-uuid', boot.uuid ?? machineIdOf(instanceId)],
    // Windows uses at most two sockets.
    ['-smp', `sockets=1,cores=${spec.vcpu},threads=1`],
    ['-m', String(spec.memoryMib)],
    ['-rtc', `base=${boot.os === 'windows' ? 'localtime' : 'utc'},driftfix=slew`],
    ['-nodefaults'],
    ['-no-user-config'],
    ['-boot', 'strict=on,reboot-timeout=5000'],
    // A guest that sleeps would not answer a shutdown.
    ['-global', `${powerDevice}.disable_s3=1`],
    ['-global', `${powerDevice}.disable_s4=1`],
    ['-qmp', `unix:${CONTROL_SOCKET},server=on,wait=off`],
    ['-chardev', 'stdio,id=console,signal=off'],
    ['-serial', 'chardev:console'],
    ['-display', 'none'],
    // Otherwise one viewer could lock out all others.
    ['-vnc', 'unix:vnc.sock,share=ignore'],
    ['-device', `VGA,${slotAddress(SLOTS.vga)}`],
    ['-device', `qemu-xhci,${slotAddress(SLOTS.usb)}`],
    ['-device', 'usb-tablet'],
    ['-device', `virtio-serial-pci,${slotAddress(SLOTS.agent)}`],
    ['-chardev', 'socket,id=agent,path=agent.sock,server=on,wait=off'],
    ['-device', 'virtserialport,chardev=agent,name=org.qemu.guest_agent.0'],
    ['-device', `virtio-rng-pci,${slotAddress(SLOTS.rng)}`],
    // The root bus of q35 does not support hot-plug. With `shpc`, the firmware reserves resources for devices behind
    // the bridge.
    ['-device', `pci-bridge,id=late,chassis_nr=30,shpc=on,${slotAddress(SLOTS.late)}`],
    ...newerHardwareOptions(machine),
    ...firmwareOptions(boot),
    ...driveAndDiskOptions(machine),
    ...networkOptions(machine, ports),
    ...(machine.source.shares === undefined ? [] : sharedMemory(spec.memoryMib)),
    ...(usedDevices(spec).length === 0 ? [] : [['-readconfig', DEVICES_FILE] as const]),
  ];
}
