/** Looks for the files that guests need, and reads the overrides of their units. */

import { join } from 'node:path';
import { type Override, overrideSchema } from '@n3x/core/model/needs/setup';
import type { FoundNeeds, NeedsOrder } from '@n3x/core/ports/needs';
import { readdir, realpath, stat } from '../../base/disk.ts';
import { namesIn, readIfThere, unlessMissing } from '../../base/files.ts';
import { smallFilesIn } from '../../base/in-memory.ts';
import { isVacant } from '../microvm/place-state.ts';

/** The settings that give a guest something. microvm.nix's own drop-ins have none of them. */
const GIVING =
  /^\s*(ExecStartPre|ExecStartPost|(?:Load|Set)Credential(?:Encrypted)?|ImportCredential|EnvironmentFile|SupplementaryGroups|AmbientCapabilities|DeviceAllow|NetworkNamespacePath|Bind(?:ReadOnly)?Paths)\s*=\s*(\S.*)$/gm;
const SCRIPT_BYTES_MAX = 65_536;

export async function findPaths(paths: readonly string[]): Promise<FoundNeeds['paths']> {
  const stateOf = async (path: string): Promise<FoundNeeds['paths'][string]> => {
    const found = await stat(path);
    return found.isDirectory() && (await isVacant(await realpath(path))) ? 'empty' : 'filled';
  };
  // What n3xd cannot reach, a guest cannot either.
  const states = await Promise.all(paths.map((path) => stateOf(path).catch(() => 'missing' as const)));
  return Object.fromEntries(paths.map((path, at) => [path, states[at] ?? 'missing']));
}

/** Whether a command, or the script that it runs, names one of the taps. */
async function namesTap(command: string, taps: readonly string[]): Promise<boolean> {
  const program = /^[-@:+!"']*(\/[^\s"']+)/.exec(command)?.[1];
  const size = program === undefined ? undefined : (await stat(program).catch(() => undefined))?.size;
  const script =
    program !== undefined && size !== undefined && size <= SCRIPT_BYTES_MAX ? await readIfThere(program) : '';
  return `${command} ${script}`.split(/[^\w.-]+/).some((word) => taps.includes(word));
}

/** microvm.nix's handbook adds a line to `tap-up` that puts the tap into a bridge. */
export async function findNamedBridges(
  stateDir: string,
  { units }: NeedsOrder,
): Promise<NonNullable<FoundNeeds['namedBridges']>> {
  const found: Record<string, string[]> = {};
  for (const { vm } of units.filter(({ taps }) => taps.length > 0)) {
    const script = (await readIfThere(join(stateDir, vm, 'current/bin/tap-up'))) ?? '';
    const named = script.match(/(?<=\b(?:master|addif)\s+['"]?)[\w.-]+/g);
    if (named !== null) found[vm] = named;
  }
  return found;
}

async function overridesIn(text: string, unit: Override['unit'], taps: readonly string[]): Promise<Override[]> {
  const found: Override[] = [];
  for (const [, key = '', value = ''] of text.matchAll(GIVING)) {
    if (key.startsWith('Exec') && (await namesTap(value, taps))) continue;
    const credential =
      key === 'LoadCredential' && overrideSchema.safeParse({ unit, key, credential: value.trim() }).data;
    found.push(credential || { unit, key });
  }
  return found;
}

/** Returns a function for the paths of a unit's drop-ins, without n3x's own. It makes no call for a missing folder. */
async function dropInsOf(directory: string): Promise<(unit: string) => Promise<string[]>> {
  const listed = (await unlessMissing(readdir(directory, { withFileTypes: true }))) ?? [];
  const entries = new Map(listed.map((entry) => [entry.name, entry]));
  const files = await smallFilesIn(directory);
  return async (unit) => {
    const entry = entries.get(`${unit}.d`);
    if (entry === undefined) return [];
    const folder = join(directory, entry.name);
    // A link may lead to a disk.
    const names = (await (entry.isDirectory() ? unlessMissing(files.readdir(folder)) : namesIn(folder)))?.sort() ?? [];
    return names.filter((name) => name.endsWith('.conf') && !name.includes('n3x')).map((name) => join(folder, name));
  };
}

/** `directories` have the host's units. */
export async function findOverrides(
  directories: readonly string[],
  { units }: Pick<NeedsOrder, 'units'>,
): Promise<FoundNeeds['overrides']> {
  if (units.length === 0) return {};
  const finders = await Promise.all(directories.map(dropInsOf));
  const all: Record<string, Override[]> = {};
  for (const { vm, taps } of units) {
    const found: Override[] = [];
    for (const unit of overrideSchema.shape.unit.options) {
      for (const dropIns of finders) {
        for (const path of await dropIns(`${unit}@${vm}.service`))
          found.push(...(await overridesIn((await readIfThere(path)) ?? '', unit, taps)));
      }
    }
    all[vm] = [...new Map(found.map((one) => [JSON.stringify(one), one])).values()];
  }
  return all;
}
