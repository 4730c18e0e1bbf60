/**
 * The real systemd-boot and GRUB of a machine. Debian's programs install them on its EFI system partition, which is /boot, with the
 * options that NixOS's own installers use.
 */
import { spawnSync } from 'node:child_process';
import { copyFileSync, existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import type { LoaderName } from './settings.ts';

const EFI_VARIABLES = '/sys/firmware/efi/efivars';
const LOADER_CONF = '/boot/loader/loader.conf';
const SYSTEMD_BOOT = '/boot/EFI/systemd/systemd-bootx64.efi';
const GRUB_STATE = '/boot/grub/state';

/** Runs a program; gives what it printed. */
function must(program: string, ...args: string[]): string {
  const { status, stdout } = spawnSync(program, args, { encoding: 'utf8', stdio: ['ignore', 'pipe', 'inherit'] });
  if (status !== 0) throw new Error(`${program} ${args.join(' ')}: exit ${status}`);
  return stdout.trim();
}

/**
 * Copies systemd-boot to where firmware looks on a disk that it does not know. A folder that becomes a disk later is no EFI system
 * partition yet, which bootctl insists on.
 */
function copyToNewDisk(): void {
  for (const copy of [SYSTEMD_BOOT, '/boot/EFI/BOOT/BOOTX64.EFI']) {
    mkdirSync(dirname(copy), { recursive: true });
    copyFileSync('/usr/lib/systemd/boot/efi/systemd-bootx64.efi', copy);
  }
}

/**
 * Installs the program of the boot loader if that is asked for. NixOS installs GRUB also when it was not there, and refuses to write
 * entries for a systemd-boot that was never installed.
 */
export function installLoader(loader: LoaderName, grubDevice?: string): void {
  const isWanted = process.env['NIXOS_INSTALL_BOOTLOADER'] === '1';
  if (loader === 'grub') {
    if (!isWanted && existsSync(GRUB_STATE)) return;
    const forUefi = ['--target=x86_64-efi', '--efi-directory=/boot', '--bootloader-id=NixOS-boot'];
    const target = grubDevice === undefined ? forUefi : ['--target=i386-pc', grubDevice];
    must('grub-install', '--recheck', '--boot-directory=/boot', ...target);
    writeFileSync(GRUB_STATE, 'grub\n');
    return;
  }
  if (isWanted) {
    if (existsSync(EFI_VARIABLES)) must('bootctl', '--esp-path=/boot', 'install');
    else copyToNewDisk();
  } else if (!existsSync(SYSTEMD_BOOT)) {
    throw new Error('systemd-boot was never installed: run `nixos-rebuild switch --install-bootloader`');
  }
  writeFileSync(LOADER_CONF, 'timeout 0\ndefault nixos-*\neditor 0\nconsole-mode keep\n');
}

/** Makes an entry of systemd-boot the default. As with NixOS, a failure is only told. */
export function setDefaultEntry(id: string): void {
  if (!existsSync(EFI_VARIABLES)) {
    // A new disk has no firmware yet. The file names its default until the next installation.
    writeFileSync(LOADER_CONF, readFileSync(LOADER_CONF, 'utf8').replace('nixos-*', id));
    return;
  }
  const { status } = spawnSync('bootctl', ['--esp-path=/boot', 'set-default', id], { stdio: 'inherit' });
  if (status !== 0) process.stderr.write('Failed to set the boot default, ignoring...\n');
}

/** GRUB's command that finds the file system of /boot. */
export function searchForBoot(): string {
  const device = readFileSync('/proc/self/mountinfo', 'utf8')
    .split('\n')
    .map((line) => line.split(' '))
    .find((fields) => fields[4] === '/boot')
    ?.at(-2);
  if (device === undefined) throw new Error('/boot is no separate file system');
  return `search --set=drive1 --fs-uuid ${must('blkid', '-s', 'UUID', '-o', 'value', device)}`;
}
