/**
 * Holds runners in this host's Nix store in advance: those of other hosts' VMs, and those built from commits that are
 * not deployed yet. Each is a link, `<gcroots>/.standby/<vm>`, that Nix has as a GC root. The links are the only
 * record, except that `builds` records the runners that this host has built itself.
 */

import { join } from 'node:path';
import { describeError } from '@n3x/core/base/errors';
import { CANCELLED, type DriverOutcome, type DriverVm } from '@n3x/core/ports/driver';
import type { JournalPort } from '@n3x/core/ports/journal';
import {
  type HeldRunner,
  isBuiltAhead,
  NOT_BUILT,
  NOT_COPIED,
  type StandbyAction,
  type StandbyPort,
} from '@n3x/core/ports/standby';
import { mkdir, open, readdir, readlink, rm } from '../../base/disk.ts';
import { DriverFailure } from '../../base/failure.ts';
import { exists } from '../../base/files.ts';
import { Watcher } from '../../base/watcher.ts';
import type { NixOptions } from '../../nix/nix-calls.ts';
import {
  addRoot,
  askSizes,
  type Closure,
  copyMissing,
  isRunnerPath,
  missingPaths,
  type StoreOptions,
  type StorePeer,
  sizesOf,
} from '../../nix/store-exchange.ts';
import type { StandbyBuilds } from '../vm/build/standby-builds.ts';
import { type DiskSpace, HeldSpace, requireFreeSpace, storeSpace } from './held-space.ts';

/** Time in ms between two polls of the links. Someone may have deleted one. */
const POLL_MS = 60_000;
/** Maximum number of hosts that one attempt asks. */
const PEERS_MAX = 4;
/** Free space in bytes that a build needs. An estimate for a small NixOS and its store disk. */
const BUILD_BYTES = 2 * 2 ** 30;

/** How the driver is set up. */
export interface StandbyDriverOptions {
  readonly gcrootsDir: string;
  /** The current settings. */
  readonly settings: () => { readonly nix: NixOptions; readonly limitMib: number };
  /** Hosts that may have the runner of a VM, the likeliest first. */
  readonly peers: (vm: string, runner: string) => readonly StorePeer[];
  /** Builds runners on this host, and remembers what each was built for. */
  readonly builds: StandbyBuilds;
  readonly journal: Pick<JournalPort, 'log'>;
  readonly onDone: (token: number, outcome: DriverOutcome) => void;
  readonly onObserved: (held: readonly HeldRunner[]) => void;
  /** Default: the file system of the Nix store. */
  readonly diskSpace?: () => Promise<DiskSpace>;
  /** Time limit in ms for silence of the other host during a copy. */
  readonly silenceMs?: number;
}

/** The `StandbyPort` of a real host. */
export class StandbyDriver implements StandbyPort {
  readonly #options: StandbyDriverOptions;
  readonly #directory: string;
  readonly #running = new Map<number, { readonly abort: AbortController; readonly ended: Promise<void> }>();
  /**
   * The store paths of the held runners, by the name of their VM. Empty for a broken link. Undefined before the first
   * poll.
   */
  #held: Map<string, string> | undefined;
  /**
   * By VM: the runner or commit that was asked for, which is what this driver reports. If this host has built the
   * runner itself, its real path may differ.
   */
  #requested = new Map<string, string>();
  #space = this.#newSpace();
  /** Counts actions, so that a poll can tell whether one has come in between. */
  #actionCount = 0;
  #isWatching = false;
  readonly #watcher = new Watcher({
    inspect: () => this.#inspect(),
    report: (held) => this.#options.onObserved(held),
    onError: (error) => this.#options.journal.log('warn', 'standby.lookFailed', { error: describeError(error) }),
    pollMs: POLL_MS,
  });

  constructor(options: StandbyDriverOptions) {
    this.#options = options;
    this.#directory = join(options.gcrootsDir, '.standby');
  }

  #newSpace(): HeldSpace {
    return new HeldSpace((runners) => sizesOf(this.#storeOptions(), runners));
  }

  #storeOptions(vm = ''): StoreOptions {
    const { settings, silenceMs } = this.#options;
    return { nix: settings().nix, directory: this.#directory, standbyFor: vm, ...(silenceMs && { silenceMs }) };
  }

  /** Reports what is held, now and whenever that changes. */
  watch(): void {
    this.#held = undefined;
    this.#isWatching = true;
    void this.#watcher.start();
  }

  /**
   * Reads the links, and returns what is held. Undefined if an action ran meanwhile, because the result may be
   * outdated.
   */
  async #inspect(): Promise<HeldRunner[] | undefined> {
    const actions = this.#actionCount;
    const found = new Map<string, string>();
    for (const name of (await exists(this.#directory)) ? await readdir(this.#directory) : []) {
      const runner = await readlink(join(this.#directory, name)).catch(() => '');
      // Anything else is reported without a runner, so that it is replaced or released.
      found.set(name, isRunnerPath(runner) && (await exists(runner)) ? runner : '');
    }
    const { builds } = this.#options;
    const requestedRunners = new Map<string, string>();
    for (const [name, runner] of found) requestedRunners.set(name, await builds.claimedRunnerOf(name, runner));
    await builds.keepOnly((name) => found.has(name) || this.#running.size > 0);
    const before = this.#held;
    if (this.#running.size > 0 || actions !== this.#actionCount) return undefined;
    this.#requested = requestedRunners;
    if (before?.size !== found.size || [...found].some(([name, runner]) => before.get(name) !== runner)) {
      this.#held = found;
      this.#space = this.#newSpace();
    }
    return this.#list();
  }

  #list(): HeldRunner[] {
    return [...this.#requested].map(([name, runner]) => ({ name, runner }));
  }

  perform(token: number, action: StandbyAction): void {
    if (!this.#isWatching) return;
    this.#actionCount += 1;
    const abort = new AbortController();
    const ended = this.#act(action, abort.signal)
      .then(
        (): DriverOutcome => ({ ok: true }),
        (error: unknown) => outcomeOf(error, abort.signal),
      )
      .then((outcome) => {
        this.#running.delete(token);
        // The tracked space may already omit the runner that was to be replaced, so measure again.
        if (!outcome.ok && this.#held?.has(action.name) === true) this.#space = this.#newSpace();
        if (!this.#isWatching) return;
        if (outcome.ok) this.#watcher.report(this.#list());
        this.#options.onDone(token, outcome);
      });
    this.#running.set(token, { abort, ended });
  }

  cancel(token: number): void {
    this.#running.get(token)?.abort.abort();
  }

  #act(action: StandbyAction, signal: AbortSignal): Promise<void> {
    if (action.type === 'release') return this.#release(action.name);
    return action.type === 'hold' ? this.#hold(action, signal) : this.#buildAhead(action, signal);
  }

  async #buildAhead({ name, runner, vm }: Extract<StandbyAction, { type: 'build' }>, signal: AbortSignal) {
    // Add the standby root before the build releases its own root.
    await this.#options.builds.build(vm, runner, signal, async (built) => {
      await mkdir(this.#directory, { recursive: true });
      await this.#link(name, built);
      this.#held?.set(name, built);
    });
    this.#requested.set(name, runner);
    this.#options.journal.log('info', 'standby.builtAhead', { vm: name, commit: runner });
  }

  /**
   * Holds the runner of a VM. With `vm`, this host builds it if no other host can send it, or if only an agent host
   * vouches for it (`claimed`).
   */
  async #hold({ name, runner, vm }: Extract<StandbyAction, { type: 'hold' }>, signal: AbortSignal): Promise<void> {
    if (!isRunnerPath(runner)) throw new DriverFailure(NOT_COPIED, 'was given a runner that is not a store path', true);
    const build = async (own: DriverVm) => this.#holdRunner(name, await this.#build(own, runner, signal), signal);
    if (vm?.claimed !== undefined) await build(vm);
    else {
      try {
        await this.#holdRunner(name, runner, signal);
        await this.#options.builds.forget(name);
      } catch (error) {
        if (vm === undefined || !(error instanceof DriverFailure) || error.reason !== NOT_COPIED) throw error;
        await build(vm);
      }
    }
    this.#requested.set(name, runner);
  }

  /**
   * Builds a runner here, unless an earlier build exists. Its size is known only afterwards, so the space checks are
   * estimates.
   */
  async #build(vm: DriverVm, requestedRunner: string, signal: AbortSignal): Promise<string> {
    const { builds, diskSpace = storeSpace, journal } = this.#options;
    const before = await builds.find(vm.name, requestedRunner);
    if (before !== undefined) return before.built.runner;
    // A size of one byte only checks that the limit is not reached yet.
    await this.#requireSpace(vm.name, new Map([[requestedRunner, 1]]));
    requireFreeSpace(BUILD_BYTES, await diskSpace());
    try {
      const runner = await builds.build(vm, requestedRunner, signal);
      journal.log('info', 'standby.built', { vm: vm.name, runner });
      return runner;
    } catch (error) {
      if (!(error instanceof DriverFailure)) throw error;
      throw new DriverFailure(NOT_BUILT, `cannot build it: ${error.message}`, error.retriable);
    }
  }

  /** Holds a runner for a VM by making it a GC root. It is copied first if it is missing. */
  async #holdRunner(name: string, runner: string, signal: AbortSignal): Promise<void> {
    await mkdir(this.#directory, { recursive: true });
    const store = this.#storeOptions(name);
    const isHere = (await missingPaths(store, [runner])).length === 0;
    const closure = isHere ? await sizesOf(store, [runner]) : await this.#copy(name, runner, store, signal);
    if (isHere) await this.#requireSpace(name, closure);
    await this.#link(name, runner);
    this.#space.add(closure);
    this.#held?.set(name, runner);
  }

  /** Points the VM's link at a runner, as a GC root. Durable when it resolves. */
  async #link(name: string, runner: string): Promise<void> {
    const link = join(this.#directory, name);
    if (this.#held?.get(name) === '') await rm(link, { recursive: true, force: true });
    await addRoot(this.#storeOptions(name), runner, link);
    await using directory = await open(this.#directory);
    await directory.sync();
    if (this.#held?.has(name) === true) this.#space.released();
  }

  /**
   * Throws unless the closure fits within the limit, beside the runners of other VMs. Runners that were built from a
   * commit do not count.
   */
  async #requireSpace(name: string, closure: Closure): Promise<void> {
    const others = [...(this.#held ?? [])].flatMap(([vm, runner]) =>
      vm === name || runner === '' || isBuiltAhead(this.#requested.get(vm)) ? [] : [runner],
    );
    await this.#space.require(closure, others, this.#held?.has(name) === true, this.#options.settings().limitMib);
  }

  /** Copies the runner from the first host that sends it, if there is enough space. Returns its closure. */
  async #copy(name: string, runner: string, store: StoreOptions, signal: AbortSignal): Promise<Closure> {
    const { peers, diskSpace = storeSpace, journal } = this.#options;
    const problems: string[] = [];
    for (const peer of peers(name, runner).slice(0, PEERS_MAX)) {
      try {
        const closure = await askSizes(peer, runner, store, signal);
        await this.#requireSpace(name, closure);
        const missing = await missingPaths(store, [...closure.keys()]);
        const bytes = missing.reduce((sum, path) => sum + (closure.get(path) ?? 0), 0);
        requireFreeSpace(bytes, await diskSpace());
        await copyMissing(peer, runner, { closure: [...closure.keys()], missing }, store, signal);
        journal.log('info', 'standby.copied', { vm: name, runner, from: peer.name, paths: missing.length, bytes });
        return closure;
      } catch (error) {
        if (signal.aborted || error instanceof DriverFailure) throw error;
        problems.push(`${peer.name}: ${describeError(error)}`);
      }
    }
    throw new DriverFailure(NOT_COPIED, `cannot copy the runner: ${problems[0] ?? 'no other host is reachable'}`, true);
  }

  async #release(name: string): Promise<void> {
    await rm(join(this.#directory, name), { recursive: true, force: true });
    await this.#options.builds.forget(name);
    this.#held?.delete(name);
    this.#requested.delete(name);
    this.#space.released();
  }

  /** Ends all work, and reports nothing more until {@link watch}. The runners stay held. */
  async close(): Promise<void> {
    this.#isWatching = false;
    void this.#watcher.stop();
    for (const { abort } of this.#running.values()) abort.abort();
    await Promise.all([...this.#running.values()].map(({ ended }) => ended));
  }

  /** Like {@link close}, and releases everything: this host is in no cluster. */
  async releaseAll(): Promise<void> {
    await this.close();
    await Promise.all([
      rm(this.#directory, { recursive: true, force: true }),
      this.#options.builds.keepOnly(() => false, 0),
    ]).catch((error: unknown) =>
      this.#options.journal.log('warn', 'standby.notReleased', { error: describeError(error) }),
    );
  }
}

function outcomeOf(error: unknown, signal: AbortSignal): DriverOutcome {
  const failed = { ok: false, retriable: true } as const;
  if (signal.aborted) return { ...failed, reason: CANCELLED, message: 'it is no longer needed' };
  if (error instanceof DriverFailure)
    return { ok: false, reason: error.reason, message: error.message, retriable: error.retriable };
  return { ...failed, reason: NOT_COPIED, message: `cannot hold the runner: ${describeError(error)}` };
}
