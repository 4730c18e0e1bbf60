/** A Git repository with a flake that declares collections. It writes the output `n3x` by hand, and so needs no nixpkgs. */
import { execFileSync } from 'node:child_process';
import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { nixString } from '@n3x/core/base/nix-text';

/** The stand-in for nixpkgs and microvm.nix. */
export const TINY_GUEST = `path:${join(import.meta.dirname, '../../examples/tiny-guest')}`;
/** Settings for a Nix without a network. */
export const OFFLINE = 'experimental-features = nix-command flakes\nsubstituters =\nflake-registry =';

/** What a flake has. */
export interface Content {
  /** The options as JSON, for example `{ home: { vms: { db: { memory: '128M' } } } }`. */
  readonly collections?: object;
  /** A Nix expression for the module of each guest, for example `{ db: './db.nix' }`. */
  readonly guestModules?: Readonly<Record<string, string>>;
  /** Further lines of its outputs. They can use `inputs`. */
  readonly outputs?: string;
  /** The URL of each input. Default: {@link TINY_GUEST} as `nixpkgs` and `microvm`. */
  readonly inputs?: Readonly<Record<string, string>>;
}

/** The text of a flake.nix. Without `collections`, it has no output `n3x`. */
export function flakeText(content: Content): string {
  const {
    collections,
    guestModules = {},
    outputs = '',
    inputs = { nixpkgs: TINY_GUEST, microvm: TINY_GUEST },
  } = content;
  const modules = Object.entries(guestModules).map(([name, nix]) => `${nixString(name.replace('.', '_'))} = ${nix};`);
  const n3x = `n3x = {
      version = 1;
      collections = builtins.fromJSON ${nixString(JSON.stringify(collections ?? {}))};
      guestModules = { ${modules.join(' ')} };
    };`;
  const urls = Object.entries(inputs).map(([name, url]) => `${name}.url = ${nixString(url)};`);
  return `{
  inputs = { ${urls.join(' ')} };
  outputs = inputs: {
    ${collections === undefined ? '' : n3x}
    ${outputs}
  };
}
`;
}

/** A checkout on the branch `main`. */
export class TestFlake {
  readonly directory: string;

  /** Makes the directory. */
  constructor(directory: string) {
    this.directory = directory;
    mkdirSync(directory, { recursive: true });
    this.git('init', '--quiet', '--initial-branch', 'main');
  }

  /** Runs Git there, and gives its output. */
  git(...args: readonly string[]): string {
    const settings = ['-c', 'user.name=n3x', '-c', 'user.email=n3x@example.org'];
    return execFileSync('git', ['-C', this.directory, ...settings, ...args], {
      encoding: 'utf8',
      stdio: 'pipe',
    }).trim();
  }

  /** Writes files by their relative paths, and adds them to Git. */
  write(files: Readonly<Record<string, string>>): this {
    for (const [path, text] of Object.entries(files)) {
      mkdirSync(dirname(join(this.directory, path)), { recursive: true });
      writeFileSync(join(this.directory, path), text);
    }
    this.git('add', '--all');
    return this;
  }

  /** Writes flake.nix and its lock file, at the top or into `folder`. */
  declare(content: Content, folder = '.'): this {
    this.write({ [join(folder, 'flake.nix')]: flakeText(content) });
    const env = { ...process.env, NIX_CONFIG: OFFLINE };
    execFileSync('nix', ['flake', 'lock'], { cwd: join(this.directory, folder), env, stdio: 'pipe' });
    return this.write({});
  }

  /** Commits what was written, and gives the commit. `flags` are for `git commit`, such as `-S`. */
  commit(message = 'change', ...flags: readonly string[]): string {
    this.git('commit', '--quiet', '--allow-empty', '--message', message, ...flags);
    return this.git('rev-parse', 'HEAD');
  }

  /** The reference of its last commit on this machine. */
  get pinned(): string {
    return `git+file://${this.directory}?ref=main&rev=${this.git('rev-parse', 'HEAD')}`;
  }
}
