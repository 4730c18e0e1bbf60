/** Builds the system of this host with nixos-rebuild, and finds out what it would change. */
import { join } from 'node:path';
import { describeError } from '@n3x/core/base/errors';
import type { BuiltSystem, SystemAction } from '@n3x/core/ports/system';
import { childEnvironment, type Exec, exec } from '../../base/exec.ts';
import { DriverFailure } from '../../base/failure.ts';
import { readIfThere } from '../../base/files.ts';
import type { BuildLog } from '../../nix/build-log.ts';
import { externalInstallerProblem, findBootLoader, loaderChangeProblem } from './boot-loader.ts';
import { type ConfigurationOptions, HostConfiguration } from './configuration.ts';
import { compareSystems, type Differences, describeChanges, rebootReasons } from './differences.ts';
import { systemsOf } from './places.ts';
import { mustPassPreSwitchChecks } from './pre-switch-checks.ts';
import { recordDirectory } from './record.ts';
import { beginLog } from './rollout-log.ts';
import { whatWentWrong } from './units.ts';

const LIST_TIMEOUT_MS = 120_000;
/** Bytes kept of a list of store paths. */
const LIST_BYTES = 16 * 1_048_576;
/**
 * The unit of the NixOS module that starts the rollback timer after a trial boot, which is a single boot into a new
 * system.
 */
const BOOT_UNIT = 'n3x-rollout-boot.service';

/** Builds systems for this host. */
export class SystemBuild {
  readonly #options: ConfigurationOptions;
  readonly #exec: Exec;
  readonly #configuration: HostConfiguration;

  constructor(options: ConfigurationOptions) {
    this.#options = options;
    this.#configuration = new HostConfiguration(options);
    const run = options.exec ?? exec;
    this.#exec = (argv, { env, ...rest }) =>
      run(argv, { ...rest, env: { ...(env ?? childEnvironment()), PATH: options.places.path } });
  }

  /**
   * Builds the system of a rollout. Rejects with a `DriverFailure` when another attempt may help. A permanent failure
   * resolves with `to: null` and its message.
   */
  async build(
    { createdIndex, spec }: Extract<SystemAction, { type: 'build' }>,
    signal: AbortSignal,
  ): Promise<BuiltSystem> {
    const { places } = this.#options;
    const { running, next } = await systemsOf(places);
    try {
      const { flake } = spec;
      return await this.#withBuildLog(createdIndex, async (log) => {
        // A plain restart builds nothing, and boots the system that is the default already.
        const isRestart = spec.action === 'reboot' || flake === undefined;
        const to = isRestart ? next : await this.#configuration.build(flake, 'build', { log, signal });
        const loaderProblem = isRestart ? undefined : await loaderChangeProblem(running, to);
        if (loaderProblem !== undefined) throw new DriverFailure('Unsupported', loaderProblem, false);
        const reasons = await rebootReasons(places, to);
        const way = isRestart || reasons.length > 0 ? 'reboot' : 'live';
        if (way === 'reboot' && running !== to) {
          await this.#requireTrialBoot(to, isRestart ? [] : reasons);
          // Check now, so that the host is not drained in vain. `change.sh` checks again when the host is updated.
          await mustPassPreSwitchChecks({ places, exec: this.#exec }, to, { log, signal });
        }
        return { createdIndex, from: running, to, way, message: await this.#describe(running, to, reasons) };
      });
    } catch (error) {
      if (!(error instanceof DriverFailure) || error.retriable) throw error;
      return { createdIndex, to: null, way: 'live', message: error.message.slice(0, 1024) };
    }
  }

  /** Returns a rollout's flake reference, pinned to its current revision. Rejects with a `DriverFailure`. */
  async lock({ createdIndex, flake }: Extract<SystemAction, { type: 'lock' }>, signal: AbortSignal): Promise<string> {
    return await this.#withBuildLog(createdIndex, (log) => this.#configuration.revision(flake, { log, signal }));
  }

  async #withBuildLog<T>(createdIndex: number, work: (log: BuildLog) => Promise<T>): Promise<T> {
    const log = await beginLog(this.#options.places, createdIndex);
    try {
      return await work(log);
    } catch (error) {
      log.write(`n3x: ${describeError(error)}\n`);
      throw error;
    } finally {
      await log.end();
    }
  }

  /** Refuses a reboot if the host could not return from the new system without help. */
  async #requireTrialBoot(to: string, reasons: readonly string[]): Promise<void> {
    const { places } = this.#options;
    const why = reasons.length === 0 ? '' : ` It needs a reboot: ${reasons.join(', ')}.`;
    const refuse = (text: string): DriverFailure => new DriverFailure('Unsupported', `${text}.${why}`, false);
    const { next } = await systemsOf(places);
    const loader = await findBootLoader({ places, exec: this.#exec }, next);
    if (typeof loader === 'string') throw refuse(`the host cannot try the new system for one boot: ${loader}`);
    const external = await externalInstallerProblem(to);
    if (external !== undefined) {
      const byHand = `run "nixos-rebuild boot" on it, and then "n3xctl host reboot ${this.#options.hostName()} --drain"`;
      throw refuse(`the host cannot try the new system for one boot, because ${external}: ${byHand}`);
    }
    if (!(await this.#canRollBack(to))) {
      throw refuse(
        `the new system could not roll the host back after a failed boot: its configuration needs services.n3x with the same data_dir`,
      );
    }
  }

  /** Whether the new system has the boot unit that finds the change's record, and so can roll the host back. */
  async #canRollBack(to: string): Promise<boolean> {
    const text = await readIfThere(join(to, 'etc/systemd/system', BOOT_UNIT));
    return text?.includes(recordDirectory(this.#options.places)) ?? false;
  }

  async #describe(running: string, to: string, reasons: readonly string[]): Promise<string> {
    return running === to ? '' : describeChanges(await this.compare(running, to), reasons);
  }

  /** What differs between two systems in the store. */
  async compare(before: string, after: string): Promise<Differences> {
    return await compareSystems(before, after, {
      before: await this.#closure(before),
      after: await this.#closure(after),
    });
  }

  async #closure(system: string): Promise<string[]> {
    const options = { timeoutMs: LIST_TIMEOUT_MS, keepBytes: LIST_BYTES };
    const result = await this.#exec(['nix-store', '--query', '--requisites', system], options);
    if (result.code === 0) return result.stdout.split('\n').filter((path) => path !== '');
    throw new DriverFailure('HostError', `nix-store --query: ${whatWentWrong(result)}`, true);
  }
}
