/** A repository on a server, and a host that uses it through n3x's driver. */
import { randomBytes, randomUUID } from 'node:crypto';
import { mkdir, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { Restic } from '@n3x/agent/backups/restic';
import { type ResticLimits, resticHost } from '@n3x/agent/backups/restic-host';
import { sampleImage, sampleManifest } from '@n3x/agent/backups/test-backups';
import { upload } from '@n3x/agent/backups/upload';
import { namesIn } from '@n3x/agent/base/files';
import { scratch } from '@n3x/agent/base/test-scratch';
import root, { type Test } from 'tap';
import { outputOf, run } from '../cluster.ts';
import { restics } from './programs.ts';
import { createRepository, PASSWORD } from './sealing.ts';
import type { Server, Teardown } from './servers.ts';

/** Bytes of one MiB. */
export const MIB = 1_048_576;
const RESTICS = restics();

/** Adds a test for each restic, which is then the one in PATH. */
export function withEachRestic(name: string, test: (t: Test) => Promise<void>, sinceMinor = 0): void {
  for (const { path, version } of RESTICS) {
    if (Number(version.split('.')[1]) < sinceMinor) continue;
    root.test(`${version}: ${name}`, async (t) => {
      const bin = await scratch(t);
      const before = process.env['PATH'];
      await symlink(path, join(bin, 'restic'));
      process.env['PATH'] = `${bin}:${before}`;
      try {
        await test(t);
      } finally {
        process.env['PATH'] = before;
      }
    });
  }
}

/** Puts a script in the place of restic, for a failure that the real one shows only after a race. */
export async function replaceRestic(t: Test, script: string): Promise<void> {
  const bin = await scratch(t);
  const before = process.env['PATH'];
  await writeFile(join(bin, 'restic'), `#!/bin/sh\nPATH='${before}'\n${script}\n`, { mode: 0o755 });
  process.env['PATH'] = `${bin}:${before}`;
  t.teardown(() => void Object.assign(process.env, { PATH: before }));
}

/** Moves the monotonic clock of this process ahead. */
export function skipMinutes(minutes: number): void {
  const now = performance.now.bind(performance);
  performance.now = () => now() + minutes * 60_000;
}

/** Runs `mount`, which needs root. */
export async function mount(...args: string[]): Promise<void> {
  await outputOf('mount', run('mount', args));
}

interface Options {
  /** The port of a relay. */
  readonly port?: number;
  /** Puts the repository on a disk of this size. */
  readonly diskMib?: number;
  /** Leaves the folder empty. */
  readonly isNew?: true;
}

/** Makes a repository. */
export async function openVault(t: Teardown, server: Server, { port, diskMib, isNew }: Options = {}) {
  const name = randomUUID();
  const path = server.pathOf(name);
  const home = join(server.directory, name);
  for (const directory of [path, home]) await mkdir(directory);
  if (diskMib !== undefined) {
    await mount('-t', 'tmpfs', '-o', `size=${diskMib}M`, 'vault', path);
    t.teardown(async () => void (await run('umount', ['--lazy', path])));
  }
  if (isNew !== true) await createRepository(path);
  const target = { name: 'vault', settings: { ...server.settingsFor(name, port), keyFile: join(home, 'key') } };
  await writeFile(target.settings.keyFile, PASSWORD);

  /** A start of n3xd. Starts with one name share their directory. */
  const start = (limits: Partial<ResticLimits> = {}, host = 'n1') => {
    const shared = resticHost(host, join(home, host), { log: () => undefined }, limits);
    return (signal = new AbortController().signal) => new Restic(target, shared, signal);
  };
  const restic = start()();

  /** Backs up random data, and returns the id. */
  const save = async (bytes = 1000, by = restic, stepBytes = 1024 * MIB): Promise<string> => {
    const mib = Math.ceil(bytes / MIB);
    const images = [await sampleImage(join(home, 'image'), mib, [{ offset: 0, data: randomBytes(bytes) }])];
    const { id } = await upload({
      restic: by,
      stage: join(home, 'stage'),
      manifest: sampleManifest(mib),
      images: async () => images,
      stepBytes,
      facts: { cluster: 'c', schedule: null },
      count: () => undefined,
    });
    return id;
  };

  /** The finished files in a folder of the repository. */
  const files = async (folder: string) => (await namesIn(join(path, folder))).filter(({ length }) => length === 64);
  return { path, home, target, start, restic, save, files };
}
