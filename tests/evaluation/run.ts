/** `npm run nix:eval`: evaluates n3x's Nix code with a whole nixpkgs. docs/internals/evaluation.md describes it. */
import { spawnSync } from 'node:child_process';
import { cpSync, existsSync, mkdtempSync, realpathSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { allFiles, ROOT } from '../architecture/sources.ts';
import { type Item, runItem } from './item.ts';
import { allItems } from './items.ts';
import { evaluate, type Setup, whyUnfit } from './nix.ts';
import { changed, type Fingerprints, fingerprints, remember } from './record.ts';
import { Store } from './store.ts';

const USAGE = `Usage: npm run nix:eval -- --nixpkgs FOLDER --microvm FOLDER [OPTION...] [ITEM...]

Evaluates n3x's Nix code with a whole nixpkgs. Builds nothing, and needs no network.

  ITEM               only the items with this text in their names
  --nixpkgs FOLDER   a checkout of nixpkgs (default: $NIXPKGS)
  --microvm FOLDER   a checkout of microvm.nix (default: $MICROVM_NIX)
  --others FOLDER    has the checkouts disko, nixos-hardware, jetpack-nixos, sops-nix, agenix and colmena
  --nix FOLDER       the folder with nix-instantiate, of Nix 2.18 or later (default: from PATH)
  --changed          only the items whose sources have changed since they passed
  --jobs N           evaluations at a time; each needs up to 2 GB of memory (default: 1)
  --list             print the names of the items, and evaluate nothing`;

const TEXT = { type: 'string' } as const;
const FLAG = { type: 'boolean' } as const;
const OPTIONS = {
  nixpkgs: TEXT,
  microvm: TEXT,
  others: TEXT,
  nix: TEXT,
  jobs: TEXT,
  changed: FLAG,
  list: FLAG,
  help: FLAG,
};

function refuse(why: string): never {
  console.error(`nix:eval: ${why}`);
  process.exit(2);
}

function readArguments() {
  try {
    return parseArgs({ options: OPTIONS, allowPositionals: true });
  } catch (error) {
    return refuse(`${(error as Error).message.split(/\.\s/)[0]}: see --help`);
  }
}

/** npm runs scripts in the repository, but paths are relative to where the user is. */
function typed(path: string): string {
  return resolve(process.env['INIT_CWD'] ?? '', path);
}

/** The real path of a checkout, which must have the file `sign`. */
function checkout(option: string, folder: string | undefined, project: string, sign: string): string {
  if (!folder) refuse(`name a checkout of ${project} with ${option} FOLDER`);
  if (!existsSync(join(typed(folder), sign))) refuse(`${option}: ${folder} is not ${project}, since it has no ${sign}`);
  return realpathSync(typed(folder));
}

/** Runs the items, prints and records each result, and counts those that have passed. */
async function runAll(setup: Setup, items: readonly Item[], current: Fingerprints, jobs: number): Promise<number> {
  const waiting = items.values();
  let passed = 0;
  const work = async (): Promise<void> => {
    for (const item of waiting) {
      const { faults, notes } = await runItem(setup, item);
      if (setup.signal?.aborted) return;
      console.log(`${faults.length === 0 ? 'ok  ' : 'FAIL'} ${item.name}`);
      const lines = [...faults, ...notes.map((note) => `expected warning: ${note}`)];
      for (const text of lines) console.log(text.replace(/^/gm, '       '));
      remember(current, item.name, faults.length === 0);
      if (faults.length === 0) passed += 1;
    }
  };
  await Promise.all(Array.from({ length: jobs }, work));
  return passed;
}

const { values, positionals } = readArguments();
if (values.help) {
  console.log(USAGE);
  process.exit(0);
}
const all = allItems();
const current = fingerprints(all);
for (const part of positionals) {
  if (!all.some(({ name }) => name.includes(part))) refuse(`no item has '${part}' in its name: see --list`);
}
const wanted = values.changed ? changed(current) : Object.keys(current);
const items = all.filter(
  ({ name }) => wanted.includes(name) && (positionals.length === 0 || positionals.some((part) => name.includes(part))),
);
if (values.list) {
  for (const { name } of items) console.log(name);
  process.exit(0);
}
const jobs = Number(values.jobs ?? 1);
if (!Number.isInteger(jobs) || jobs < 1 || jobs > 64)
  refuse(`--jobs takes a number from 1 to 64, not '${values.jobs}'`);
const { NIXPKGS, MICROVM_NIX } = process.env;
const nixpkgs = checkout('--nixpkgs', values.nixpkgs ?? NIXPKGS, 'nixpkgs', 'pkgs/top-level/all-packages.nix');
const microvm = checkout('--microvm', values.microvm ?? MICROVM_NIX, 'microvm.nix', 'nixos-modules/microvm');
const others = Object.fromEntries(
  ['disko', 'nixos-hardware', 'jetpack-nixos', 'sops-nix', 'agenix', 'colmena'].flatMap((name) =>
    values.others === undefined ? [] : [[name, checkout('--others', join(values.others, name), name, 'flake.nix')]],
  ),
);
const program = values.nix === undefined ? 'nix-instantiate' : join(typed(values.nix), 'nix-instantiate');
const unfit = whyUnfit(program);
if (unfit !== undefined) refuse(unfit);

const ending = new AbortController();
for (const name of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) process.on(name, () => ending.abort());
const directory = realpathSync(mkdtempSync(join(tmpdir(), 'n3x-eval-')));
try {
  // A flake has only the files that Git does not ignore. And a copy stays the same while its author goes on editing.
  const n3x = join(directory, 'n3x');
  for (const file of allFiles()) cpSync(join(ROOT, file), join(n3x, file), { verbatimSymlinks: true });
  const store = new Store(join(directory, 'store'));
  const setup = { program, flakes: { nixpkgs, microvm, n3x }, others, directory, store, signal: ending.signal };
  // Two processes of Nix cannot create the database of a store at the same time.
  await evaluate(setup, 'builtins.toFile "first" ""');
  const passed = await runAll(setup, items, current, jobs);
  console.log(`\n${passed} of ${items.length} passed${ending.signal.aborted ? ' before the interruption' : ''}`);
  process.exitCode = passed === items.length ? 0 : 1;
} finally {
  // Nix makes the folders in its store read-only.
  spawnSync('chmod', ['-R', 'u+w', directory]);
  rmSync(directory, { recursive: true, force: true, maxRetries: 3 });
}
