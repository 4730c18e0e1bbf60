/**
 * Builds a runner with Nix, and classifies failures. A pin is the exact version that a flake reference resolved to. To
 * root a store path is to protect it from garbage collection with a link.
 */

import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { configurationPath, findGuest, guestName } from '@n3x/core/guest/flake-guest';
import { addressFacts, GUEST_FACTS, guestFactsSchema } from '@n3x/core/guest/guest-facts';
import type { Pin } from '@n3x/core/model/vm/built';
import { parseAttribute } from '@n3x/core/model/vm/flake-attribute';
import type { Evaluated } from '@n3x/core/model/vm/revision';
import { z } from 'zod';
import { lchown, mkdir, mkdtemp, readlink, rm, writeFile } from '../base/disk.ts';
import { type Exec, exec, type RunOptions, type RunResult } from '../base/exec.ts';
import { DriverFailure } from '../base/failure.ts';
import { exists, readIfThere } from '../base/files.ts';
import { makeOwnDirectory } from '../base/guarded-files.ts';
import { BUILD_LOG, BuildLog } from './build-log.ts';
import {
  lockedInputs,
  readInput,
  readMetadata,
  refParameter,
  storedSource,
  withoutLastModified,
} from './flake-lock.ts';
import { foundGuestSchema, missingGuest, withGuestAttribute } from './found-guest.ts';
import { foreignRepositoryFailure } from './git-owner.ts';
import { callNix, type NixOptions, type NixResult, storeProgram } from './nix-calls.ts';
import { classifyNixFailure } from './nix-failure.ts';
import { findNixUser } from './nix-user.ts';
import { NotRefreshed } from './refreshes.ts';

/** The build target: `microvm.declaredRunner` of the guest at `<ref>#<attribute>`. */
export interface BuildTarget {
  /** The reference as users know it. */
  readonly ref: string;
  /**
   * The exact version to build. With `find`, the reference is resolved first, so that it cannot change during the
   * build.
   */
  readonly pin?: Pin | 'find';
  readonly attribute: string;
  /** The name of the VM, which selects the guest if `attribute` names a host. */
  readonly vm?: string;
  /** A Nix function that derives the guest to build from the one in the flake. */
  readonly variant?: string;
  /** Whether n3x has written the flake. */
  readonly isGenerated?: boolean;
  /** Directory for the log and for the link that roots the result. */
  readonly directory: string;
  /** Whether Nix must look up cached sources again. */
  readonly refresh?: boolean;
}

/** A target whose reference is already resolved. */
type ExactTarget = Omit<BuildTarget, 'pin'> & { readonly pin?: Pin };

/** A flake with a resolved reference. */
interface LockedTarget {
  readonly pin: Pin;
  /** Whether its source fully determines the build: it has no inputs, or its lock file covers all of them. */
  readonly isWhole: boolean;
}

export interface BuiltRunner {
  readonly storePath: string;
  /** The locked form of the flake's reference. */
  readonly pin?: Pin;
  readonly resources: Evaluated;
}

/** The result of evaluating a guest. */
interface Evaluation {
  /**
   * The attribute path from the target's configuration to the guest's. Empty unless the target is a host that contains
   * the guest.
   */
  readonly path: readonly string[];
  readonly resources: Evaluated;
  /** For a variant: the derivation of its runner, which no attribute of the flake names. */
  readonly derivation?: string | undefined;
}

/** Directory of the roots of a running build, in the VM's state directory. */
export const ROOTS = '.build';
/**
 * Time limit in ms for listing a flake's configurations. The list only improves an error message, so a timeout is not
 * reported.
 */
const LIST_TIMEOUT_MS = 20_000;
/** Time limit in ms for asking whether a path is valid. A failover waits for the answer. */
const VALID_TIMEOUT_MS = 10_000;
/** Maximum number of remembered builds. */
const BUILD_CACHE_MAX = 1024;

/** The Nix of this host. */
export class Nix {
  readonly #options: NixOptions;
  readonly #exec: Exec;
  /** Builds from immutable sources. */
  readonly #buildCache = new Map<string, BuiltRunner>();

  constructor(options: NixOptions, run: Exec = exec) {
    this.#options = options;
    this.#exec = run;
  }

  /**
   * Builds the runner of a user's flake, and roots it in {@link ROOTS}. Reads its resource needs while the build runs.
   * Rejects with a `DriverFailure`.
   */
  async build(target: BuildTarget, signal: AbortSignal): Promise<BuiltRunner> {
    refuseRelative(target.ref);
    const root = await this.#resultLink(target.directory, 'result');
    const log = await BuildLog.append(join(target.directory, BUILD_LOG));
    const evaluationAbort = new AbortController();
    try {
      const found = target.pin === 'find' ? await this.#resolveTarget(target, log, signal) : undefined;
      const pin = target.pin === 'find' ? found?.pin : target.pin;
      const { refresh, pin: _, ...rest } = target;
      const exact: ExactTarget =
        pin === undefined ? { ...rest, ...(refresh === true ? { refresh } : {}) } : { ...rest, pin };
      const key = `${refForNix(exact)}#${exact.attribute}`;
      // If the configuration is a host, the VM's name selects one of its guests, so the name is part of the key.
      const keyInHost = `${key} ${guestName(exact.attribute, exact.vm ?? '')}`;
      const isReusable = found?.isWhole === true && target.variant === undefined;
      const cached = isReusable ? (this.#buildCache.get(key) ?? this.#buildCache.get(keyInHost)) : undefined;
      if (cached !== undefined && (await exists(`${cached.storePath}/bin/microvm-run`))) {
        log.write(`n3x: this source was built before: ${cached.storePath}\n`);
        // The same source may have a different reference this time.
        return pin === undefined ? cached : { ...cached, pin };
      }
      const evaluation = this.#evaluate(exact, AbortSignal.any([signal, evaluationAbort.signal]));
      const storePath = await (exact.variant === undefined
        ? this.#makeRunner(exact, evaluation, (what) => this.#nixBuild(exact, root, log, signal, [what]))
        : this.#realise(exact, (await evaluation).derivation ?? '', root, log, signal));
      const { path, resources } = await evaluation;
      const built = { storePath, ...(pin === undefined ? {} : { pin }), resources };
      if (isReusable) this.#remember(path.length === 0 ? key : keyInHost, built);
      return built;
    } finally {
      evaluationAbort.abort();
      await log.end();
    }
  }

  /**
   * Builds the runner, and returns its store path. Most configurations are guests themselves, so the build starts
   * without waiting for the evaluation. If the configuration turns out to be a host, the guest within it is built next.
   */
  async #makeRunner(
    target: BuildTarget,
    evaluation: Promise<Evaluation>,
    make: (what: string) => Promise<string>,
  ): Promise<string> {
    const buildFoundGuest = async () => await make(runnerInstallable(target, (await evaluation).path));
    if (parseAttribute(target.attribute).guest !== undefined) return await buildFoundGuest();
    const isHost = evaluation.then(
      ({ path }) => path.length > 0,
      () => false,
    );
    try {
      const storePath = await make(runnerInstallable(target, []));
      if (!(await isHost)) return storePath;
    } catch (error) {
      // If the build and the evaluation both fail, throw the build's error, which says more. The exception is a build
      // that found no runner: then the evaluation's error is thrown.
      const reason = error instanceof DriverFailure ? error.reason : undefined;
      if (reason === 'AttributeMissing') await evaluation;
      else if (reason !== 'BuildFailed') throw error;
      if (!(await isHost)) throw error;
    }
    return await buildFoundGuest();
  }

  /** Resolves and evaluates a user's flake. Builds nothing, and writes no log. Rejects with a `DriverFailure`. */
  async inspect(target: Omit<BuildTarget, 'pin'>, signal: AbortSignal): Promise<Omit<BuiltRunner, 'storePath'>> {
    refuseRelative(target.ref);
    const found = await this.#resolveTarget(target, undefined, signal);
    const pinned = found === undefined ? {} : { pin: found.pin };
    const { resources } = await this.#evaluate({ ...target, ...pinned }, signal);
    return { ...pinned, resources };
  }

  /**
   * Builds something that n3x wrote for a VM: an output of a flake, or a file with a derivation. `link` names its root.
   * Returns its store path. Rejects with a `DriverFailure`.
   */
  async buildWritten(what: readonly string[], target: BuildTarget, link: string, signal: AbortSignal): Promise<string> {
    const root = await this.#resultLink(target.directory, link);
    const log = await BuildLog.append(join(target.directory, BUILD_LOG));
    try {
      return await this.#nixBuild({ ...target, isGenerated: true }, root, log, signal, what);
    } finally {
      await log.end();
    }
  }

  /** Puts files into the store without an evaluation. Those in `bin` become programs. Rejects with a `DriverFailure`. */
  async add(
    name: string,
    files: Readonly<Record<string, string>>,
    directory: string,
    signal: AbortSignal,
  ): Promise<string> {
    // Do not write the files in the VM's directory: its user could change a script there that root runs later.
    const draft = await mkdtemp(join(tmpdir(), 'n3x-runner-'));
    try {
      for (const [file, text] of Object.entries(files)) {
        await mkdir(dirname(join(draft, name, file)), { recursive: true });
        await writeFile(join(draft, name, file), text, { mode: file.startsWith('bin/') ? 0o755 : 0o644 });
      }
      const argv = [storeProgram(this.#options.binary), '--add', join(draft, name)] as const;
      const result = await callNix(this.#exec, this.#options, directory, argv, {
        timeoutMs: this.#options.buildTimeoutMs,
        signal,
      });
      if (result.code === 0) return result.stdout.trim();
      const { reason, message } = classifyNixFailure({ ref: name, attribute: name }, result, this.#options);
      // The files are n3x's own, so the fault is the host's.
      throw new DriverFailure(reason, message, true);
    } finally {
      await rm(draft, { recursive: true, force: true });
    }
  }

  /**
   * Whether Nix says that a store path is not valid. False if Nix fails or is slow, so that VMs still start when Nix
   * does not answer.
   */
  async isInvalid(path: string, directory: string, signal: AbortSignal): Promise<boolean> {
    const argv = [storeProgram(this.#options.binary), '--check-validity', '--print-invalid', path] as const;
    const { code, stdout } = await callNix(this.#exec, this.#options, directory, argv, {
      timeoutMs: VALID_TIMEOUT_MS,
      signal,
    });
    return code === 0 && stdout.trim() === path;
  }

  /** Fetches a store path from a binary cache, and roots it. Returns whether a cache had it. */
  async substitute(path: string, directory: string, signal: AbortSignal): Promise<boolean> {
    const root = await this.#resultLink(directory, 'result');
    const argv = [storeProgram(this.#options.binary), '--realise', path, '--add-root', root] as const;
    // Without an uplink, Nix would otherwise try each cache for more than a minute.
    const giveUpEarly = ['--option', 'connect-timeout', '5', '--option', 'download-attempts', '1'];
    const { code } = await this.#call(directory, [...argv, ...giveUpEarly], {
      timeoutMs: this.#options.buildTimeoutMs,
      signal,
    });
    return code === 0;
  }

  /** The path for a link that roots a result. Nix may write to its directory, and to nothing else of the VM. */
  async #resultLink(directory: string, link: string): Promise<string> {
    const user = await findNixUser(this.#options.user);
    const rootsDirectory = join(directory, ROOTS);
    await makeOwnDirectory(rootsDirectory, user?.uid);
    if (user !== undefined) await lchown(rootsDirectory, user.uid, user.gid);
    return join(rootsDirectory, link);
  }

  /** Runs `nix build` on the installables in `what`, with `root` as the result link. Returns the store path. */
  async #nixBuild(
    target: BuildTarget,
    root: string,
    log: BuildLog,
    signal: AbortSignal,
    what: readonly string[],
  ): Promise<string> {
    const result = await this.#callAndLog(log, target, this.#options.buildTimeoutMs, signal, [
      'build',
      '--print-build-logs',
      '--no-write-lock-file',
      ...(target.refresh === true ? ['--refresh'] : []),
      '--out-link',
      root,
      ...what,
    ]);
    if (result.code !== 0) throw await this.#failureOf(target, result, signal);
    return await readlink(root);
  }

  /** Like `#nixBuild`, for a derivation. Versions of `nix build` differ in how they name its output. */
  async #realise(
    target: BuildTarget,
    derivation: string,
    root: string,
    log: BuildLog,
    signal: AbortSignal,
  ): Promise<string> {
    const { binary, buildTimeoutMs } = this.#options;
    const args = ['--realise', derivation, '--add-root', root];
    const result = await this.#callAndLog(log, target, buildTimeoutMs, signal, args, storeProgram(binary));
    if (result.code !== 0) throw await this.#failureOf(target, result, signal);
    return await readlink(root);
  }

  /**
   * Fetches an input of a flake that n3x writes, and returns what it resolves to now. The log goes to `directory`.
   * Rejects with a `DriverFailure`.
   */
  async resolve(ref: string, directory: string, refresh: boolean, signal: AbortSignal): Promise<Pin> {
    refuseRelative(ref);
    const target = { ref, attribute: '', directory };
    const log = await BuildLog.append(join(directory, BUILD_LOG));
    const flake = (...args: string[]) =>
      this.#callAndLog(log, target, this.#options.buildTimeoutMs, signal, ['flake', ...args]);
    const metadata = (...args: string[]) => flake('metadata', '--json', '--no-write-lock-file', ...args);
    try {
      const result = await metadata(...(refresh ? ['--refresh'] : []), withoutLastModified(ref));
      if (result.code !== 0) throw await this.#failureOf(target, result, signal);
      const { stored, ...pin } = readInput(ref, result.stdout) ?? { ref };
      const path = storedSource({ stored });
      if (stored === undefined || path === undefined) return pin;
      // A Nix that mounts sources instead of copying them puts them into the store only on request.
      if (!(await exists(path))) await flake('prefetch', pin.locked ?? withoutLastModified(ref));
      // Older versions of Nix take no `dir` with `path:`.
      const isUsable = refParameter(stored, 'dir') === undefined || (await metadata(stored)).code === 0;
      return isUsable && (await exists(path)) ? { ...pin, stored } : pin;
    } finally {
      await log.end();
    }
  }

  /**
   * Whether Nix says that a flake lacks `output`. `nixpkgs` overrides the flake's input of that name, to avoid a
   * download.
   */
  async lacks(ref: string, output: string, nixpkgs: string, directory: string, signal: AbortSignal): Promise<boolean> {
    const args = ['eval', '--override-input', 'nixpkgs', nixpkgs, `${ref}#${output}`, '--apply', '_: true'];
    const options = { timeoutMs: this.#options.buildTimeoutMs, signal };
    const { stderr } = await this.#call(directory, [this.#options.binary, ...args], options);
    return NO_ATTRIBUTE.test(stderr);
  }

  /** What the target's reference resolves to now. Fetches it as well. Undefined when Nix cannot tell. */
  async #resolveTarget(
    target: BuildTarget,
    log: BuildLog | undefined,
    signal: AbortSignal,
  ): Promise<LockedTarget | undefined> {
    const result = await this.#callAndLog(log, target, this.#options.buildTimeoutMs, signal, [
      'flake',
      'metadata',
      '--json',
      '--no-write-lock-file',
      ...(target.refresh === true ? ['--refresh'] : []),
      target.ref,
    ]);
    if (result.code !== 0) throw await this.#failureOf(target, result, signal);
    const found = readMetadata(target.ref, result.stdout);
    if (found === undefined) return undefined;
    // A Nix that mounts sources instead of copying them has none in its store.
    if (found.pin.stored !== undefined && !(await exists(found.source))) {
      const { stored: _, ...pin } = found.pin;
      return { pin, isWhole: false };
    }
    const isWhole = found.pin.stored !== undefined && (await locksAllInputs(found.source, found.inputs));
    return { pin: found.pin, isWhole };
  }

  /** Runs Nix, and writes its command and output to the log. */
  async #callAndLog(
    log: BuildLog | undefined,
    { directory }: BuildTarget,
    timeoutMs: number,
    signal: AbortSignal,
    args: readonly string[],
    program = this.#options.binary,
  ): Promise<NixResult> {
    const argv = [program, ...args] as const satisfies [string, ...string[]];
    log?.write(`$ ${argv.join(' ')}\n`);
    const result = await this.#call(directory, argv, {
      timeoutMs,
      onOutput: (chunk, stream) => {
        if (stream === 'stderr') log?.write(chunk);
      },
      signal,
    });
    if (result.spawnError !== undefined) log?.write(`${program}: ${result.spawnError}\n`);
    return result;
  }

  /** Runs Nix as the user for flakes. */
  async #call(
    directory: string,
    argv: readonly [string, ...string[]],
    options: Pick<RunOptions, 'timeoutMs' | 'onOutput' | 'signal'>,
  ): Promise<NixResult> {
    return await callNix(this.#exec, this.#options, directory, argv, options, await findNixUser(this.#options.user));
  }

  #remember(what: string, built: BuiltRunner): void {
    if (this.#buildCache.size >= BUILD_CACHE_MAX) this.#buildCache.clear();
    this.#buildCache.set(what, built);
  }

  /** The resources that a generated guest needs according to its configuration. Rejects with a `DriverFailure`. */
  async resources(target: BuildTarget, signal: AbortSignal): Promise<Evaluated> {
    const { guest, ...resources } = (await this.#evaluate(target, signal)).resources;
    return { ...resources, ...addressFacts(guest?.addresses ?? []) };
  }

  async #evaluate(target: BuildTarget, signal: AbortSignal): Promise<Evaluation> {
    const { attribute, vm = attribute } = target;
    const result = await this.#call(
      target.directory,
      [
        this.#options.binary,
        'eval',
        '--json',
        '--no-write-lock-file',
        installable(target),
        '--apply',
        guestReader(attribute, vm, target.variant),
      ],
      { timeoutMs: this.#options.buildTimeoutMs, signal },
    );
    if (result.code !== 0) throw await this.#failureOf(target, result, signal);
    const { guests } = parseEvalOutput(z.object({ guests: z.array(z.string()).optional() }), result, target);
    if (guests !== undefined) throw missingGuest(target, guestName(attribute, vm), guests);
    const { path, derivation } = parseEvalOutput(foundGuestSchema, result, target);
    const facts = parseEvalOutput(guestFactsSchema, result, target);
    return { path, derivation, resources: withGuestAttribute(facts, attribute, vm, path) };
  }

  /** Turns a failed call of Nix into a `DriverFailure`, with advice where the cause is known. */
  async #failureOf(target: BuildTarget, result: NixResult, signal: AbortSignal): Promise<DriverFailure> {
    const user = await findNixUser(this.#options.user);
    const foreign = GIT_REFUSES.test(result.stderr) ? await foreignRepositoryFailure(target.ref, user) : undefined;
    if (foreign !== undefined) return foreign;
    const failure = classifyNixFailure(target, result, this.#options);
    // An update that waited for the server would keep the VM from starting. One that fails returns it to its last build.
    if (result.notRefreshed !== undefined) return new NotRefreshed(failure.reason, failure.message, false);
    if (user !== undefined && (failure.reason === 'FlakeNotFound' || failure.message.includes('Permission denied'))) {
      const message = `${failure.message} (n3xd reads flakes as the user ${user.name})`;
      return new DriverFailure(failure.reason, message, failure.retriable);
    }
    if (failure.reason !== 'AttributeMissing' || signal.aborted) return failure;
    const names = await this.#configurations(target, signal);
    if (names === undefined) return failure;
    const list = names.length === 0 ? 'it has none' : `it has ${names.slice(0, 20).join(', ')}`;
    const { output, configuration } = parseAttribute(target.attribute);
    const message = names.includes(configuration)
      ? `${output}.${configuration} of ${target.ref} has no config.microvm.declaredRunner: it must import microvm.nix's module`
      : `${target.ref} has no ${output}.${configuration}: ${list}`;
    return new DriverFailure('AttributeMissing', message, false);
  }

  /** Names of the NixOS configurations in a flake. Undefined when they cannot be determined. */
  async #configurations(target: BuildTarget, signal: AbortSignal): Promise<string[] | undefined> {
    const result = await this.#call(
      target.directory,
      [
        this.#options.binary,
        'eval',
        '--json',
        '--no-write-lock-file',
        `${refForNix(target)}#${parseAttribute(target.attribute).output}`,
        '--apply',
        'builtins.attrNames',
      ],
      { timeoutMs: LIST_TIMEOUT_MS, signal },
    );
    if (result.code !== 0) return NO_ATTRIBUTE.test(result.stderr) ? [] : undefined;
    return parseEvalOutput(z.array(z.string()), result, target);
  }
}

const NO_ATTRIBUTE = /does not provide attribute/;
/** Nix prints this when Git, or the library in its place, refuses to read a repository. There are other causes too. */
const GIT_REFUSES = /not owned by current user|dubious ownership|program 'git' failed/;

/**
 * The Nix function with which n3xd evaluates a guest. It takes the configuration that `attribute` names. With `variant`,
 * a function of the evaluated guest, it reads that function's result, and adds the `derivation` of its runner.
 */
export function guestReader(attribute: string, vm: string, variant?: string): string {
  return `system:
    let
      found = (${findGuest(attribute, vm)}) system;
      config = ${variant === undefined ? 'found.config' : `((${variant}) found.guest).config`};
    in
    if found ? guests then found else (${GUEST_FACTS}) config // {
      inherit (found) path;
      ${variant === undefined ? '' : 'derivation = config.microvm.declaredRunner.drvPath;'}
    }`;
}

/** Reads what `nix eval --json` printed. A flake may give any value. Throws a `DriverFailure` that names the wrong one. */
function parseEvalOutput<T>(schema: z.ZodType<T>, { stdout }: RunResult, { ref }: BuildTarget): T {
  const checked = schema.safeParse(JSON.parse(stdout));
  if (checked.success) return checked.data;
  const [issue] = checked.error.issues;
  throw new DriverFailure(
    'Unsupported',
    `n3x cannot use "${issue?.path.join('.')}" of ${ref}: ${issue?.message}`,
    false,
  );
}

function installable(target: BuildTarget): string {
  return `${refForNix(target)}#${configurationPath(target.attribute)}`;
}

/** The installable of the runner of the guest at `path`. Names are quoted because they may contain dots. */
function runnerInstallable(target: BuildTarget, path: readonly string[]): string {
  return [installable(target), ...path.map((name) => `"${name}"`), 'config.microvm.declaredRunner'].join('.');
}

/** The reference to pass to Nix. */
function refForNix({ ref, pin }: Pick<BuildTarget, 'ref' | 'pin'>): string {
  return pin === undefined || pin === 'find' ? ref : (pin.stored ?? pin.locked ?? ref);
}

/** Whether the `flake.lock` in `source` locks exactly these inputs. True if there are none. */
async function locksAllInputs(source: string, inputs: string): Promise<boolean> {
  if (inputs === '') return true;
  const lock = await readIfThere(join(source, 'flake.lock'));
  return lock !== undefined && lockedInputs(lock) === inputs;
}

/** Throws for a relative reference. It depends on the current directory, so it means nothing on another host. */
function refuseRelative(ref: string): void {
  const path = /^(?:path:|git\+file:(?:\/\/)?)(.*)$/.exec(ref)?.[1] ?? (/^[.~]/.test(ref) ? ref : '/');
  if (path.startsWith('/')) return;
  throw new DriverFailure('FlakeNotFound', `the flake ${ref} needs an absolute path`, false);
}
