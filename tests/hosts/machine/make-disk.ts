/**
 * Makes the disk of a machine from the folder that is its root. With NixOS it has two partitions: the EFI system partition with the
 * boot loader, and the root. Without, it is one file system.
 */
import { copyFile, mkdir, readdir, rm, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { MachineBoot } from '../../nixos/settings.ts';
import { CHECKOUT } from '../host-root.ts';
import { must } from '../run-command.ts';
import { NEW_VARIABLES } from './boot.ts';

const INSTALL = fileURLToPath(new URL('install.sh', import.meta.url));
const MIB = 2 ** 20;
/** Size of the disk in MiB. It takes only the space that is written. */
const DISK = 8192;
/** Begin and size of the EFI system partition, in MiB. Each kernel version takes 17. */
const ESP_START = 1;
const ESP_SIZE = 512;
/** Where the root begins, in bytes. */
export const ROOT_START = (ESP_START + ESP_SIZE) * MIB;
const INSTALL_MS = 300_000;
/** Where a host has the files that it makes its kernel packages from. */
const KERNEL = 'opt/kernel';

/** Units that find nothing to do here, or only what is done when the disk is made. Each costs an emulated machine a third of a second. */
const LEFT_OUT = [
  ...['dev-mqueue.mount', 'sys-kernel-debug.mount', 'sys-kernel-tracing.mount', 'sys-kernel-config.mount'],
  ...['sys-fs-fuse-connections.mount', 'proc-sys-fs-binfmt_misc.automount', 'systemd-initctl.socket'],
  ...['modprobe@configfs.service', 'modprobe@fuse.service', 'modprobe@drm.service', 'modprobe@efi_pstore.service'],
  ...['kmod-static-nodes.service', 'systemd-modules-load.service', 'systemd-pstore.service'],
  ...['systemd-pcrphase.service', 'systemd-random-seed.service', 'systemd-remount-fs.service'],
  ...['systemd-journald-audit.socket'],
];

/** Gives a root what a machine needs there and a container does not. */
export async function finishRoot(root: string): Promise<void> {
  for (const unit of LEFT_OUT) await symlink('/dev/null', join(root, 'etc/systemd/system', unit));
  await must(['dropbearkey', '-t', 'ed25519', '-f', join(root, 'etc/host-key')]);
  await must(['chmod', '-R', 'go=', join(root, 'root')]);
  await must(['systemd-sysusers', `--root=${root}`]);
  // So systemd knows that nothing is left to do after an update of /usr.
  for (const folder of ['etc', 'var']) await writeFile(join(root, folder, '.updated'), '');
}

/** Makes the disk, and removes the folder. */
export async function makeDisk(root: string): Promise<void> {
  await must(['truncate', '-s', `${DISK}M`, `${root}.img`]);
  await must(['mkfs.ext4', '-q', '-b', '4096', '-m', '0', '-d', root, `${root}.img`]);
  await rm(root, { recursive: true });
}

/** Makes empty disks of these sizes in MiB, at most nine. The machine has them as `/dev/vdb` and on. */
export async function makeSpareDisks(root: string, sizesMib: readonly number[]): Promise<void> {
  for (const [i, mib] of sizesMib.entries()) await must(['truncate', '-s', `${mib}M`, `${root}.spare-${i + 1}.img`]);
}

/** File with the variables of a machine's firmware, which only a machine with a boot loader has. */
export function firmwareOf(root: string): string {
  return `${root}.variables`;
}

/** Puts the lab's kernel on a host, and says how NixOS boots it there. */
export async function kernelFor(root: string, directory: string): Promise<MachineBoot> {
  await mkdir(join(root, KERNEL), { recursive: true });
  for (const file of ['kernel', 'initrd']) await copyFile(join(directory, file), join(root, KERNEL, file));
  const kernelParams = ['console=ttyS0', 'mitigations=off', 'net.ifnames=0', 'systemd.show_status=error'];
  return {
    kernel: `/${KERNEL}/kernel`,
    initrd: `/${KERNEL}/initrd`,
    kernelParams: [...kernelParams, 'systemd.gpt_auto=no', 'root=/dev/vda2'],
  };
}

/** Installs the NixOS that is configured there with systemd-boot, makes the disk, and removes the folder. */
export async function installWithLoader(root: string): Promise<void> {
  const install = ['sh', INSTALL, root, CHECKOUT, process.execPath];
  await must(['unshare', '--mount', '--pid', '--fork', ...install], { timeoutMs: INSTALL_MS });
  const image = `${root}.img`;
  await must(['truncate', '-s', `${DISK}M`, image]);
  const partitions = `label: gpt\nstart=${ESP_START}MiB, size=${ESP_SIZE}MiB, type=uefi\ntype=linux\n`;
  await must(['sfdisk', '--quiet', image], { input: partitions });

  const sector = String((ESP_START * MIB) / 512);
  await must(['mkfs.vfat', '-F', '32', '-n', 'BOOT', '--offset', sector, image, String(ESP_SIZE * 1024)]);
  const boot = join(root, 'boot');
  const files = (await readdir(boot)).map((file) => join(boot, file));
  await must(['mcopy', '-s', '-i', `${image}@@${ESP_START * MIB}`, ...files, '::']);
  for (const file of files) await rm(file, { recursive: true });

  // The last MiB has the second partition table.
  const size = `${DISK - ESP_START - ESP_SIZE - 1}M`;
  const format = ['-q', '-b', '4096', '-m', '0', '-E', `offset=${ROOT_START}`, '-d', root];
  await must(['mkfs.ext4', ...format, image, size], { timeoutMs: INSTALL_MS });
  await rm(root, { recursive: true });
  await copyFile(NEW_VARIABLES, firmwareOf(root));
}
