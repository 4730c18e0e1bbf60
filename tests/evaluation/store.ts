/** Reads the derivations that evaluations have written into a temporary store. */
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';

/** Linux starts no program with a longer argument, or a longer `NAME=value` in its environment. */
const VARIABLE_BYTES_MAX = 131_071;

/** A `.drv` file. */
export interface Derivation {
  /** Its store path. */
  readonly path: string;
  /** Store paths of its outputs, by name. */
  readonly outputs: Readonly<Record<string, string>>;
  /** Paths of the derivations that it needs. */
  readonly inputs: readonly string[];
  /** Store paths of the sources that it needs. */
  readonly sources: readonly string[];
  readonly args: readonly string[];
  /** The builder's variables. Structured attributes are JSON in `__json`. */
  readonly env: Readonly<Record<string, string>>;
}

type Pair = [string, string];
type Fields = [Pair[], [string, string[]][], string[], string, string, string[], Pair[]];

/** Parses the text of a `.drv` file. Unlike the JSON of `nix derivation show`, it is the same in all versions of Nix. */
export function parseDerivation(path: string, text: string): Derivation {
  const json = text.slice('Derive'.length).replace(/"[^"\\]*(?:\\.[^"\\]*)*"|[()]/gs, (token) => {
    if (token.length === 1) return token === '(' ? '[' : ']';
    return token.replace(/[^ -\uffff]/g, (control) => JSON.stringify(control).slice(1, -1));
  });
  const [outputs, inputs, sources, , , args, env] = JSON.parse(json) as Fields;
  return {
    path,
    sources,
    args,
    inputs: inputs.map(([input]) => input),
    outputs: Object.fromEntries(outputs),
    env: Object.fromEntries(env),
  };
}

/** Why Linux would not start the builder of a derivation: a line for each variable or argument that is too long. */
export function oversized({ path, args, env }: Derivation): string[] {
  const inFiles = env['passAsFile']?.split(/\s+/) ?? [];
  const variables = '__json' in env ? [] : Object.entries(env).filter(([name]) => !inFiles.includes(name));
  return [
    ...variables.map(([name, value]): Pair => [name, `${name}=${value}`]),
    ...args.map((arg, index): Pair => [`argument ${index + 1}`, arg]),
  ]
    .filter(([, text]) => Buffer.byteLength(text) > VARIABLE_BYTES_MAX)
    .map(([name, text]) => `${path}: ${name} has ${Buffer.byteLength(text)} bytes, over ${VARIABLE_BYTES_MAX}`);
}

/** A Nix store below a directory. */
export class Store {
  readonly root: string;
  readonly #known = new Map<string, Derivation>();

  constructor(root: string) {
    this.root = root;
  }

  /** The derivation with this store path. Throws if no evaluation has written it. */
  derivation(path: string): Derivation {
    const found = this.#known.get(path) ?? parseDerivation(path, readFileSync(join(this.root, path), 'utf8'));
    this.#known.set(path, found);
    return found;
  }

  /** These derivations, and all that their builds need. */
  closure(...paths: readonly string[]): Derivation[] {
    const all = new Set(paths);
    for (const path of all) for (const input of this.derivation(path).inputs) all.add(input);
    return [...all].map((path) => this.derivation(path));
  }

  /** Whether a source is all of nixpkgs: the flake's own path (see inputs.nix), or a copy of `pkgs.path`. */
  isNixpkgs(source: string): boolean {
    return source.endsWith('-nixpkgs-source') || existsSync(join(this.root, source, 'pkgs/top-level/all-packages.nix'));
  }
}
