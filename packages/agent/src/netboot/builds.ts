/** Evaluates and builds installers and classes with Nix. Methods reject with a `DriverFailure` or a system error. */

import { join } from 'node:path';
import { builtImageSchema } from '@n3x/core/model/netboot/boot-image';
import { builtInstallSchema, type DiskLayout, diskLayoutSchema } from '@n3x/core/model/netboot/install';
import type { NetbootBuild, NetbootOutcome } from '@n3x/core/ports/netboot';
import type { z } from 'zod';
import { readFile, realpath, rm } from '../base/disk.ts';
import { DriverFailure } from '../base/failure.ts';
import { namesIn } from '../base/files.ts';
import { HostConfiguration } from '../drivers/system/configuration.ts';
import { hostPlaces } from '../drivers/system/places.ts';
import type { NixCallContext } from '../nix/nix-calls.ts';
import type { BootServerHost } from './host.ts';

/** Names the modules that define a class, for the message about a configuration that lacks them. */
const CLASS_MODULE = 'a layout of n3x, or n3x.nixosModules.class';
/**
 * For each type of build: the attribute of the NixOS configuration to build (`part`), and the module that defines it.
 */
const PARTS = {
  image: { part: 'n3xImage', module: 'n3x.nixosModules.installer' },
  install: { part: 'n3xInstall', module: CLASS_MODULE },
} as const;

function parseOrThrow<T>(schema: z.ZodType<T>, value: unknown, what: string): T {
  const { data, error } = schema.safeParse(value);
  if (data !== undefined) return data;
  const [issue] = error?.issues ?? [];
  throw new DriverFailure('Unsupported', `n3x cannot use ${what}: ${issue?.path.join('.')}: ${issue?.message}`, false);
}

/** The builds of a boot server. Links in one folder keep them from garbage collection. */
export class NetbootBuilds {
  readonly directory: string;
  readonly #nix: HostConfiguration;

  constructor(host: Pick<BootServerHost, 'dataDir' | 'name' | 'nix'>) {
    this.directory = join(host.dataDir, 'netboot', 'builds');
    const places = { ...hostPlaces(host.dataDir), directory: this.directory };
    this.#nix = new HostConfiguration({ places, hostName: () => host.name, nix: () => host.nix() });
  }

  /** Locks the flake to its current revision, and returns it with the first of `configurations` that it defines. */
  async lock(
    ref: string,
    configurations: readonly string[],
    nix: NixCallContext,
  ): Promise<{ flake: string; name: string }> {
    const flake = await this.#nix.revision(ref, nix);
    return { flake, name: await this.#nix.choose(flake, configurations, nix) };
  }

  /** Evaluates the disk layout of a configuration, without building anything. */
  async layout(configuration: { flake: string; name: string }, nix: NixCallContext): Promise<DiskLayout> {
    const text = await this.#nix.ask(
      { ...configuration, part: 'n3xLayout', module: CLASS_MODULE },
      ['eval', '--json'],
      nix,
    );
    return parseOrThrow(diskLayoutSchema, JSON.parse(text), `the layout of ${configuration.name}`);
  }

  async build({ type, root, flake, configurations }: NetbootBuild, signal: AbortSignal): Promise<NetbootOutcome> {
    const name = await this.#nix.choose(flake, configurations, { signal });
    const link = join(this.directory, root);
    const args = ['build', '--print-build-logs', '--option', 'fsync-store-paths', 'true', '--out-link', link];
    await this.#nix.ask({ flake, name, ...PARTS[type] }, args, { signal });
    const path = await realpath(link);
    const found = { ...JSON.parse(await readFile(join(path, `${type}.json`), 'utf8')), path };
    const what = `the ${type} of ${name}`;
    if (type === 'image') return { type, built: parseOrThrow(builtImageSchema, found, what) };
    const { layout, ...built } = parseOrThrow(builtInstallSchema.extend({ layout: diskLayoutSchema }), found, what);
    return { type, built, layout };
  }

  /**
   * Removes every GC root that is not in `roots`, which leaves those builds to the garbage collector. Returns the names
   * in `roots` that do not exist.
   */
  async keep(roots: readonly string[]): Promise<string[]> {
    const found = await namesIn(this.directory);
    for (const name of found) {
      if (!roots.includes(name)) await rm(join(this.directory, name), { force: true });
    }
    return roots.filter((root) => !found.includes(root));
  }
}
