/**
 * Finds out what a new system changes on its host, and whether it needs a reboot. A live switch cannot replace the
 * kernel or the initrd, nor parts that switch-to-configuration refuses to replace.
 */

import { dirname, join } from 'node:path';
import { z } from 'zod';
import { realpath } from '../../base/disk.ts';
import { readIfThere, unlessMissing } from '../../base/files.ts';
import { packageChanges, packageOf } from './packages.ts';
import type { SystemPlaces } from './places.ts';
import { netboots } from './places.ts';
import { changedUnits } from './unit-differences.ts';

/** Longest description, in characters. */
export const CHANGES_LIMIT = 2048;
const inhibitorsSchema = z.record(z.string(), z.unknown());

async function linkTargetIn(system: string, name: string): Promise<string | undefined> {
  return await unlessMissing(realpath(join(system, name)));
}

async function textIn(system: string, name: string): Promise<string | undefined> {
  return (await readIfThere(join(system, name)))?.trim();
}

/**
 * Returns the version in a store path: `6.12.1` for `<store>/<hash>-linux-6.12.1/bzImage`. Without one, it returns
 * "another build".
 */
function versionAt(path: string | undefined): string {
  const found = path === undefined ? undefined : packageOf(path.endsWith('Image') ? dirname(path) : path);
  return found?.version ?? 'another build';
}

function versionChangeText(what: string, before: string | undefined, after: string | undefined): string {
  const oldVersion = versionAt(before);
  const newVersion = versionAt(after);
  return oldVersion === newVersion ? what : `${what} ${oldVersion} → ${newVersion}`;
}

/** Version of a system's kernel. Undefined when it has none. */
export async function kernelOf(system: string): Promise<string | undefined> {
  const kernel = await linkTargetIn(system, 'kernel');
  return kernel === undefined ? undefined : versionAt(kernel);
}

/** The parts of a new system that only a boot can start. Empty when it can be activated live. */
export async function rebootReasons(
  { booted, current }: Pick<SystemPlaces, 'booted' | 'current'>,
  to: string,
): Promise<string[]> {
  const reasons: string[] = [];
  if ((await netboots(to)) && (await realpath(booted)) !== (await realpath(to)))
    reasons.push('its image from the network');
  for (const [name, what] of [
    ['kernel', 'kernel'],
    ['initrd', 'initrd'],
    ['kernel-modules', 'kernel modules'],
    ['dtbs', 'device tree'],
  ] as const) {
    const before = await linkTargetIn(booted, name);
    const after = await linkTargetIn(to, name);
    if (before !== after) reasons.push(name === 'kernel' ? versionChangeText(what, before, after) : what);
  }
  if ((await textIn(booted, 'kernel-params')) !== (await textIn(to, 'kernel-params'))) {
    reasons.push('kernel parameters');
  }
  if ((await textIn(current, 'init-interface-version')) !== (await textIn(to, 'init-interface-version'))) {
    reasons.push('init');
  }
  return [...reasons, ...(await changedInhibitors(current, to))];
}

/**
 * Returns the switch inhibitors that differ between two systems: parts that NixOS refuses to replace while they run.
 */
async function changedInhibitors(current: string, to: string): Promise<string[]> {
  const [before, after] = await Promise.all(
    [current, to].map(async (system) => {
      const text = await textIn(system, 'switch-inhibitors');
      return text === undefined || text === '' ? {} : inhibitorsSchema.parse(JSON.parse(text));
    }),
  );
  if (before === undefined || after === undefined) return [];
  const differ = (name: string): boolean => JSON.stringify(before[name]) !== JSON.stringify(after[name]);
  return Object.keys(before).filter((name) => name in after && differ(name));
}

/** Joins as many items as fit into `limit` characters, and says how many more there are. */
function joinWithin(items: readonly string[], limit: number): string {
  const fitting: string[] = [];
  let length = 0;
  for (const item of items) {
    length += item.length + 2;
    if (length > limit) break;
    fitting.push(item);
  }
  const more = items.length - fitting.length;
  return more === 0 ? fitting.join(', ') : [...fitting, `${more} more`].join(', ');
}

/** What differs between two systems, as lines for people. */
export interface Differences {
  /** The change of systemd, with its old and new version. Empty when both systems have the same build. */
  readonly systemd: string;
  readonly units: readonly string[];
  readonly packages: readonly string[];
}

/**
 * Compares two systems. The closures are lists of store paths. Updates of the kernel and of systemd are left out of
 * `packages`, because they are reported separately.
 */
export async function compareSystems(
  before: string,
  after: string,
  closures: { readonly before: readonly string[]; readonly after: readonly string[] },
): Promise<Differences> {
  const old = await linkTargetIn(before, 'systemd');
  const systemd = await linkTargetIn(after, 'systemd');
  const packages = packageChanges(closures.before, closures.after);
  return {
    systemd: old === systemd ? '' : versionChangeText('systemd', old, systemd),
    units: await changedUnits(before, after),
    packages: packages.filter((text) => !/^(?:linux|systemd) .* → /.test(text)),
  };
}

/** Describes differences, the most important ones first. `reasons`: why they need a reboot. */
export function describeChanges({ systemd, units, packages }: Differences, reasons: readonly string[]): string {
  const parts: string[] = [];
  if (reasons.length > 0) parts.push(`needs a reboot: ${reasons.join(', ')}`);
  if (systemd !== '') parts.push(systemd);
  if (units.length > 0) parts.push(`units: ${joinWithin(units, CHANGES_LIMIT / 3)}`);
  const summary = parts.join('; ').slice(0, CHANGES_LIMIT / 2);
  if (packages.length === 0) return summary === '' ? 'only files differ, no packages' : summary;
  const start = summary === '' ? '' : `${summary}; `;
  // The 32 characters are reserved for the label and for "N more".
  return `${start}packages: ${joinWithin(packages, CHANGES_LIMIT - start.length - 32)}`;
}
