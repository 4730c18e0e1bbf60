/**
 * Finds the units that differ between two systems. NixOS links the unit file of a package as it is, and puts its own settings
 * and triggers into drop-ins. Mounts come from fstab. So the unit files alone would hide the riskiest changes.
 */

import { join } from 'node:path';
import { realpath } from '../../base/disk.ts';
import { namesIn, readIfThere, unlessMissing } from '../../base/files.ts';

const TYPES = 'service|socket|timer|path|mount|automount|swap|target|slice|scope';
const UNIT = new RegExp(`\\.(?:${TYPES})$`);
/**
 * Matches a directory of drop-ins: for one unit, for all units with a prefix like `user-.slice`, or for a whole type.
 */
const DROP_INS = new RegExp(`^((?:.*\\.)?(?:${TYPES}))\\.d$`);
const DEPENDENCIES = /\.(?:wants|requires|upholds)$/;

/** The text that defines each unit, mount or setting, by its display name. */
type Definitions = Map<string, string>;

/**
 * Lists the units that are new, removed or changed. File systems and systemd's own settings come first, user units
 * last.
 */
export async function changedUnits(before: string, after: string): Promise<string[]> {
  const readers = [
    (system: string) => fileSystems(system),
    (system: string) => managerSettings(system),
    (system: string) => readUnits(join(system, 'etc/systemd/system'), ''),
    (system: string) => readUnits(join(system, 'etc/systemd/user'), ' of users'),
  ];
  const changes: string[] = [];
  for (const read of readers) {
    const [old, next] = await Promise.all([read(before), read(after)]);
    for (const name of [...new Set([...old.keys(), ...next.keys()])].sort()) {
      const oldText = old.get(name);
      const newText = next.get(name);
      if (oldText !== newText)
        changes.push(oldText === undefined ? `${name} is new` : newText === undefined ? `${name} is removed` : name);
    }
  }
  return changes;
}

async function fileSystems(system: string): Promise<Definitions> {
  const found: Definitions = new Map();
  for (const line of (await textOf(join(system, 'etc/fstab'))).split('\n')) {
    const [device = '', path, type, options] = line.trim().split(/\s+/);
    if (path === undefined || device.startsWith('#')) continue;
    found.set(type === 'swap' ? `swap ${device}` : `mount ${path}`, `${device} ${type} ${options}`);
  }
  return found;
}

async function managerSettings(system: string): Promise<Definitions> {
  const path = join(system, 'etc/systemd/system.conf');
  return new Map([['systemd itself (system.conf)', `${await textOf(path)}${await dropIns(`${path}.d`)}`]]);
}

/**
 * Reads the units in a directory. A unit's text joins its file, its drop-ins and the lists that want it. Masked units
 * are left out. `suffix` is appended to each name.
 */
async function readUnits(directory: string, suffix: string): Promise<Definitions> {
  const found: Definitions = new Map();
  const masked: string[] = [];
  const add = (unit: string, text: string): void => {
    if (text !== '') found.set(`${unit}${suffix}`, `${found.get(`${unit}${suffix}`) ?? ''}${text}`);
  };
  for (const name of await namesIn(directory)) {
    const path = join(directory, name);
    const dropInTarget = DROP_INS.exec(name)?.[1];
    if (dropInTarget !== undefined) {
      add(UNIT.test(dropInTarget) ? dropInTarget : `every ${dropInTarget}`, await dropIns(path));
    } else if (DEPENDENCIES.test(name)) {
      // A unit that is newly wanted starts, although its file is the same.
      for (const unit of await namesIn(path)) add(unit, `\n${name}\n`);
    } else if (UNIT.test(name)) {
      if ((await unlessMissing(realpath(path))) === '/dev/null') masked.push(name);
      else add(name, await textOf(path));
    }
  }
  for (const unit of masked) found.delete(`${unit}${suffix}`);
  return found;
}

async function dropIns(directory: string): Promise<string> {
  const files = (await namesIn(directory)).filter((name) => name.endsWith('.conf'));
  return (await Promise.all(files.map((name) => textOf(join(directory, name))))).join('');
}

/** Reads a file. A missing file counts as empty, because a system may have dangling links. */
async function textOf(path: string): Promise<string> {
  return (await readIfThere(path)) ?? '';
}
