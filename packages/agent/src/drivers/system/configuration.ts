/** Asks Nix about the host's configuration in a flake: the revision, the system it describes, and that system itself. */

import { join } from 'node:path';
import { firstFew } from '@n3x/core/base/first-few';
import { isLocalFlake } from '@n3x/core/model/names';
import { configurationsOf } from '@n3x/core/model/netboot/install';
import { z } from 'zod';
import { mkdir, realpath, rm } from '../../base/disk.ts';
import { childEnvironment, type Exec, exec, type RunResult } from '../../base/exec.ts';
import { DriverFailure } from '../../base/failure.ts';
import { exists } from '../../base/files.ts';
import { readMetadata } from '../../nix/flake-lock.ts';
import { callNix, type NixCallContext, type NixOptions } from '../../nix/nix-calls.ts';
import { classifyNixFailure } from '../../nix/nix-failure.ts';
import { type SystemPlaces, switcherOf } from './places.ts';

/** Matches the errors with which Nix's libgit2 and git itself refuse a repository of another user. */
const OF_ANOTHER_USER =
  /repository path '(.+?)' is not owned by current user|dubious ownership in repository at '(.+?)'/;

/** Makes Nix fetch the flake again, and leave its lock file alone. */
const REFRESH_FLAGS = ['--refresh', '--no-write-lock-file'];

function outputOf(flake: string, name: string, part: string): string {
  return `${flake}#nixosConfigurations."${name}".config.system.build.${part}`;
}

/** What the calls of Nix need. */
export interface ConfigurationOptions {
  readonly places: SystemPlaces;
  /** Name of this host, which is also the name of its configuration. */
  readonly hostName: () => string;
  /** The host's class. Its configuration is used if the flake has none with the host's name. */
  readonly className?: () => string | undefined;
  readonly nix: () => NixOptions;
  readonly exec?: Exec;
}

/** The configuration of this host, in any flake. All methods reject with a `DriverFailure`. */
export class HostConfiguration {
  readonly #options: ConfigurationOptions;
  readonly #exec: Exec;

  constructor(options: ConfigurationOptions) {
    this.#options = options;
    const run = options.exec ?? exec;
    this.#exec = (argv, { env, ...rest }) =>
      run(argv, { ...rest, env: { ...(env ?? childEnvironment()), PATH: options.places.path } });
  }

  /**
   * Returns the flake reference pinned to its current revision. A local directory, or a flake without a revision, is
   * returned unchanged.
   */
  async revision(flake: string, context: NixCallContext): Promise<string> {
    if (isLocalFlake(flake)) return flake;
    const args = ['flake', 'metadata', '--json', ...REFRESH_FLAGS, flake];
    const result = await this.#call(flake, [this.#options.nix().binary, ...args], context);
    const locked = readMetadata(flake, result.stdout)?.pin.locked;
    if (locked !== undefined) return locked;
    context.log?.write(`n3x: Nix names no revision of ${flake}, so hosts may build different ones\n`);
    return flake;
  }

  /** Store path of the system that the flake describes. Evaluates, and builds nothing. */
  async systemPath(flake: string, context: NixCallContext): Promise<string> {
    const attribute = outputOf(flake, await this.#configurationName(flake, context), 'toplevel.outPath');
    const args = ['eval', '--raw', ...REFRESH_FLAGS, attribute];
    return (await this.#call(flake, [this.#options.nix().binary, ...args], context)).stdout.trim();
  }

  /**
   * Builds the system in the subdirectory `name`, and returns its store path. The `result` link there protects it from
   * garbage collection until the next build.
   */
  async build(flake: string, name: string, context: NixCallContext): Promise<string> {
    const directory = join(this.#options.places.directory, name);
    await mkdir(directory, { recursive: true, mode: 0o700 });
    await rm(join(directory, 'result'), { force: true });
    const argv = [
      ...(['nixos-rebuild', 'build', '--flake', `${flake}#${await this.#configurationName(flake, context)}`] as const),
      ...[...REFRESH_FLAGS, '--print-build-logs'],
    ] satisfies [string, ...string[]];
    await this.#call(flake, argv, context, directory);
    const to = await realpath(join(directory, 'result'));
    // Verify the result, because Nix can return a wrong path.
    for (const path of [join(to, 'nixos-version'), switcherOf(to)]) {
      if (!(await exists(path))) throw new DriverFailure('BuildFailed', `${to} is not a NixOS system`, false);
    }
    return to;
  }

  /** The first of these configurations that the flake has. */
  async choose(flake: string, wanted: readonly string[], context: NixCallContext): Promise<string> {
    const args = ['eval', '--json', ...REFRESH_FLAGS, `${flake}#nixosConfigurations`, '--apply', 'builtins.attrNames'];
    const { stdout } = await this.#call(
      flake,
      [this.#options.nix().binary, ...args],
      context,
      undefined,
      `${flake} has no nixosConfigurations`,
    );
    const names = z.array(z.string()).parse(JSON.parse(stdout));
    const found = wanted.find((name) => names.includes(name));
    if (found !== undefined) return found;
    const message = `${flake} has no nixosConfigurations.${wanted.join(' or .')}. It has ${firstFew(names, 12) || 'none'}`;
    throw new DriverFailure('AttributeMissing', message, false);
  }

  /**
   * Runs `nix` with `args` on the attribute `system.build.<part>` of the configuration `name`, and returns its output.
   * If the attribute is missing, the error advises importing `module`.
   */
  async ask(
    { flake, name, part, module }: Readonly<Record<'flake' | 'name' | 'part' | 'module', string>>,
    args: readonly string[],
    context: NixCallContext,
  ): Promise<string> {
    const argv = [this.#options.nix().binary, ...args, ...REFRESH_FLAGS, outputOf(flake, name, part)] as const;
    const missing = `nixosConfigurations.${name} has no system.build.${part}: import ${module} there`;
    return (await this.#call(flake, argv, context, undefined, missing)).stdout;
  }

  async #configurationName(flake: string, context: NixCallContext): Promise<string> {
    const name = this.#options.hostName();
    const className = this.#options.className?.();
    return className ? await this.choose(flake, configurationsOf(name, className), context) : name;
  }

  /**
   * Runs a Nix command in `directory`, and turns its failure into a `DriverFailure`. `missing` replaces the message for
   * a missing attribute.
   */
  async #call(
    flake: string,
    argv: readonly [string, ...string[]],
    { log, signal }: NixCallContext,
    directory = this.#options.places.directory,
    missingMessage?: string,
  ): Promise<RunResult> {
    const nix = this.#options.nix();
    await mkdir(directory, { recursive: true, mode: 0o700 });
    log?.write(`$ ${argv.join(' ')}\n`);
    const result = await callNix(this.#exec, nix, directory, argv, {
      timeoutMs: nix.buildTimeoutMs,
      signal,
      onOutput: (chunk, stream) => {
        // The stdout of `nix` is its result, and does not belong in the log.
        if (stream === 'stderr' || argv[0] === 'nixos-rebuild') log?.write(chunk);
      },
    });
    if (result.code === 0) return result;
    if (result.spawnError !== undefined && argv[0] === 'nixos-rebuild') {
      const message = `cannot run nixos-rebuild (${result.spawnError}): set system.tools.nixos-rebuild.enable on this host`;
      throw new DriverFailure('NixMissing', message, false);
    }
    const [, byNix, byGit] = OF_ANOTHER_USER.exec(result.stderr) ?? [];
    const repository = byNix ?? byGit;
    if (repository !== undefined) throw foreignRepositoryFailure(flake, repository.replace(/\/(?:\.git\/?)?$/, ''));
    const attribute = this.#options.hostName();
    // nixos-rebuild repeats its long Nix command line after the error. The log has that line, so leave it out of the
    // message.
    const stderr = result.stderr.replace(/^Command '.*' returned non-zero exit status \d+\.$/m, '');
    const failure = classifyNixFailure({ ref: flake, attribute }, { ...result, stderr }, nix);
    if (failure.reason !== 'AttributeMissing') throw failure;
    const message = `${flake} has no nixosConfigurations.${attribute}: a host takes the configuration with its own name`;
    throw new DriverFailure('AttributeMissing', missingMessage ?? message, false);
  }
}

/**
 * Explains that Git refuses a repository of another user. n3x does not turn that check off, because it protects root
 * from the repository's settings.
 */
function foreignRepositoryFailure(flake: string, repository: string): DriverFailure {
  const path = `path:${encodeURI(repository)}`;
  const url = URL.parse(flake);
  const subdirectory = url?.searchParams.get('dir');
  const isTheFlake = url?.protocol === 'git+file:' && url.pathname.replace(/\/$/, '') === encodeURI(repository);
  const advice = isTheFlake
    ? `use --flake ${path}${subdirectory ? `?dir=${encodeURI(subdirectory)}` : ''}`
    : `name it as ${path} in the flake`;
  const message = `systems are built as root, and Git refuses ${repository} because it belongs to another user: ${advice}, which copies untracked files into the Nix store too, or give the repository to root`;
  return new DriverFailure('FlakeNotFound', message, false);
}
