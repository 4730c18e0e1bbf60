/** One thing to evaluate, and the rules that hold for all of them. */
import { evaluate, type Files, type Setup, shell } from './nix.ts';
import { oversized, type Store } from './store.ts';

/** The architectures of n3x. */
export const SYSTEMS = ['x86_64-linux', 'aarch64-linux'] as const;

/** What an item works with. */
export interface Nix {
  /** The value of `evaluate` in nix.ts. Warnings fail the item, and so do derivations in the value that cannot start. */
  evaluate(expression: string, files?: Files): Promise<unknown>;
  /** What `shell` in nix.ts gives. */
  shell(script: string, files?: Files): Promise<string>;
  readonly store: Store;
}

/** One thing to evaluate. */
export interface Item {
  /** Words with slashes between them, for example `check/vm/x86_64-linux`. */
  readonly name: string;
  /** Files and folders of the repository, after whose change it must be evaluated again. Folders end with a slash. */
  readonly sources: readonly string[];
  /** Another text for which the same holds. */
  readonly text?: string;
  /** Warnings that are not n3x's to mend. */
  readonly expectedWarnings?: readonly { readonly pattern: RegExp; readonly reason: string }[];
  /** Evaluates. Rejects if something is wrong. */
  run(nix: Nix): Promise<void>;
}

/** What an item has shown. It has passed if there are no faults. */
export interface Outcome {
  readonly faults: readonly string[];
  /** Reasons of the expected warnings that came. */
  readonly notes: readonly string[];
}

/** Runs an item. Never rejects. */
export async function runItem(setup: Setup, item: Item): Promise<Outcome> {
  const faults = new Set<string>();
  const notes = new Set<string>();
  const nix: Nix = {
    store: setup.store,
    shell: (script, files) => shell(setup, script, files),
    evaluate: async (expression, files) => {
      const { value, warnings } = await evaluate(setup, expression, files);
      for (const warning of warnings) {
        const expected = item.expectedWarnings?.find(({ pattern }) => pattern.test(warning));
        if (expected === undefined) faults.add(warning);
        else notes.add(expected.reason);
      }
      const derivations = JSON.stringify(value).match(/(?<=")\/nix\/store\/[^"/\s]+\.drv(?=")/g) ?? [];
      for (const fault of setup.store.closure(...derivations).flatMap(oversized)) faults.add(fault);
      return value;
    },
  };
  try {
    await item.run(nix);
  } catch (error) {
    faults.add(error instanceof Error ? error.message : String(error));
  }
  return { faults: [...faults], notes: [...notes] };
}
