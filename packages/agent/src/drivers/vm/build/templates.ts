/**
 * Finds and caches the templates that this host can use. A template is a runner with placeholders for a VM's values
 * (`@n3x/core/guest/template`), identified by the hash of its flake. Each runner refers to its template, so a template
 * lives as long as a VM uses it, and is copied with its runners.
 */
import { createHash, randomInt } from 'node:crypto';
import { join } from 'node:path';
import { SYSTEM_LINK, TEMPLATE_LINK, type Template } from '@n3x/core/guest/fill-template';
import type { WrittenFlake } from '@n3x/core/guest/flake-writer';
import { readsOwnValues } from '@n3x/core/guest/template';
import type { Built } from '@n3x/core/model/vm/built';
import { opendir, readdir, readFile, readlink, stat } from '../../../base/disk.ts';
import { exists } from '../../../base/files.ts';
import { Slots } from '../../../base/slots.ts';
import { readNotes } from '../../microvm/runner.ts';

/** Maximum number of templates that are remembered. */
const CACHED_MAX = 1024;
/** Maximum number of runners of other hosts that are asked for, before a template is built instead. */
const FETCH_ATTEMPTS_MAX = 2;
/**
 * Maximum number of entries of a module's source that are searched. A larger source is assumed to read its VM's values.
 */
const SEARCHED_ENTRIES_MAX = 5000;

/** A template, or the reason why the modules allow none. */
export type TemplateOrReason = Template | string;

/** What finding templates needs. */
export interface TemplatesContext {
  /** The VMs whose builds this host may use. The log says which template each was made from. */
  readonly clusterVms: () => Iterable<{
    readonly name: string;
    readonly status: { readonly built?: Built | undefined };
  }>;
  /** Fetches a store path of a VM from another host. Returns whether one had it. */
  readonly fetchPath: (vm: string, path: string, signal: AbortSignal) => Promise<boolean>;
}

/**
 * Returns the key that identifies a template: a hash of its flake. A `salt` forces a separate template for an equal
 * flake.
 */
export function templateKey({ files }: WrittenFlake, salt: string): string {
  return createHash('sha256')
    .update(JSON.stringify([files, salt]))
    .digest('hex')
    .slice(0, 32);
}

/** The templates of one host. */
export class Templates {
  readonly #context: TemplatesContext;
  readonly #known = new Map<string, TemplateOrReason>();
  /** VMs that want the same template take turns, so only the first one builds or copies it. */
  readonly #turns = new Map<string, { readonly slots: Slots; users: number }>();

  constructor(context: TemplatesContext) {
    this.#context = context;
  }

  /** The template, if this host or another one has it. */
  find(key: string, signal: AbortSignal): Promise<TemplateOrReason | undefined> {
    return this.#inTurn(key, () => this.#find(key, signal), signal);
  }

  /** The template. If no host has it, `build` must return the store path of its flake's output. */
  provide(key: string, build: () => Promise<string>, signal: AbortSignal): Promise<TemplateOrReason> {
    const work = async () => (await this.#find(key, signal)) ?? this.#remember(key, await readTemplate(await build()));
    return this.#inTurn(key, work, signal);
  }

  /** Forgets a template that could not be used. */
  forget(template: Template): void {
    for (const [key, known] of this.#known) if (known === template) this.#known.delete(key);
  }

  async #find(key: string, signal: AbortSignal): Promise<TemplateOrReason | undefined> {
    const known = this.#known.get(key);
    if (typeof known === 'string' || (known !== undefined && (await exists(known.path)))) return known;
    const candidates: { name: string; runner: string }[] = [];
    for (const { name, status } of this.#context.clusterVms()) {
      if (status.built?.template === key) candidates.push({ name, runner: status.built.runner });
    }
    const readFromRunner = async (runner: string) =>
      this.#remember(key, await readTemplate(await readlink(join(runner, TEMPLATE_LINK))));
    for (const { runner } of candidates)
      if (await exists(join(runner, TEMPLATE_LINK))) return await readFromRunner(runner);
    // Start at a random runner, so that hosts that want the template at the same time do not all ask the same host.
    const first = randomInt(Math.max(1, candidates.length - FETCH_ATTEMPTS_MAX + 1));
    for (const { name, runner } of candidates.slice(first, first + FETCH_ATTEMPTS_MAX)) {
      if (await this.#context.fetchPath(name, runner, signal)) return await readFromRunner(runner);
    }
    return undefined;
  }

  #remember(key: string, result: TemplateOrReason): TemplateOrReason {
    if (this.#known.size >= CACHED_MAX) this.#known.clear();
    this.#known.set(key, result);
    return result;
  }

  async #inTurn<T>(key: string, work: () => Promise<T>, signal: AbortSignal): Promise<T> {
    const turn = this.#turns.get(key) ?? { slots: new Slots(1), users: 0 };
    this.#turns.set(key, turn);
    turn.users += 1;
    try {
      return await turn.slots.run(work, signal);
    } finally {
      turn.users -= 1;
      if (turn.users === 0) this.#turns.delete(key);
    }
  }
}

/**
 * Reads the output of a template's flake. That is a runner, or a plain file with the reason why there is no template.
 */
export async function readTemplate(path: string): Promise<TemplateOrReason> {
  if ((await stat(path)).isFile()) return await readFile(path, 'utf8');
  const notes = await readNotes(path);
  if (notes === undefined) return 'a module replaces the runner';
  const files: Record<string, string> = {};
  for (const directory of ['bin', 'share/microvm']) {
    for (const name of await readdir(join(path, directory))) {
      const file = `${directory}/${name}`;
      if (file === SYSTEM_LINK) continue;
      if (!/^[\w.-]+$/.test(name) || !(await stat(join(path, file))).isFile())
        return `a module adds ${file} to the runner`;
      files[file] = await readFile(join(path, file), 'utf8');
    }
  }
  return { path, files, notes, system: await readlink(join(path, SYSTEM_LINK)) };
}

/**
 * Whether a Nix file in the source of a module's flake may read values of its VM, for which a template has only
 * placeholders.
 */
export async function mayReadOwnValues(source: string): Promise<boolean> {
  let count = 0;
  for await (const entry of await opendir(source, { recursive: true })) {
    if (++count > SEARCHED_ENTRIES_MAX) return true;
    if (!entry.isFile() || !entry.name.endsWith('.nix')) continue;
    if (readsOwnValues(await readFile(join(entry.parentPath, entry.name), 'utf8'))) return true;
  }
  return false;
}
