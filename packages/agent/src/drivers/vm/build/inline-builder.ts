/**
 * Builds the runner of an inline VM (a generated NixOS VM). It writes the VM's flake, and where possible fills in a
 * template: a shared runner with placeholders for the VM's values. Only a VM without a template is evaluated.
 */

import { readPlaces } from '@n3x/core/guest/data-places';
import { fillTemplate, type Template } from '@n3x/core/guest/fill-template';
import { type FlakeInput, inlineOf, type WrittenFlake, writeFlake } from '@n3x/core/guest/flake-writer';
import { addressFacts } from '@n3x/core/guest/guest-facts';
import { bootableMemoryMib } from '@n3x/core/guest/hardware';
import { isolatedGuest } from '@n3x/core/guest/isolation';
import { TEMPLATE_OUTPUT, writeTemplate } from '@n3x/core/guest/template';
import type { NixSystem } from '@n3x/core/model/names';
import type { Built } from '@n3x/core/model/vm/built';
import type { Evaluated } from '@n3x/core/model/vm/revision';
import type { DriverVm } from '@n3x/core/ports/driver';
import { DriverFailure } from '../../../base/failure.ts';
import { Slots } from '../../../base/slots.ts';
import { BUILD_LOG, BuildLog } from '../../../nix/build-log.ts';
import { storedSource } from '../../../nix/flake-lock.ts';
import { type ExactSources, exactSources, type SourcesContext } from '../../../nix/guest-sources.ts';
import type { BuildTarget, Nix } from '../../../nix/nix-build.ts';
import { Refreshes } from '../../../nix/refreshes.ts';
import { readBuilt } from '../../microvm/built-file.ts';
import type { Layout } from '../../microvm/layout.ts';
import { readNotes, releaseOf } from '../../microvm/runner.ts';
import { mayReadOwnValues, Templates, type TemplatesContext, templateKey } from './templates.ts';

/** Directory of the flake that n3x writes, in the VM's state directory. */
export const DEFINITION_FOLDER = 'definition';
/** Directory of the template's flake, if this VM was the one that built the template. */
const TEMPLATE_FOLDER = 'template';
/** The file with the Nix expression that fills in the template. */
const FILL_EXPRESSION_FILE = 'runner.nix';
/**
 * Maximum number of templates that are filled in at a time. Each takes a moment and little memory, so they do not wait
 * for builds.
 */
const FILLS_MAX = 4;

/** Everything that building an inline VM needs. */
export interface InlineContext extends SourcesContext, TemplatesContext {
  readonly layout: Layout;
  readonly nix: Nix;
  readonly system: NixSystem;
  /** Evaluations hold a slot while they run. */
  readonly buildSlot: <T>(work: () => Promise<T>, signal: AbortSignal) => Promise<T>;
}

/** Builds the inline VMs of one host. */
export class InlineBuilder {
  readonly #context: InlineContext;
  readonly #templates: Templates;
  readonly #fills = new Slots(FILLS_MAX);
  readonly #refreshes = new Refreshes();

  constructor(context: InlineContext) {
    this.#context = context;
    this.#templates = new Templates(context);
  }

  /** Builds the runner of a VM, and finds its resources. Rejects with a `DriverFailure` or a system error. */
  async make(vm: DriverVm, signal: AbortSignal): Promise<{ built: Built; resources: Evaluated }> {
    const { layout, nix, buildSlot } = this.#context;
    const resolve: Nix['resolve'] = (ref, directory, isWanted) =>
      buildSlot(
        this.#refreshes.ask(ref, isWanted, (refresh) => nix.resolve(ref, directory, refresh, signal)),
        signal,
      );
    // Pin nixpkgs, microvm.nix and the modules' flakes to exact versions.
    const exact = await exactSources({ ...this.#context, nix: { resolve } }, vm, signal);
    const input = await this.#flakeInput(vm, exact);
    const flake = writeFlake(input);
    if (flake.unsupported.length > 0) throw new DriverFailure('Unsupported', flake.unsupported.join('; '), false);
    // The `microvm` command reads this flake, also when n3x does not evaluate it.
    const target = await this.#writeFlakeFiles(vm.name, DEFINITION_FOLDER, flake);
    await layout.writeFile(vm.name, 'flake', `${target.ref}\n`);

    // Only a module can give the test of a backup something of its original.
    if (vm.isolated === true && inlineOf(vm).modules.length > 0) {
      const isolated = { ...target, isGenerated: true, variant: isolatedGuest(vm) };
      const { storePath, resources } = await buildSlot(() => nix.build(isolated, signal), signal);
      return { built: { runner: storePath, pins: exact.pins }, resources };
    }
    const filled = await this.#fromTemplate(vm, input, exact, signal);
    const output = `${target.ref}#nixosConfigurations."${vm.name}".config.microvm.declaredRunner`;
    const runner =
      filled?.runner ?? (await buildSlot(() => nix.buildWritten([output], target, 'result', signal), signal));
    // The notes are facts that n3x's flake has recorded in the runner, such as its state version and memory.
    const notes = await readNotes(runner);
    const stateVersion = notes?.stateVersion ?? input.stateVersion ?? (await releaseOf(runner));
    const built = {
      runner,
      pins: exact.pins,
      ...(stateVersion === undefined ? {} : { stateVersion }),
      ...(filled === undefined ? {} : { template: filled.key }),
    };
    // Without modules, the resources are those of the spec, because nothing else could have changed them.
    if (inlineOf(vm).modules.length === 0)
      return { built, resources: { vcpu: vm.spec.vcpu, memoryMib: vm.spec.memoryMib } };
    if (notes === undefined) return { built, resources: await buildSlot(() => nix.resources(target, signal), signal) };
    // If the runner has the memory that n3x asked for, report the spec's value. Otherwise a module has changed it.
    const memoryMib = notes.mem === bootableMemoryMib(vm.spec) ? vm.spec.memoryMib : notes.mem;
    const { vcpu, disks, places, addresses = [] } = notes;
    return { built, resources: { vcpu, memoryMib, disks, places: readPlaces(places), ...addressFacts(addresses) } };
  }

  /**
   * Returns the input for the VM's flake: the VM with exact references, and with the NixOS `stateVersion` that it has
   * had so far.
   */
  async #flakeInput(vm: DriverVm, { nixpkgs, microvm, modules: urls }: ExactSources): Promise<FlakeInput> {
    const { layout, system } = this.#context;
    const source = inlineOf(vm);
    const modules = source.modules.map((one) =>
      one.kind === 'flake' ? { ...one, ref: urls.get(one.ref) ?? one.ref } : one,
    );
    // The cluster's log has no state version until all hosts support that field. Then take it from the last build, or
    // from the installed runner.
    const stateVersion =
      vm.stateVersion ??
      (await readBuilt(layout, vm.name))?.built.stateVersion ??
      ((await layout.has(vm.name, 'current')) ? await releaseOf(layout.path(vm.name, 'current')) : undefined);
    const spec = { ...vm.spec, source: { ...source, modules, nixpkgs, microvm } };
    return { ...vm, spec, system, nixpkgs, microvm, stateVersion };
  }

  /** The runner, and the key of the template that it was made from. Undefined if the VM can have no template. */
  async #fromTemplate(
    vm: DriverVm,
    input: FlakeInput,
    exact: ExactSources,
    signal: AbortSignal,
  ): Promise<{ runner: string; key: string } | undefined> {
    const flake = writeTemplate(input);
    const sources = [...exact.modules.values()].map((stored) =>
      stored.startsWith('path:') ? storedSource({ stored }) : undefined,
    );
    // No template is used if a source is neither in the store nor locked, because it may change under the same
    // reference.
    if (flake === undefined || exact.pins.some(({ stored, locked }) => (stored ?? locked) === undefined))
      return undefined;
    // Nor is one used if a module's source is outside of the store, or may read values for which a template has only
    // placeholders.
    for (const source of sources) if (source === undefined || (await mayReadOwnValues(source))) return undefined;
    // A rebuild of a VM with module flakes gets a template of its own, because their inputs may not be locked, and must
    // be resolved again.
    const salt = sources.length === 0 || vm.rebuilds === 0 ? '' : `${vm.uid} ${vm.rebuilds}`;

    const fill = async (key: string, template: Template) => {
      const runner = await this.#fill(vm.name, template, input, signal);
      return runner === undefined ? undefined : { runner, key };
    };
    // A VM's first build names no state version. Later builds reuse its template if that resulted in the same state
    // version.
    const firstBuildKey = templateKey(writeTemplate({ ...input, stateVersion: undefined }) ?? flake, salt);
    const key = templateKey(flake, salt);
    const firstBuildTemplate = firstBuildKey === key ? undefined : await this.#templates.find(firstBuildKey, signal);
    if (typeof firstBuildTemplate === 'object' && firstBuildTemplate.notes.stateVersion === input.stateVersion)
      return await fill(firstBuildKey, firstBuildTemplate);
    const template = await this.#templates
      .provide(key, () => this.#buildTemplate(vm.name, flake, signal), signal)
      .catch((error: unknown) => {
        // A module may work with the real values but fail with a placeholder, so evaluate the VM on its own. If that
        // fails too, its error says more.
        const mayBeModuleFault = error instanceof DriverFailure && error.reason === 'BuildFailed' && !error.retriable;
        if (!mayBeModuleFault || inlineOf(vm).modules.length === 0) throw error;
        return 'its modules cannot be evaluated with placeholder values';
      });
    // Instead of a template, there may be a string that says why there is none.
    if (typeof template === 'object') return await fill(key, template);
    await this.#logLine(vm.name, `this VM is evaluated on its own: ${template}`);
    return undefined;
  }

  async #buildTemplate(name: string, flake: WrittenFlake, signal: AbortSignal): Promise<string> {
    const { nix, buildSlot } = this.#context;
    const target = await this.#writeFlakeFiles(name, TEMPLATE_FOLDER, flake);
    return await buildSlot(
      () => nix.buildWritten([`${target.ref}#${TEMPLATE_OUTPUT}`], target, TEMPLATE_FOLDER, signal),
      signal,
    );
  }

  /** Makes the VM's runner from a template. Undefined if the template has an unknown form. */
  async #fill(name: string, template: Template, input: FlakeInput, signal: AbortSignal): Promise<string | undefined> {
    const { layout, nix } = this.#context;
    const text = fillTemplate(template, input);
    if (text === undefined) {
      await this.#logLine(name, `this VM is evaluated on its own: n3x does not know the form of ${template.path}`);
      return undefined;
    }
    await this.#logLine(
      name,
      `the runner is made from the template ${template.path}, which needs no further evaluation`,
    );
    await layout.writeFile(name, FILL_EXPRESSION_FILE, text);
    const path = layout.path(name, FILL_EXPRESSION_FILE);
    const target = { ref: path, attribute: name, directory: layout.directory(name) };
    try {
      return await this.#fills.run(
        () => nix.buildWritten(['--impure', '--file', path], target, 'result', signal),
        signal,
      );
    } catch (error) {
      if (!(error instanceof DriverFailure)) throw error;
      // The expression is n3x's own, so the fault is the host's. The garbage collector may just have taken the template.
      this.#templates.forget(template);
      throw new DriverFailure(error.reason, error.message, true);
    }
  }

  async #writeFlakeFiles(name: string, directory: string, { files }: WrittenFlake): Promise<BuildTarget> {
    const { layout } = this.#context;
    const path = layout.path(name, directory);
    await layout.removeFolder(name, directory);
    for (const [file, text] of Object.entries(files)) await layout.writeFile(name, `${directory}/${file}`, text);
    return { ref: flakeAt(path), attribute: name, directory: layout.directory(name) };
  }

  async #logLine(name: string, line: string): Promise<void> {
    const log = await BuildLog.append(this.#context.layout.path(name, BUILD_LOG));
    log.write(`n3x: ${line}\n`);
    await log.end();
  }
}

/** The reference of the flake in a directory. */
export function flakeAt(path: string): string {
  return `path:${path.split('/').map(encodeURIComponent).join('/')}`;
}
