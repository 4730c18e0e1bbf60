/**
 * The units of microvm.nix's host module from its own source, where that is there: MICROVM_NIX names its folder, NIXPKGS_LIB
 * the folder of nixpkgs' `lib`.
 */
import { join } from 'node:path';
import { run } from './run-command.ts';

type Value = string | number | boolean;
type Settings = Readonly<Record<string, Value | readonly Value[]>>;

/** A unit as NixOS's `systemd.services` has it, as far as the host module uses that. */
interface ServiceOption {
  readonly description: string;
  readonly requires: readonly string[];
  readonly after: readonly string[];
  readonly before: readonly string[];
  readonly partOf: readonly string[];
  readonly unitConfig: Settings;
  readonly serviceConfig: Settings;
  readonly script: string;
  readonly restartIfChanged: boolean;
}

/** The lines of a unit file for these settings. */
export function lines(settings: Settings): string {
  return Object.entries(settings)
    .flatMap(([key, value]) =>
      [value].flat().map((one) => `${key}=${one === true ? 'yes' : one === false ? 'no' : one}\n`),
    )
    .join('');
}

/** Text of the unit file that NixOS would write, with a short script in its line of ExecStart. */
function unitFile({
  description,
  requires,
  after,
  before,
  partOf,
  unitConfig,
  serviceConfig,
  script,
  restartIfChanged,
}: ServiceOption): string {
  const commands = script.trim().split('\n').join('; ').replaceAll('$', '$$$$');
  return `[Unit]
${lines({ Description: description, Requires: requires, After: after, Before: before, PartOf: partOf, ...unitConfig })}
[Service]
X-RestartIfChanged=${restartIfChanged}
${lines(script === '' ? {} : { ExecStart: `/bin/sh -ec '${commands}'` })}${lines(serviceConfig)}`;
}

/** The unit files by their names; undefined where the sources are not named. Throws when they cannot be evaluated. */
export async function unitsFromSource(): Promise<Readonly<Record<string, string>> | undefined> {
  const { MICROVM_NIX: microvm, NIXPKGS_LIB: lib } = process.env;
  if (microvm === undefined || lib === undefined) return undefined;
  const file = join(import.meta.dirname, 'microvm-host.nix');
  const expression = `import ${file} { lib = import ${lib}; microvm = ${microvm}; }`;
  const { code, stdout, stderr } = await run(['nix-instantiate', '--eval', '--strict', '--json', '-E', expression]);
  if (code !== 0) throw new Error(`microvm.nix's host module cannot be evaluated: ${stderr}`);
  const services = Object.entries(JSON.parse(stdout) as Record<string, ServiceOption>);
  return Object.fromEntries(services.map(([name, service]) => [`${name}.service`, unitFile(service)]));
}

/** What has no say in how a unit behaves. */
const WORDS = new Set(['Description', 'SyslogIdentifier']);

/** The settings of a unit file, one `Key=value` for each value, sorted. */
function settingsOf(text: string): string[] {
  const settings: string[] = [];
  for (const line of text.split('\n')) {
    const [, key, value] = /^(\w+)=(.*)$/.exec(line) ?? [];
    if (key === undefined || value === undefined || WORDS.has(key)) continue;
    const isList = ['After', 'Before', 'Requires', 'PartOf'].includes(key);
    // Two scripts that do the same need not read the same.
    const told = value.replace(/\/bin\/sh -.*/, 'a script');
    for (const one of isList ? told.split(' ') : [told]) settings.push(`${key}=${one}`);
  }
  return settings.sort();
}

/** What two sets of unit files do differently, a line each. */
export function differences(
  ours: Readonly<Record<string, string>>,
  theirs: Readonly<Record<string, string>>,
): string[] {
  const found: string[] = [];
  for (const name of new Set([...Object.keys(ours), ...Object.keys(theirs)].filter((one) => one.includes('@')))) {
    const mine = settingsOf(ours[name] ?? '');
    const real = settingsOf(theirs[name] ?? '');
    for (const one of mine) if (!real.includes(one)) found.push(`${name}: only ours has ${one}`);
    for (const one of real) if (!mine.includes(one)) found.push(`${name}: only microvm.nix's has ${one}`);
  }
  return found;
}
