/**
 * Keeps the flake sources that the cluster's log refers to in this host's Nix store, and looks up their latest versions
 * for the cluster. A pin is the exact version of one source. A source's role is `nixpkgs` or `microvm`.
 */

import { join } from 'node:path';
import { describeError, N3xError } from '@n3x/core/base/errors';
import { SOURCE_NAMES } from '@n3x/core/model/cluster/source-text';
import type { SourceRefs } from '@n3x/core/model/cluster/sources';
import { type Pin, SOURCE_ROLES, type SourceRole } from '@n3x/core/model/vm/built';
import { isPinned } from '@n3x/core/model/vm/flake-refs';
import type { Need } from '@n3x/core/model/vm/vm-pins';
import type { DriverVm, KeptSources } from '@n3x/core/ports/driver';
import type { JournalPort } from '@n3x/core/ports/journal';
import { mkdir } from '../base/disk.ts';
import { DriverFailure } from '../base/failure.ts';
import { BUILD_LOG, BuildLog } from './build-log.ts';
import { WrongHash } from './checked-export.ts';
import { storedSource } from './flake-lock.ts';
import { exactSources, resolveSource, type SourcesContext } from './guest-sources.ts';
import { Nix } from './nix-build.ts';
import { execWithLog, type NixCallContext, type NixOptions } from './nix-calls.ts';
import { SourceStore } from './source-store.ts';
import { fetchPath, type StorePeer } from './store-exchange.ts';

/** The flake output that each source must have, because guests are built with it. */
const REQUIRED_OUTPUT: Readonly<Record<SourceRole, string>> = {
  nixpkgs: 'lib.nixosSystem',
  microvm: 'nixosModules.microvm',
};

/** Time limit in ms for looking up one source for another host, which waits meanwhile. */
const LOOKUP_TIMEOUT_MS = 300_000;

/** The directory in which Nix runs and logs for work outside any VM's directory. VM names never begin with a dot. */
const DIRECTORY = '.sources';

/** How the keeper is set up. */
export interface KeeperOptions {
  readonly stateDir: string;
  readonly gcrootsDir: string;
  readonly journal: Pick<JournalPort, 'log'>;
  /** Hosts that may have a source of a VM. An empty name stands for the cluster. */
  readonly storePeers: (vm: string, path: string) => readonly StorePeer[];
  /** The host's present settings. */
  readonly settings: () => SourceRefs & { readonly nix: NixOptions };
  /** Rejects while the disk with the state directory is not mounted. */
  readonly checkStateDirectory: () => Promise<void>;
  /** Aborts when the driver closes. */
  readonly signal: AbortSignal;
}

/** References that a user has named. */
export type AskedSources = { readonly [Role in SourceRole]?: string | undefined };

/** The sources of one host. */
export class SourceKeeper {
  readonly store: SourceStore;
  readonly #options: KeeperOptions;
  /** The sources of the latest call of {@link keep} that the background work has not handled yet. */
  #next: KeptSources | undefined;
  #work: Promise<void> | undefined;

  constructor(options: KeeperOptions) {
    this.#options = options;
    this.store = new SourceStore(options.gcrootsDir);
  }

  /**
   * Returns the pins of a VM's sources, without a build. With `needs`, it resolves only those, and omits any that
   * cannot be read. Rejects with a `DriverFailure` or a system error.
   */
  async pinsOf(vm: DriverVm, signal: AbortSignal, needs?: readonly Need[]): Promise<Pin[]> {
    const context = await this.#context();
    if (needs === undefined) return (await exactSources(context, vm, signal)).pins;
    const pins: Pin[] = [];
    for (const need of needs) {
      const ref = need.role === undefined ? (need.ref ?? '') : context[need.role];
      const lookupSignal = AbortSignal.any([signal, AbortSignal.timeout(LOOKUP_TIMEOUT_MS)]);
      // One lookup serves several VMs, and any of them may be new. After a failure, their hosts try for themselves.
      const refresh = vm.rebuilds > 0 || (need.role === undefined && !isPinned(ref));
      try {
        pins.push({ ...need, ...(await resolveSource(context, vm, ref, refresh, lookupSignal)) });
      } catch (error) {
        signal.throwIfAborted();
        this.#options.journal.log('warn', 'nix.lookupFailed', { vm: vm.name, error: describeError(error) });
      }
    }
    return pins;
  }

  /** The latest versions of the named references, or of the host's own if none is named. Rejects with an `N3xError`. */
  async latest(asked: AskedSources, request: NixCallContext): Promise<{ [Role in SourceRole]?: Pin }> {
    const signal = AbortSignal.any([request.signal, this.#options.signal]);
    const found: { [Role in SourceRole]?: Pin } = {};
    try {
      const nix = new Nix(this.#options.settings().nix, execWithLog(request.log));
      const context = { ...(await this.#context()), nix };
      const refs = SOURCE_ROLES.some((role) => asked[role] !== undefined) ? asked : context;
      for (const role of SOURCE_ROLES) {
        const ref = refs[role];
        if (ref === undefined) continue;
        const pin = await resolveSource(context, { name: '' }, ref, true, signal);
        found[role] = pin;
        const nixpkgs = found.nixpkgs?.stored ?? context.nixpkgs;
        if (await nix.lacks(pin.stored ?? ref, REQUIRED_OUTPUT[role], nixpkgs, context.layout.directory(''), signal)) {
          throw new DriverFailure(
            'Unsupported',
            `${ref} is not ${SOURCE_NAMES[role]}: it has no ${REQUIRED_OUTPUT[role]}`,
            false,
          );
        }
      }
    } catch (error) {
      if (!(error instanceof DriverFailure)) throw error;
      throw new N3xError('N3X_REFUSED', `the cluster keeps its sources: ${error.message}`, { cause: error });
    }
    return found;
  }

  /**
   * Roots, copies and releases sources in the background. If it is called several times during that work, only the last
   * call takes effect.
   */
  keep(sources: KeptSources): void {
    if (this.#options.signal.aborted) return;
    this.#next = sources;
    this.#work ??= this.#run().finally(() => {
      this.#work = undefined;
    });
  }

  /** Resolves once the background work has ended. */
  async idle(): Promise<void> {
    await this.#work;
  }

  async #run(): Promise<void> {
    const { journal, signal } = this.#options;
    const pathsOf = (refs: readonly string[]) => new Set(refs.flatMap((stored) => storedSource({ stored }) ?? []));
    for (let next = this.#next; next !== undefined && !signal.aborted; next = this.#next) {
      this.#next = undefined;
      try {
        await this.store.keepOnly(pathsOf(next.keep));
        for (const path of pathsOf(next.copy)) {
          if (await this.store.hold(path, () => this.fetch('', path, signal))) continue;
          journal.log('warn', 'microvm.sourceNotCopied', { path });
        }
      } catch (error) {
        if (!signal.aborted) journal.log('warn', 'microvm.sourcesNotKept', { error: describeError(error) });
      }
    }
  }

  /** Fetches a store path of a VM from another host. Returns whether one had it. Nix runs in `directory`. */
  async fetch(vm: string, path: string, signal: AbortSignal, directory = '/'): Promise<boolean> {
    const { settings, storePeers, journal, gcrootsDir: spool } = this.#options;
    const onFailure = (from: string, error: unknown) =>
      error instanceof WrongHash
        ? journal.log('warn', 'nix.wrongHash', { path, from })
        : journal.log('info', 'nix.notCopied', { path, from, message: describeError(error) });
    const from = await fetchPath(
      path,
      storePeers(vm, path),
      { nix: settings().nix, directory, spool, onFailure },
      signal,
    );
    if (from !== undefined) journal.log('info', 'microvm.pathFetched', { ...(vm && { vm }), path, from });
    return from !== undefined;
  }

  async #context(): Promise<SourcesContext> {
    const { stateDir, settings, checkStateDirectory } = this.#options;
    await checkStateDirectory();
    const directory = join(stateDir, DIRECTORY);
    await mkdir(directory, { recursive: true });
    await BuildLog.rotate(join(directory, BUILD_LOG));
    const { nix, nixpkgs, microvm } = settings();
    return {
      nixpkgs,
      microvm,
      nix: new Nix(nix),
      sources: this.store,
      layout: { directory: () => directory },
      fetchPath: (vm, path, signal) => this.fetch(vm, path, signal),
    };
  }
}
