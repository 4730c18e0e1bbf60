/**
 * A guest that switches like NixOS, made from the Debian of `image.ts`. Its kernel, systemd, qemu-ga, store disk and overlay are
 * real, and so are n3x's scripts. Its units and its activation script are ours. `N3X_SWITCH_TO_CONFIGURATION` may name a build of
 * NixOS's program for Debian 13. Otherwise it gets a double. It needs erofs-utils and mtools.
 */
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { withAgent } from '@n3x/agent/drivers/guest-agent/port';
import type { VmView } from '@n3x/core/api/schemas';
import { nixValue } from '@n3x/core/base/nix-text';
import { run } from '../hosts/run-command.ts';
import { debianImage } from './image.ts';

const FOLDER = join(import.meta.dirname, 'like-nixos');
/** Time in ms for one script in an emulated guest on a busy machine. */
const SCRIPT_MS = 120_000;

const FLAWED_APPS: Readonly<Record<string, string>> = {
  bad: 'exit 1',
  cut: 'ip link set eth0 down\nexec sleep infinity',
};

/** A system. Beside `app.service`, it has an echo server on port 7, and `old.service`, which always fails: slowly, if `/run/slow` exists. */
export interface System {
  /** `app.service` writes this to `/run/app/version`. With `bad`, it fails. With `cut`, it takes the network down until the next boot. */
  readonly version: string;
  /** `disk`: a store disk. `image`: the same, but the host's store lacks the system. `host`: it shares that store. */
  readonly store?: 'disk' | 'image' | 'host';
  /** Whether its pre-switch check fails. */
  readonly refuses?: boolean;
  /** False for `restartIfChanged = false` on `app.service`. */
  readonly restarts?: boolean;
  readonly fstab?: string;
}

/** Writes the module of a system for `--module`, and returns its path. */
export async function writeSystem(directory: string, system: System): Promise<string> {
  const { version, store = 'disk', refuses = false, restarts = true, fstab = '' } = system;
  const disk = await debianImage();
  const { stdout: entry } = await run(['mtype', '-i', `${disk}@@1M`, '::loader/entries/debian.conf']);
  const text = (name: string) => readFile(join(FOLDER, name), 'utf8');
  const given = {
    disk,
    store,
    refuses,
    restarts,
    fstab,
    kernelParams: /^options (.*)$/m.exec(entry)?.[1]?.replace(' rw ', ' ') ?? '',
    init: await text('init.sh'),
    double: await text('switch.sh'),
    switcher: process.env['N3X_SWITCH_TO_CONFIGURATION'] ?? null,
    app: FLAWED_APPS[version] ?? `echo ${version} >/run/app/version\nexec sleep infinity`,
  };
  const path = join(directory, 'system.nix');
  await writeFile(path, `(\n${await text('module.nix')}) ${nixValue(given)}\n`);
  return path;
}

/** Runs a script in a guest through its agent, and returns its output. */
export async function inGuest({ name, status: { pid = 0 } }: VmView, script: string): Promise<string> {
  return await withAgent({ name, pid }, SCRIPT_MS, async (agent) => {
    const { output } = await agent.ended(await agent.start(script));
    return output.trim();
  });
}
