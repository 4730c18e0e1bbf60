/**
 * Provides the runner of a VM. Once a VM has been built, other hosts run the same build, even if its flake has changed
 * since. They take the runner from their store, else from another host, else from a binary cache. Only then do they
 * build it from the same sources. A runner that only an agent vouches for is always built.
 *
 * A pin records the exact version that a flake reference resolved to. Its `agentId` is set if only an agent vouches for
 * it.
 */

import { isolatedGuest, NO_TEST_OF_PREBUILT } from '@n3x/core/guest/isolation';
import { isLocalFlake } from '@n3x/core/model/names';
import type { Built, Pin } from '@n3x/core/model/vm/built';
import { parseAttribute } from '@n3x/core/model/vm/flake-attribute';
import type { Evaluated } from '@n3x/core/model/vm/revision';
import { pinFor } from '@n3x/core/model/vm/vm-pins';
import type { DriverVm } from '@n3x/core/ports/driver';
import type { JournalPort } from '@n3x/core/ports/journal';
import { DriverFailure } from '../../../base/failure.ts';
import { exists } from '../../../base/files.ts';
import { Slots } from '../../../base/slots.ts';
import { BUILD_LOG, BuildLog } from '../../../nix/build-log.ts';
import { storedSource } from '../../../nix/flake-lock.ts';
import { confirmSource } from '../../../nix/guest-sources.ts';
import { needsRefresh, Refreshes, waitingIfFirst } from '../../../nix/refreshes.ts';
import { isForOtherSystem } from '../../microvm/runner.ts';
import { DEFINITION_FOLDER, flakeAt, InlineBuilder, type InlineContext } from './inline-builder.ts';

/** Everything that building needs. */
export interface BuilderContext extends InlineContext {
  readonly journal: Pick<JournalPort, 'log'>;
  /** Returns what this host has built as a standby host in place of `runner`. */
  readonly standbyBuild: (vm: string, runner: string) => Promise<MadeRunner | undefined>;
}

/**
 * A new or existing runner. A new one has a garbage collection root in the VM's directory for builds, which the caller
 * removes.
 */
export interface MadeRunner {
  readonly built: Built;
  readonly resources?: Evaluated;
}

/** Builds the runners of one host. */
export class VmBuilder {
  readonly #context: BuilderContext;
  readonly #inline: InlineBuilder;
  /** Runners are copied one at a time, because most of them share their system. They do not wait for builds. */
  readonly #copies = new Slots(1);
  /** A binary cache may be slow or out of reach, so downloads have their own queue. */
  readonly #downloads = new Slots(1);
  readonly #refreshes = new Refreshes();

  constructor(context: BuilderContext) {
    this.#context = context;
    this.#inline = new InlineBuilder(context);
  }

  /** The runner of a VM. Rejects with a `DriverFailure` or a system error. */
  async make(vm: DriverVm, signal: AbortSignal): Promise<MadeRunner> {
    const { source } = vm.spec;
    if (source.kind === 'flake' && source.prebuilt !== undefined)
      return await this.#takePrebuilt(vm, source, source.prebuilt, signal);
    // `made` is the build from the VM's previous host. `claimed` replaces it if only an agent vouches for that build.
    const { made } = vm;
    const isHere = made !== undefined && (await this.obtain(vm.name, made.runner, signal));
    if (isHere && !(await isForOtherSystem(made.runner, this.#context.system))) {
      await this.#writeFlakeFile(vm);
      return { built: asBuilt(made), ...(made.evaluated === undefined ? {} : { resources: made.evaluated }) };
    }
    await BuildLog.rotate(this.#context.layout.path(vm.name, BUILD_LOG));
    const earlierBuild = made ?? vm.claimed;
    // A new build uses the version of the flake that the leader has found, if there is one.
    if (earlierBuild === undefined)
      return await this.#build(vm, vm.flakePin && (await this.#usablePin(vm.name, vm.flakePin, signal)), signal);
    const rebuilt = (await this.#fromStandbyBuild(vm, earlierBuild)) ?? (await this.#rebuild(vm, earlierBuild, signal));
    await this.#writeFlakeFile(vm);
    if (rebuilt.built.runner !== earlierBuild.runner) {
      const fields = { vm: vm.name, before: earlierBuild.runner, now: rebuilt.built.runner };
      this.#context.journal.log('warn', 'microvm.builtDifferently', fields);
    }
    return rebuilt;
  }

  /** Gets the runner that a host's configuration has built. There are no sources to build it from. */
  async #takePrebuilt(
    vm: DriverVm,
    { ref: runner, attribute }: { readonly ref: string; readonly attribute: string },
    evaluated: Evaluated,
    signal: AbortSignal,
  ): Promise<MadeRunner> {
    const host = parseAttribute(attribute).configuration;
    if (vm.isolated === true) throw new DriverFailure('Unsupported', NO_TEST_OF_PREBUILT, false);
    if (!(await this.obtain(vm.name, runner, signal))) {
      const message = `no reachable host has its runner ${runner}: bring ${host} back and run \`n3xctl host deploy\` there, or move its block to another host's configuration`;
      // An update that waited would keep the VM from starting. One that fails returns it to its last build.
      throw new DriverFailure('SourceUnreachable', message, vm.fetches !== 'update');
    }
    await this.#writeFlakeFile(vm);
    return { built: { runner, pins: [] }, resources: { ...evaluated, guest: { ...evaluated.guest, attribute } } };
  }

  /** Whether a runner is in the store, or could be brought there without an evaluation. */
  async obtain(name: string, runner: string, signal: AbortSignal): Promise<boolean> {
    const { fetchPath, layout, nix } = this.#context;
    const directory = layout.directory(name);
    // Nix unpacks in place, so a copy that was cut off leaves a part of the files.
    const isHere = async () =>
      (await exists(`${runner}/bin/microvm-run`)) && !(await nix.isInvalid(runner, directory, signal));
    return (
      (await isHere()) ||
      (await this.#copies.run(async () => (await isHere()) || (await fetchPath(name, runner, signal)), signal)) ||
      (await this.#downloads.run(() => nix.substitute(runner, directory, signal), signal))
    );
  }

  /**
   * Writes the file `flake` for a runner that was built elsewhere. The `microvm` command fails on a VM without that
   * file.
   */
  async #writeFlakeFile({ name, spec: { source } }: DriverVm): Promise<void> {
    const { layout } = this.#context;
    const ref = source.kind === 'flake' ? source.ref : flakeAt(layout.path(name, DEFINITION_FOLDER));
    await layout.writeFile(name, 'flake', `${ref}\n`);
  }

  /** Returns the build that this host has made in advance as a standby host, if it has one. */
  async #fromStandbyBuild(vm: DriverVm, before: Built): Promise<MadeRunner | undefined> {
    const standby = await this.#context.standbyBuild(vm.name, before.runner);
    // Newer sources may have given the same runner since, so prefer the vouched pins from the log to the standby
    // build's own.
    const vouched = before.pins.filter(({ agentId }) => agentId === undefined);
    return (
      standby && {
        ...standby,
        built: { ...standby.built, pins: standby.built.pins.map((pin) => pinFor(pin, vouched) ?? pin) },
      }
    );
  }

  /** Repeats an earlier build from the same sources. */
  async #rebuild(vm: DriverVm, made: Built, signal: AbortSignal): Promise<MadeRunner> {
    const { source } = vm.spec;
    if (source.kind === 'inline') return await this.#build(vm, undefined, signal);
    const pin = made.pins.find(({ ref }) => ref === source.ref);
    if (pin?.agentId !== undefined)
      return await this.#build(vm, await confirmSource(this.#context, vm, source.ref, pin, signal), signal);
    const usable = pin === undefined ? undefined : await this.#usablePin(vm.name, pin, signal);
    if (usable === undefined) throw lostSource(vm.name, source.ref);
    try {
      return await this.#build(vm, usable, signal);
    } catch (error) {
      signal.throwIfAborted();
      throw error instanceof DriverFailure && isLocalFlake(source.ref) ? lostSource(vm.name, source.ref) : error;
    }
  }

  /**
   * Returns the pin in a form that this host can use, or undefined if there is none. It first tries to get the stored
   * source from another host, which needs no internet, and otherwise keeps only the locked reference.
   */
  async #usablePin(name: string, pin: Pin, signal: AbortSignal): Promise<Pin | undefined> {
    const source = storedSource(pin);
    const { sources, fetchPath } = this.#context;
    if (source !== undefined && (await sources.hold(source, () => fetchPath(name, source, signal)))) return pin;
    const { ref, locked } = pin;
    return locked === undefined ? undefined : { ref, locked };
  }

  async #build(vm: DriverVm, pin: Pin | undefined, signal: AbortSignal): Promise<MadeRunner> {
    const { layout, nix, buildSlot } = this.#context;
    const { source } = vm.spec;
    if (source.kind === 'inline') return await this.#inline.make(vm, signal);
    const { ref, attribute } = source;
    await layout.writeFile(vm.name, 'flake', `${ref}\n`);
    const directory = layout.directory(vm.name);
    const target = { ref, attribute, vm: vm.name, directory, pin: pin ?? 'find' } as const;
    const variant = vm.isolated && { variant: isolatedGuest(vm) };
    const build = this.#refreshes.ask(ref, pin === undefined && needsRefresh(vm, ref), (refresh) =>
      nix.build({ ...target, ...variant, refresh }, signal),
    );
    const { storePath, resources, pin: found } = await waitingIfFirst(vm, buildSlot(build, signal));
    const path = found === undefined ? undefined : storedSource(found);
    // Keep the source in the store, because other hosts may ask for it.
    if (path !== undefined) await layout.setLink(vm.name, 'source', path);
    return { built: { runner: storePath, pins: found === undefined ? [] : [found] }, resources };
  }
}

/** A build without its resources. */
export function asBuilt({ evaluated: _, ...built }: NonNullable<DriverVm['made']>): Built {
  return built;
}

function lostSource(name: string, ref: string): DriverFailure {
  const message = `${name} runs an earlier version of ${ref} that no reachable host has: bring back the host that it ran on, or build the current version with \`n3xctl vm update ${name} --rebuild\``;
  return new DriverFailure('SourceUnreachable', message, true);
}
