/** Reads unit files and compares them, by the rules of NixOS's switch-to-configuration. */
import { existsSync, globSync, readFileSync, realpathSync } from 'node:fs';
import { join } from 'node:path';

/** Values by section and key. */
export type UnitFile = ReadonlyMap<string, ReadonlyMap<string, readonly string[]>>;

/** Keys of `[Unit]` that change nothing for a running unit. */
const WITHOUT_EFFECT = new Set([
  ...['X-Reload-Triggers', 'Description', 'Documentation', 'OnFailure', 'OnSuccess', 'OnFailureJobMode'],
  ...['IgnoreOnIsolate', 'StopWhenUnneeded', 'RefuseManualStart', 'RefuseManualStop', 'AllowIsolate'],
  ...['CollectMode', 'SourcePath'],
]);

function readInto(sections: Map<string, Map<string, string[]>>, text: string): void {
  let keys: Map<string, string[]> | undefined;
  for (const line of text.replaceAll('\\\n', ' ').split('\n')) {
    const section = /^\s*\[(.+)\]\s*$/.exec(line)?.[1];
    if (section !== undefined) {
      keys = section === 'Install' ? undefined : (sections.get(section) ?? new Map<string, string[]>());
      if (keys !== undefined) sections.set(section, keys);
      continue;
    }
    const [, key, value] = /^\s*([^#;=\s][^=]*?)\s*=\s*(.*?)\s*$/.exec(line) ?? [];
    if (keys === undefined || key === undefined || value === undefined) continue;
    keys.set(key, value === '' ? [] : [...(keys.get(key) ?? []), value]);
  }
}

/** A unit of one system. */
export interface FoundUnit {
  /** The file, which for an instance may be its template's. */
  readonly path: string;
  /** The path with the unit's own name. An instance has its own drop-ins there. */
  readonly own: string;
  /** Name without instance and type, to which `.socket` can be added. */
  readonly stem: string;
}

/** Where the units directories of two systems have a unit. Instances usually have the file of their template. */
export function locate(unit: string, before: string, after: string): { before: FoundUnit; after: FoundUnit } {
  const [, template, type] = /^(.*)@[^.]*\.(.*)$/.exec(unit) ?? [];
  const hasOwn = existsSync(join(before, unit)) || existsSync(join(after, unit));
  const file = template === undefined || hasOwn ? unit : `${template}@.${type}`;
  const stem = file.replace(/@?\.[a-z]*$/, '');
  const within = (directory: string): FoundUnit => ({ path: join(directory, file), own: join(directory, unit), stem });
  return { before: within(before), after: within(after) };
}

/** Whether a system has a unit there; a masked one counts as missing. */
export function isThere(path: string): boolean {
  return existsSync(path) && realpathSync(path) !== '/dev/null';
}

/** The drop-ins of a unit file. */
export function dropIns(path: string): string[] {
  return globSync(`${path}.d/*.conf`).sort();
}

/** A unit with everything that is added to it in `.d` directories. */
export function readUnit(path: string, own = path): UnitFile {
  const sections = new Map<string, Map<string, string[]>>();
  for (const file of [path, ...dropIns(path), ...(own === path ? [] : dropIns(own))])
    readInto(sections, readFileSync(file, 'utf8'));
  return sections;
}

/** A yes or no of a unit file. */
export function flag(unit: UnitFile, section: string, key: string, otherwise: boolean): boolean {
  const value = unit.get(section)?.get(key)?.at(-1);
  return value === undefined ? otherwise : ['1', 'yes', 'true', 'on'].includes(value);
}

/** What two unit files differ in, as `Section.Key`, without what has no effect. */
function differences(before: UnitFile, after: UnitFile): string[] {
  const found: string[] = [];
  for (const section of new Set([...before.keys(), ...after.keys()])) {
    const old = before.get(section);
    const next = after.get(section);
    for (const key of new Set([...(old?.keys() ?? []), ...(next?.keys() ?? [])])) {
      const isSame = JSON.stringify(old?.get(key)) === JSON.stringify(next?.get(key));
      if (!isSame) found.push(`${section}.${key}`);
    }
  }
  return found;
}

/** What a running unit needs when its file changes. */
export function compare(before: UnitFile, after: UnitFile): 'nothing' | 'reload' | 'restart' {
  const has = (unit: UnitFile, section: string, key: string): boolean => unit.get(section)?.has(key) === true;
  let needs: 'nothing' | 'reload' = 'nothing';
  for (const one of differences(before, after)) {
    const [section = '', key = ''] = one.split('.');
    const isReload =
      ((one === 'Unit.X-Reload-Triggers' || one === 'Service.ExecReload') && has(after, section, key)) ||
      (one === 'Mount.Options' && has(before, section, key) && has(after, section, key));
    if (isReload) needs = 'reload';
    else if (section !== 'Unit' || !WITHOUT_EFFECT.has(key)) return 'restart';
  }
  return needs;
}
