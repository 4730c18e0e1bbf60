/** Generations of the system profiles. Boot loaders have an entry for each. */
import { readdirSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';

const PROFILES = '/nix/var/nix/profiles';

/** How a system boots. */
export interface BootSpec {
  readonly init: string;
  readonly kernel: string;
  readonly initrd: string;
  readonly kernelParams: readonly string[];
  readonly label: string;
  readonly toplevel: string;
}

export interface Generation extends BootSpec {
  /** Empty for the system's own profile. */
  readonly profile: string;
  readonly number: number;
  /** Day on which it was made, like 2026-12-24. */
  readonly date: string;
}

/** Generations of one profile, oldest first, and at most `limit` of the newest ones. */
export function generationsOf(profile: string, limit: number): Generation[] {
  const folder = profile === '' ? PROFILES : join(PROFILES, 'system-profiles');
  const name = profile === '' ? 'system' : profile;
  const numbers = readdirSync(folder)
    .map((file) => (file.startsWith(`${name}-`) ? /^(\d+)-link$/.exec(file.slice(name.length + 1))?.[1] : undefined))
    .filter((number) => number !== undefined)
    .map(Number)
    .sort((a, b) => a - b);
  return numbers.slice(-limit).map((number) => {
    const link = join(folder, `${name}-${number}-link`);
    const date = statSync(link).ctime.toISOString().slice(0, 10);
    return { ...bootSpecOf(link), profile, number, date };
  });
}

/** What a system says about its boot. */
export function bootSpecOf(system: string): BootSpec {
  const { 'org.nixos.bootspec.v1': spec } = JSON.parse(readFileSync(join(system, 'boot.json'), 'utf8')) as {
    'org.nixos.bootspec.v1': BootSpec;
  };
  return spec;
}

/** Names of the profiles in `system-profiles`. */
export function otherProfiles(): string[] {
  try {
    return readdirSync(join(PROFILES, 'system-profiles')).filter((name) => !name.endsWith('-link'));
  } catch {
    // None was ever made.
    return [];
  }
}

/** Name of the copy of a kernel or initrd in /boot. */
export function copyOf(file: string): string {
  return file.slice('/nix/store/'.length).replaceAll('/', '-');
}
