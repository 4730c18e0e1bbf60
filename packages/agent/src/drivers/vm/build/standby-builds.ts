/**
 * Builds runners in advance: for a standby host, which must not copy a runner from an agent, and for a Git commit that
 * the cluster is about to apply. Each VM has a directory below `.standby` in the state directory, with the log of its
 * build and the result. The standby driver owns the garbage collection roots.
 */

import { join } from 'node:path';
import { parseJson } from '@n3x/core/base/json';
import { builtSchema } from '@n3x/core/model/vm/built';
import { evaluatedSchema } from '@n3x/core/model/vm/revision';
import type { DriverVm } from '@n3x/core/ports/driver';
import { z } from 'zod';
import { writeFileAtomically } from '../../../base/atomic-file.ts';
import { mkdir, rm, stat } from '../../../base/disk.ts';
import { exists } from '../../../base/files.ts';
import { ROOTS } from '../../../nix/nix-build.ts';
import { Layout } from '../../microvm/layout.ts';
import type { MadeRunner } from './vm-builder.ts';

const RESULT_FILE = 'result.json';
/** `claimed` is the runner that the cluster's log names, and that this host's own build replaces. */
const resultSchema = z.object({ claimed: z.string(), built: builtSchema, resources: evaluatedSchema.exactOptional() });
/**
 * Time in ms for which a build that is no longer wanted keeps its directory. The next attempt may need it, and the user
 * may want its log.
 */
const KEEP_MS = 3_600_000;
/** Tells `Layout.remove` to delete all files. That is safe, because no guest has ever run in these directories. */
const EVERYTHING = ['.'];

/** What these builds need. */
export interface StandbyBuildsOptions {
  readonly stateDir: string;
  /** Rejects while the disk with the state directory is not mounted. */
  readonly checkStateDirectory: () => Promise<void>;
  /** Builds a VM in {@link StandbyBuilds.layout}. */
  readonly make: (vm: DriverVm, signal: AbortSignal) => Promise<MadeRunner>;
}

/** The builds of one host. */
export class StandbyBuilds {
  readonly layout: Layout;
  readonly #options: StandbyBuildsOptions;

  constructor(options: StandbyBuildsOptions) {
    const stateDir = join(options.stateDir, '.standby');
    this.layout = new Layout({ stateDir, gcrootsDir: join(stateDir, '.links'), owner: undefined });
    this.#options = options;
  }

  /**
   * Builds this host's own runner in place of `claimed`, the one that the cluster's log names, and returns its store
   * path. `hold` is called with that path while it still has a garbage collection root.
   */
  async build(
    vm: DriverVm,
    claimed: string,
    signal: AbortSignal,
    hold?: (runner: string) => Promise<void>,
  ): Promise<string> {
    await this.#options.checkStateDirectory();
    await mkdir(this.layout.directory(vm.name), { recursive: true });
    try {
      const made = await this.#options.make(vm, signal);
      await hold?.(made.built.runner);
      await writeFileAtomically(this.layout.path(vm.name, RESULT_FILE), JSON.stringify({ ...made, claimed }), 0o644);
      return made.built.runner;
    } finally {
      await rm(this.layout.path(vm.name, ROOTS), { recursive: true, force: true });
    }
  }

  /** Returns the result of an earlier {@link build} for `claimed`, if it is still in the store. */
  async find(name: string, claimed: string): Promise<MadeRunner | undefined> {
    const result = await this.#read(name);
    return result?.claimed === claimed && (await exists(`${result.built.runner}/bin/microvm-run`)) ? result : undefined;
  }

  /** Returns the runner in the cluster's log that this host's `runner` replaces, or else `runner` itself. */
  async claimedRunnerOf(name: string, runner: string): Promise<string> {
    const result = await this.#read(name);
    return result?.built.runner === runner ? result.claimed : runner;
  }

  async #read(name: string): Promise<z.infer<typeof resultSchema> | undefined> {
    // An unreadable file counts as missing, and the VM is then built again.
    const text = await this.layout.readFile(name, RESULT_FILE).catch(() => undefined);
    return resultSchema.safeParse(parseJson(text ?? '')).data;
  }

  /** Forgets the build of a VM. */
  async forget(name: string): Promise<void> {
    if ((await this.layout.names()).includes(name)) await this.layout.remove(name, EVERYTHING);
  }

  /** Forgets the builds that `isKept` does not want and that have not changed for `ageMs`. */
  async keepOnly(isKept: (name: string) => boolean, ageMs = KEEP_MS): Promise<void> {
    for (const name of await this.layout.names()) {
      if (isKept(name) || Math.abs(Date.now() - (await stat(this.layout.directory(name))).mtimeMs) < ageMs) continue;
      await this.layout.remove(name, EVERYTHING);
    }
  }
}
