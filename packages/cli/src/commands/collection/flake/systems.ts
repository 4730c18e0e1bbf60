/** Evaluates the derivations of guests, and caches their paths on disk. */

import { createHash } from 'node:crypto';
import { mkdir, readdir, readFile, rm, stat, utimes, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expression, nixString } from '@n3x/core/base/nix-text';
import { configurationPath, findGuest, guestName } from '@n3x/core/guest/flake-guest';
import { writeFlake } from '@n3x/core/guest/flake-writer';
import type { NixSystem } from '@n3x/core/model/names';
import { NEWEST_HARDWARE } from '@n3x/core/model/vm/hardware-revision';
import type { Allocation, InlineSource, VmSpec } from '@n3x/core/model/vm/vm';
import type { Terminal } from '../../../terminal/terminal.ts';
import type { Programs } from './programs.ts';

/** Maximum number of cached derivations. Beyond that, the least recently used half is deleted. */
const CACHE_ENTRIES_MAX = 4096;
const DERIVATION = /^\/\S+\.drv$/;
const RUNNER = 'config.microvm.declaredRunner.drvPath';
const OUTPUT = 'n3xDerivation';

/**
 * Returns a dummy allocation. It is the same in every evaluation, so that only a guest's sources affect its derivation.
 */
function dummyAllocation({ interfaces, forwards }: InlineSource): Allocation {
  return {
    cid: 3,
    macs: interfaces.map((_, at) => `02:00:00:00:00:0${at}`),
    interfaceNames: interfaces.map((_, at) => `n3x0x${at}`),
    hostPorts: forwards.map((_, at) => 20_000 + at),
  };
}

/**
 * Returns the files of a flake whose {@link OUTPUT} is the derivation of a guest's runner. A generated guest must name
 * its sources.
 */
function flakeOf(name: string, spec: VmSpec, system: NixSystem): Readonly<Record<string, string>> {
  const { source } = spec;
  if (source.kind === 'flake') {
    const { attribute } = source;
    const missing = nixString(`${attribute} names no guest: the host has no microvm.vms.${guestName(attribute, name)}`);
    // If the attribute leads to a host's configuration without the guest, the result has `guests`, and the flake
    // throws.
    const outputs = `{ self, it }:
      let found = (${findGuest(attribute, name)}) it.${configurationPath(attribute)};
      in { ${OUTPUT} = if found ? guests then throw ${missing} else found.${RUNNER}; }`;
    return { 'flake.nix': `{ inputs.it.url = ${nixString(source.ref)}; outputs = ${outputs}; }\n` };
  }
  const placeholders = { uid: 'compared', hardware: NEWEST_HARDWARE, nixpkgs: '', microvm: '' };
  const input = { ...placeholders, name, spec, system, allocation: dummyAllocation(source) };
  return writeFlake(input, { [OUTPUT]: expression(`inputs.self.nixosConfigurations.${nixString(name)}.${RUNNER}`) })
    .files;
}

/** Ignores errors of the file system, because the cache only saves time. */
function ignoreDiskError<Value>(work: Promise<Value>): Promise<Value | undefined> {
  return work.catch((error: unknown) => {
    if (error instanceof Error && 'errno' in error) return undefined;
    throw error;
  });
}

/** Evaluates the NixOS systems of guests to derivations, with a cache in the user's cache directory. */
export class Systems {
  /** The number of derivations that this instance has evaluated and added to the cache. */
  remembered = 0;
  readonly #programs: Programs;
  readonly #directory: string | undefined;

  constructor(programs: Programs, env: Terminal['env']) {
    const cache = env['XDG_CACHE_HOME'] || (env['HOME'] && join(env['HOME'], '.cache'));
    this.#programs = programs;
    this.#directory = cache ? join(cache, 'n3x/guests') : undefined;
  }

  /**
   * Returns the derivation of a guest's runner. The cache is used only with `isPinned`, which says that all references
   * of the spec name a commit or a hash. Rejects with `FlakeError`.
   */
  async derivation(name: string, spec: VmSpec, system: NixSystem, isPinned: boolean): Promise<string> {
    const files = flakeOf(name, spec, system);
    const key = createHash('sha256').update(JSON.stringify(files)).digest('hex');
    const directory = isPinned ? this.#directory : undefined;
    const cached = directory && (await ignoreDiskError(readCacheEntry(join(directory, key))));
    if (cached && DERIVATION.test(cached)) return cached;
    const found = String(await this.#programs.evaluate(files, OUTPUT, `the guest ${name}`));
    if (directory && (await ignoreDiskError(writeCacheEntry(directory, key, found)))) this.remembered += 1;
    return found;
  }
}

/** Reads a cache entry, and marks it as recently used. */
async function readCacheEntry(file: string): Promise<string> {
  const now = new Date();
  await utimes(file, now, now);
  return await readFile(file, 'utf8');
}

async function writeCacheEntry(directory: string, key: string, derivation: string): Promise<true> {
  await mkdir(directory, { recursive: true, mode: 0o700 });
  await writeFile(join(directory, key), derivation);
  const files = (await readdir(directory)).map((name) => join(directory, name));
  if (files.length <= CACHE_ENTRIES_MAX) return true;
  const withUseTimes = await Promise.all(files.map(async (file) => ({ file, usedMs: (await stat(file)).mtimeMs })));
  for (const { file } of withUseTimes.sort((a, b) => b.usedMs - a.usedMs).slice(CACHE_ENTRIES_MAX / 2))
    await rm(file, { force: true });
  return true;
}
