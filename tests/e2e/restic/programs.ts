/** Finds the programs of these tests. As a script, it fails with the reason when none of them serves S3. */
import { spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { join } from 'node:path';

/** Where scripts/with-setup.sh puts what the system does not have. */
const OWN = join(import.meta.dirname, '../../../node_modules/.n3x-programs');
const SYSTEM = [...(process.env['PATH'] ?? '').split(':'), '/usr/sbin'];

function find(name: string, directories: readonly string[]): string | undefined {
  return directories.map((directory) => join(directory, name)).find((path) => existsSync(path));
}

/** The path of a server. Throws when it is missing. */
export function serverProgram(name: 'rclone' | 'sshd'): string {
  const path = find(name, [join(OWN, 'conda/bin'), ...SYSTEM, join(OWN, 'debian/usr/sbin')]);
  if (path === undefined) throw new Error(`${name} is missing: install it, or run this file with npm run test:system`);
  return path;
}

/** The restic of the system, the newest one if the setup has it, and those in `N3X_RESTICS`. */
export function restics(): { readonly path: string; readonly version: string }[] {
  const given = process.env['N3X_RESTICS']?.split(':') ?? [];
  const paths = [find('restic', SYSTEM) ?? 'restic', find('restic', [join(OWN, 'conda/bin')]) ?? [], given].flat();
  return paths.map((path) => {
    const version = /^restic \S+/.exec(spawnSync(path, ['version'], { encoding: 'utf8' }).stdout ?? '')?.[0];
    if (version === undefined) throw new Error(`${path} is no restic`);
    return { path, version };
  });
}

if (import.meta.main) {
  const rclone = find('rclone', [join(OWN, 'conda/bin'), ...SYSTEM]) ?? 'rclone';
  if (!spawnSync(rclone, ['serve', 's3', '--help'], { encoding: 'utf8' }).stdout?.includes('--auth-key')) {
    console.log('no rclone here serves S3: install rclone 1.65 or later, or micromamba');
    process.exitCode = 1;
  }
}
