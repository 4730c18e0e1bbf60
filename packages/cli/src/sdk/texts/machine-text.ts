/** The machine of a VM in words. The web UI shows them too. */
import type { VmView } from '@n3x/core/api/schemas';
import type { Boot } from '@n3x/core/model/vm/boot';
import { hardwareOf, NEWEST_HARDWARE } from '@n3x/core/model/vm/hardware-revision';

/** The name of each firmware. */
export const FIRMWARE_NAMES = { bios: 'BIOS', uefi: 'UEFI', secure: 'UEFI with Secure Boot' } as const;

/** The name of each device that a firmware can boot from. */
export const BOOT_NAMES = { disk: 'Disk', cdrom: 'CD-ROM', net: 'Network' } as const;

/** Like `Disk, then CD-ROM`. */
export function bootOrderText(order: Boot['order']): string {
  return order.map((device) => BOOT_NAMES[device]).join(', then ');
}

/** The fields of `vm show` for an image-based VM. Without `wide`, only the CD-ROMs that it has. */
export function machineFields({ identity }: VmView, boot: Boot, wide = true): [string, string][] {
  const cdroms = boot.cdroms.map((image) => image ?? 'empty').join(', ');
  if (!wide) return [['CD-ROMs', cdroms]];
  const firmware = FIRMWARE_NAMES[boot.firmware];
  const devices = `${boot.diskBus} disks, ${boot.nic} network${boot.tpm ? ', TPM' : ''}`;
  return [
    ['Machine', `${identity?.machineType ?? boot.machine} for ${boot.os}, ${firmware}, ${devices}`],
    ['Boot order', boot.order.join(', ')],
    ['CD-ROMs', cdroms || 'none'],
    [
      'cloud-init',
      boot.cloudInit
        ? `on${boot.userData === undefined ? '' : ', with user-data'}${boot.passwordHash === undefined ? '' : ', with a password for root'}`
        : 'off',
    ],
  ];
}

const IO_NAMES = { 'direct-io': 'direct I/O', io_uring: 'io_uring', iothread: 'I/O thread', 'vhost-net': 'vhost-net' };

/**
 * The fields of `vm show` for the virtual hardware of a QEMU guest, and for the I/O features that its host uses.
 * Without `wide`, only what is unusual.
 */
export function hardwareFields(vm: VmView, wide = true): [string, string][] {
  const { source } = vm.spec;
  if (source.kind !== 'inline' || source.hypervisor !== 'qemu') return [];
  const { diskCache, diskMibPerSecond, diskIops, boot } = source;
  const revision = hardwareOf(vm);
  const upgrade = ` (\`n3xctl vm update ${vm.name} --hardware ${NEWEST_HARDWARE}\` upgrades it)`;
  const settings = [
    `revision ${revision}${revision < NEWEST_HARDWARE ? upgrade : ''}`,
    diskCache && `disk cache ${diskCache}`,
    diskMibPerSecond && `at most ${diskMibPerSecond} MiB/s`,
    diskIops && `at most ${diskIops} IOPS`,
    boot?.netQueues && `network queues: ${boot.netQueues}`,
  ];
  const isUsual = revision === NEWEST_HARDWARE && settings.filter(Boolean).length === 1;
  const { uses = [], fallbacks = [] } = vm.status.io ?? {};
  const fields: [string, string][] = [
    ['Hardware', isUsual && !wide ? '' : settings.filter(Boolean).join(', ')],
    ['Runs with', wide ? uses.map((one) => IO_NAMES[one]).join(', ') : ''],
    ['Slower I/O', fallbacks.join('; ')],
  ];
  return fields.filter(([, text]) => text !== '');
}

/** Whether `vm import` has made the image. It deletes such an image once the disk exists. */
export function isImported(image: string): boolean {
  return /^import-[0-9a-f]{10}-[0-9a-f]{6}-\d+$/.test(image);
}
