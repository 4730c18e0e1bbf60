/**
 * Provides the runner of a VM. Once a VM has been built, other hosts run the same build, even if its flake has changed
 * since. They use the same runner if the store has it, else build one from the same sources, else copy the runner
 * itself from another host.
 */
import { rm } from 'node:fs/promises';
import { writeFlake } from '@n3x/core/guest/flake-writer';
import type { Built, Pin } from '@n3x/core/model/built';
import { isLocalFlake, type NixSystem } from '@n3x/core/model/names';
import type { Evaluated } from '@n3x/core/model/revision';
import type { VmSpec } from '@n3x/core/model/vm';
import type { DriverVm } from '@n3x/core/ports/driver';
import type { JournalPort } from '@n3x/core/ports/journal';
import { DriverFailure } from './failure.ts';
import { storedSource } from './flake-lock.ts';
import { type ExactSources, exactSources, type SourcesContext } from './guest-sources.ts';
import { exists, type Layout } from './layout.ts';
import type { BuildTarget, BuiltRunner, Nix } from './nix-build.ts';

/** Directory of the flake that n3x writes, in the VM's state directory. */
export const DEFINITION = 'definition';

/** Everything that building needs. */
export interface BuilderContext extends SourcesContext {
  readonly layout: Layout;
  readonly nix: Nix;
  readonly system: NixSystem;
  readonly journal: Pick<JournalPort, 'log'>;
}

/** A new or existing runner. */
export interface MadeRunner {
  readonly built: Built;
  readonly resources?: Evaluated;
  /** Protects the runner from garbage collection. Remove it once there is another root. */
  readonly root?: string;
}

/** Builds the runners of one host. */
export class VmBuilder {
  readonly #context: BuilderContext;

  constructor(context: BuilderContext) {
    this.#context = context;
  }

  /** The runner of a VM. Rejects with a `DriverFailure` or a system error. */
  async make(vm: DriverVm, signal: AbortSignal): Promise<MadeRunner> {
    const { made } = vm;
    if (made === undefined) return await this.#build(vm, undefined, signal);
    const found =
      made.evaluated === undefined ? { built: asBuilt(made) } : { built: asBuilt(made), resources: made.evaluated };
    if (await exists(`${made.runner}/bin/microvm-run`)) return found;
    const again = await this.#again(vm, made, signal);
    if (!(again instanceof DriverFailure) && again.built.runner === made.runner) return again;
    if (await this.#context.fetchPath(vm.name, made.runner, signal)) return found;
    if (again instanceof DriverFailure) throw again;
    const fields = { vm: vm.name, before: made.runner, now: again.built.runner };
    this.#context.journal.log('warn', 'microvm.builtDifferently', fields);
    return again;
  }

  /** Repeats an earlier build from the same sources, or returns why that is impossible. */
  async #again(vm: DriverVm, made: Built, signal: AbortSignal): Promise<MadeRunner | DriverFailure> {
    try {
      const { source } = vm.spec;
      if (source.kind === 'inline') return await this.#build(vm, undefined, signal);
      const pin = made.pins.find(({ ref }) => ref === source.ref);
      const usable = pin === undefined ? undefined : await this.#usable(vm.name, pin, signal);
      if (usable === undefined) return lostSource(vm.name, source.ref);
      return await this.#build(vm, usable, signal);
    } catch (error) {
      signal.throwIfAborted();
      if (!(error instanceof DriverFailure)) throw error;
      const { source } = vm.spec;
      return source.kind === 'flake' && isLocalFlake(source.ref) ? lostSource(vm.name, source.ref) : error;
    }
  }

  /** The pin in a form that this host can use. A directory or Git tree of another host is copied from there. */
  async #usable(name: string, pin: Pin, signal: AbortSignal): Promise<Pin | undefined> {
    const source = storedSource(pin);
    if (source !== undefined && (await exists(source))) return pin;
    if (source !== undefined && isLocalFlake(pin.ref) && (await this.#context.fetchPath(name, source, signal)))
      return pin;
    const { ref, locked } = pin;
    return locked === undefined ? undefined : { ref, locked };
  }

  async #build(vm: DriverVm, pin: Pin | undefined, signal: AbortSignal): Promise<MadeRunner> {
    const { layout, nix } = this.#context;
    const { source, vcpu, memoryMib } = vm.spec;
    const directory = layout.directory(vm.name);
    if (source.kind === 'flake') {
      const { ref, attribute } = source;
      await layout.writeFile(vm.name, 'flake', `${ref}\n`);
      const target = {
        ref,
        attribute,
        directory,
        refresh: vm.rebuilds > 0,
        pin: pin ?? 'find',
      } as const;
      const runner = await nix.build(target, true, signal);
      const path = runner.pin === undefined ? undefined : storedSource(runner.pin);
      // Other hosts may ask for it.
      if (path !== undefined) await layout.setLink(vm.name, 'source', path);
      return made(runner, runner.pin === undefined ? [] : [runner.pin]);
    }
    const exact = await exactSources(this.#context, vm, signal);
    const target = await this.#written(vm, exact);
    await layout.writeFile(vm.name, 'flake', `${target.ref}\n`);
    // n3x wrote these numbers itself, and only a module could have changed them.
    const runner = await nix.build(target, source.modules.length > 0, signal);
    return made({ resources: { vcpu, memoryMib }, ...runner }, exact.pins);
  }

  /** Writes the flake of an inline VM, with exact references. */
  async #written(vm: DriverVm, exact: ExactSources): Promise<BuildTarget> {
    const { layout, system } = this.#context;
    const { nixpkgs, microvm } = exact;
    const flake = writeFlake({ ...vm, system, spec: exactSpec(vm.spec, exact), nixpkgs, microvm });
    if (flake.unsupported.length > 0) throw new DriverFailure('Unsupported', flake.unsupported.join('; '), false);
    await rm(layout.path(vm.name, `${DEFINITION}/modules`), { recursive: true, force: true });
    // Earlier versions let Nix write a lock file.
    await rm(layout.path(vm.name, `${DEFINITION}/flake.lock`), { force: true });
    for (const [file, text] of Object.entries(flake.files)) {
      await layout.writeFile(vm.name, `${DEFINITION}/${file}`, text);
    }
    const directory = layout.directory(vm.name);
    const definition = `${directory}/${DEFINITION}`;
    const path = definition.split('/').map(encodeURIComponent).join('/');
    return { ref: `path:${path}`, attribute: vm.name, directory };
  }
}

function asBuilt({ runner, pins }: Built): Built {
  return { runner, pins };
}

function made({ storePath, root, resources }: BuiltRunner, pins: Pin[]): MadeRunner {
  return {
    built: { runner: storePath, pins },
    ...(root === undefined ? {} : { root }),
    ...(resources === undefined ? {} : { resources }),
  };
}

function lostSource(name: string, ref: string): DriverFailure {
  const message = `${name} runs an earlier version of ${ref} that no reachable host has: bring back the host that it ran on, or build the current version with \`n3xctl vm update ${name} --rebuild\``;
  return new DriverFailure('SourceUnreachable', message, true);
}

function exactSpec(spec: VmSpec, { nixpkgs, microvm, modules: urls }: ExactSources): VmSpec {
  const { source } = spec;
  if (source.kind !== 'inline') return spec;
  const modules = source.modules.map((one) =>
    one.kind === 'flake' ? { ...one, ref: urls.get(one.ref) ?? one.ref } : one,
  );
  return { ...spec, source: { ...source, modules, nixpkgs, microvm } };
}
