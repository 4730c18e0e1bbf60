/** The boot loader of a host: systemd-boot or GRUB. In a container the last installed one boots the host. */
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { bootGrub, hasGrub, installGrub, removeGrub } from './grub.ts';
import { installLoader } from './real-loaders.ts';
import type { BuildSettings } from './settings.ts';
import { bootSystemdBoot, installSystemdBoot, removeSystemdBoot } from './systemd-boot.ts';

/** Installs the boot loader of `system`, which boots that by default: `system.build.installBootLoader`. */
export function install(system: string): void {
  const settings = JSON.parse(readFileSync(join(system, 'lab.json'), 'utf8')) as BuildSettings;
  if (settings.faults?.includes('loader-full') === true) throw new Error('[Errno 28] No space left on device: /boot');
  if (settings.netboots === true) return;
  if (settings.isMachine === true) {
    installLoader(settings.loader ?? 'systemd-boot', settings.grubDevice);
    if (settings.loader === 'grub') installGrub(system, settings);
    else installSystemdBoot(system, settings);
    // The files are on a FAT, which has no journal.
    execFileSync('sync', ['--file-system', '/boot']);
  } else if (settings.loader === 'grub') {
    installGrub(system, settings);
    removeSystemdBoot();
  } else {
    installSystemdBoot(system, settings);
    removeGrub();
  }
}

/** Boots the host. Gives the `init` that its kernel starts. */
export function boot(): string {
  return hasGrub() ? bootGrub() : bootSystemdBoot();
}
