/** Flakes with configurations for the lab's hosts, and roots of hosts that are made from them. */
import { mkdir, readdir, readFile, readlink, rm, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { z } from 'zod';
import { type Base, type MachineBoot, type Settings, settingsSchema } from './settings.ts';

const FLAKE = join(import.meta.dirname, 'flake');
/** Where hosts have the package; its checkout is in `lib/n3x`. */
const PACKAGE = '/opt/n3x';
const UNITS = 'etc/systemd/system';
/** Where a host has the flake of the system that it was installed with. */
const INSTALLED = 'etc/nixos';
/** What all configurations for a host have in common, as a path below its root. */
export const BASE_FILE = `${INSTALLED}/base.json`;

/** Settings by the names of their hosts. */
export type Configurations = Readonly<Record<string, Settings>>;

/** Files of a flake, by their paths below the root of a host. `base` is the text of its `BASE_FILE`. */
async function flakeFiles(directory: string, base: string, hosts: Configurations): Promise<Record<string, string>> {
  const files: Record<string, string> = {};
  for (const file of await readdir(FLAKE)) files[`${directory}/${file}`] = await readFile(join(FLAKE, file), 'utf8');
  return {
    ...files,
    [`${directory}/base.json`]: base,
    [`${directory}/hosts.json`]: `${JSON.stringify(hosts, undefined, 2)}\n`,
  };
}

/** Files of a flake with these configurations, for a host whose `BASE_FILE` has the text `base`. It is `path:/srv/NAME` there. */
export async function offered(name: string, base: string, hosts: Configurations): Promise<Record<string, string>> {
  const checked = z.record(z.string(), settingsSchema).safeParse(hosts);
  if (!checked.success) {
    const [issue] = checked.error.issues;
    throw new Error(`the configuration ${name}: ${issue?.path.join('.')}: ${issue?.message}`);
  }
  return flakeFiles(`srv/${name}`, base, hosts);
}

/**
 * Makes a Debian host boot into NixOS. Its units and n3xd's configuration move into the flake in /etc/nixos. The host
 * builds that when it boots for the first time. `machine` says what a machine boots.
 */
export async function makeNixos(root: string, name: string, machine?: MachineBoot): Promise<void> {
  const units: Record<string, string> = {};
  const links: Record<string, string> = {};
  for (const entry of await readdir(join(root, UNITS), { recursive: true, withFileTypes: true })) {
    const path = join(entry.parentPath, entry.name);
    const unit = path.slice(join(root, UNITS).length + 1);
    if (entry.isSymbolicLink()) links[unit] = (await readlink(path)).replace(/^\/etc\/systemd\/system\//, '../');
    else if (entry.isFile()) units[unit] = await readFile(path, 'utf8');
  }
  // Other hosts of the lab do without it, but switch-to-configuration cannot.
  delete links['systemd-logind.service'];
  const settings = join(root, 'etc/n3x/n3xd.toml');
  const base: Base = {
    system: process.arch === 'arm64' ? 'aarch64-linux' : 'x86_64-linux',
    tools: `${PACKAGE}/lib/n3x/tests/nixos`,
    node: `${PACKAGE}/lib/node`,
    units,
    links,
    etc: {
      'n3x/n3xd.toml': (await readFile(settings, 'utf8')).replaceAll(`"${name}"`, '"@name@"'),
      'systemd/system.conf': await readFile(join(root, 'etc/systemd/system.conf'), 'utf8'),
    },
    ...(machine === undefined ? {} : { machine }),
  };
  await rm(join(root, UNITS), { recursive: true });
  await rm(settings);
  await mkdir(join(root, 'boot/loader'), { recursive: true });
  const files = await flakeFiles(INSTALLED, `${JSON.stringify(base, undefined, 2)}\n`, { [name]: {} });
  for (const [path, text] of Object.entries(files)) {
    await mkdir(dirname(join(root, path)), { recursive: true });
    await writeFile(join(root, path), text);
  }
}
