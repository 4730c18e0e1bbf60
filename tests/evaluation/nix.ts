/** Evaluates Nix expressions with nixpkgs, microvm.nix and this repository as flakes. Builds and fetches nothing. */
import { execFile, spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, writeFileSync } from 'node:fs';
import { dirname, isAbsolute, join } from 'node:path';
import type { Store } from './store.ts';

/** The oldest Nix that nixpkgs accepts. */
const OLDEST = { major: 2, minor: 18 };
/** Time limit for one evaluation in ms. */
const TIMEOUT_MS = 3_600_000;
/** Nix collects no garbage until it has used this much memory, which is enough for one system. */
const HEAP = '1500M';
const OUTPUT_BYTES_MAX = 67_108_864;

/** Where and with what expressions are evaluated. */
export interface Setup {
  /** The program `nix-instantiate`. */
  readonly program: string;
  /** Folders of the flakes, without links in their paths. */
  readonly flakes: { readonly nixpkgs: string; readonly microvm: string; readonly n3x: string };
  /** Folders of further flakes, by their names. */
  readonly others?: Readonly<Record<string, string>>;
  /** A temporary directory. */
  readonly directory: string;
  readonly store: Store;
  /** Ends a running evaluation. */
  readonly signal?: AbortSignal;
}

/** Texts of files, by their relative paths. */
export type Files = Readonly<Record<string, string>>;

/** The result of an expression. */
export interface Evaluation {
  /** Its JSON, parsed. */
  readonly value: unknown;
  /** All that Nix printed besides: one entry for each warning or trace. */
  readonly warnings: readonly string[];
}

/** Why `program` cannot evaluate nixpkgs. Undefined if it can. */
export function whyUnfit(program: string): string | undefined {
  const needed = `nixpkgs needs Nix ${OLDEST.major}.${OLDEST.minor} or later: put one on PATH, or name its folder with --nix`;
  const { stdout, error } = spawnSync(program, ['--version'], { encoding: 'utf8' });
  if (error !== undefined) return `cannot run ${program}, and ${needed}`;
  const [version = 'of an unknown version', major = 0, minor = 0] = /(\d+)\.(\d+)\S*/.exec(stdout) ?? [];
  const isFit = Number(major) > OLDEST.major || (Number(major) === OLDEST.major && Number(minor) >= OLDEST.minor);
  return isFit ? undefined : `${program} is Nix ${version}, and ${needed}`;
}

/** A text as a Nix string. */
export function nixString(text: string): string {
  return `"${text.replace(/[\\"$]/g, '\\$&')}"`;
}

function write(folder: string, files: Files): void {
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(join(folder, path)), { recursive: true });
    writeFileSync(join(folder, path), text);
  }
}

/**
 * Runs a script with `bash -e` in a new home folder that has `files`. Its `nix` has flakes, no caches, and a store in that
 * folder. `$NIXPKGS`, `$MICROVM_NIX` and `$N3X` are the folders of the flakes. Returns the output, or rejects with the errors.
 */
export async function shell(setup: Setup, script: string, files: Files = {}): Promise<string> {
  const { program, directory, flakes, signal } = setup;
  const home = mkdtempSync(join(directory, 'item-'));
  const settings = [
    'experimental-features = nix-command flakes',
    'flake-registry =',
    'substituters =',
    'build-users-group =',
    'fsync-metadata = false',
  ];
  write(home, files);
  const env = {
    PATH: [...(isAbsolute(program) ? [dirname(program)] : []), process.env['PATH']].join(':'),
    HOME: home,
    NIX_CONF_DIR: directory,
    NIX_CONFIG: settings.join('\n'),
    NIX_REMOTE: `local?root=${home}/store`,
    NIXPKGS: flakes.nixpkgs,
    MICROVM_NIX: flakes.microvm,
    N3X: flakes.n3x,
    GC_INITIAL_HEAP_SIZE: HEAP,
  };
  const options = { cwd: home, env, timeout: TIMEOUT_MS, maxBuffer: OUTPUT_BYTES_MAX, ...(signal && { signal }) };
  return await new Promise((resolve, reject) => {
    execFile('bash', ['-ec', script], options, (error, stdout, stderr) =>
      error === null ? resolve(stdout) : reject(new Error(`the script failed: ${stdout}${stderr}`)),
    );
  });
}

/**
 * Evaluates an expression in a process of its own, and writes its derivations into the store. The expression can use
 * the flakes `nixpkgs`, `microvm` and `n3x`, nixpkgs's `lib`, the `folders` of all flakes, and `callFlake FOLDER`.
 * `files` are in its folder, so
 * `callFlake ./.` is the flake among them. Rejects with the message of Nix.
 */
export async function evaluate(setup: Setup, expression: string, files: Files = {}): Promise<Evaluation> {
  const { program, directory, store, signal } = setup;
  const flakes = { ...setup.flakes, ...setup.others };
  const here = mkdtempSync(join(directory, 'item-'));
  const folders = Object.entries(flakes).map(([name, folder]) => `${name} = /. + ${nixString(folder)};`);
  const inputs = `import ${nixString(join(import.meta.dirname, 'inputs.nix'))} { ${folders.join(' ')} }`;
  const main = `let inherit (${inputs}) nixpkgs microvm n3x lib callFlake folders; in\n${expression}\n`;
  write(here, { ...files, 'evaluated.nix': main });
  const settings = {
    // Forbids downloads, variables of the environment, and files outside the folders of `-I`.
    'restrict-eval': 'true',
    'allow-import-from-derivation': 'false',
    // A flake has no `builtins.currentSystem`.
    system: 'no-system',
    substituters: '',
    'build-users-group': '',
    'fsync-metadata': 'false',
  };
  const args = [
    ...['--eval', '--strict', '--json', '--read-write-mode', '--store', store.root],
    ...Object.entries(settings).flatMap((setting) => ['--option', ...setting]),
    ...[...Object.values(flakes), import.meta.dirname, here].flatMap((folder) => ['-I', folder]),
    join(here, 'evaluated.nix'),
  ];
  // The settings of this machine and its user must not change the result.
  const own = { PATH: process.env['PATH'], HOME: directory, NIX_CONF_DIR: directory, NO_COLOR: '1' };
  const env = { ...own, GC_INITIAL_HEAP_SIZE: HEAP };
  const options = { env, timeout: TIMEOUT_MS, maxBuffer: OUTPUT_BYTES_MAX, ...(signal && { signal }) };
  return await new Promise((resolve, reject) => {
    execFile(program, args, options, (error, stdout, stderr) => {
      if (error !== null) return reject(new Error(stderr.trim() || `Nix ended with ${error.signal ?? error.code}`));
      const warnings = stderr.split(/^(?=trace: |(?:evaluation )?warning: )/m).map((text) => text.trim());
      resolve({ value: JSON.parse(stdout), warnings: warnings.filter((text) => text !== '') });
    });
  });
}
