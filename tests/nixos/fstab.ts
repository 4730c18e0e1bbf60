/** What a switch does to the file systems of /etc/fstab. New ones are mounted when `local-fs.target` starts again. */
import { spawnSync } from 'node:child_process';
import type { UnitChanges } from './unit-changes.ts';

function entries(fstab: string): Map<string, { readonly what: string; readonly options: string }> {
  const lines = fstab.split('\n').filter((line) => line.trim() !== '' && !line.includes('#'));
  return new Map(
    lines.map((line) => {
      const [device, path = '', type, options = ''] = line.trim().split(/\s+/);
      return [path, { what: `${device} ${type}`, options }];
    }),
  );
}

/** Adds the jobs for the differences between two texts of fstab. */
export function collectMounts(changes: UnitChanges, before: string, after: string): void {
  const next = entries(after);
  for (const [path, { what, options }] of entries(before)) {
    const stays = next.get(path);
    if (stays?.what === what && stays.options === options) continue;
    const name = spawnSync('systemd-escape', ['--path', path], { encoding: 'utf8' }).stdout.trim();
    if (stays === undefined)
      changes.stop.add(`${name}.${options.includes('x-systemd.automount') ? 'automount' : 'mount'}`);
    else if (stays.what !== what && path !== '/' && path !== '/nix') changes.restart.add(`${name}.mount`);
    else if (stays.options !== options) changes.reload.add(`${name}.mount`);
    else changes.skip.add(`${name}.mount`);
  }
}
