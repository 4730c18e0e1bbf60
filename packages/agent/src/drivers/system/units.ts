/** Asks systemd about the units of the host. */
import { type Exec, exec, type RunResult } from '../../base/exec.ts';
import type { UnitsBefore } from './record.ts';

/**
 * The services that `change.sh` starts. The guard rolls a change of the system back at its deadline, and the switch
 * activates the new system.
 */
export const GUARD_UNIT = 'n3x-rollout-guard.service';
export const SWITCH_UNIT = 'n3x-rollout-switch.service';

const CALL_TIMEOUT_MS = 30_000;
/** Kinds of units that stay active, and that can be started again. */
const LASTING_ACTIVE_FILTER = ['--type=service,socket,timer,path,mount,automount,swap,target', '--state=active'];
/** Properties that name the units that want a unit. */
const WANTED_BY = ['WantedBy', 'RequiredBy', 'UpheldBy', 'BoundBy'];
/**
 * Properties that name units which, while active, let a unit be inactive: they start it on demand, or they replace it.
 */
const RELIEVED_BY = ['TriggeredBy', 'Conflicts', 'ConflictedBy'];
/** Bytes kept of an answer of systemd. */
const ANSWER_BYTES = 8 * 1_048_576;
/**
 * Units that need not be active again after a change. n3xd alone starts and stops microVMs. The others end with a
 * session, or are transient.
 */
const NOT_RESTORED = /^(?:microvm|n3x-|user@|user-runtime-dir@|run-)/;
/**
 * Units whose failure says nothing about a system: the services of this driver, and the service that marks a boot as
 * good. With boot counting, that service fails whenever it runs twice in a boot.
 */
const IGNORED_UNITS = /^(?:n3x-rollout-|systemd-bless-boot\.service$)/;

/** `microvm@NAME.service` and its helpers. They fail when a guest crashes, and the leader watches the VMs themselves. */
const GUEST_UNITS = /^microvm(?:-[a-z-]+)?@/;

/** The units of the host. */
export class Units {
  readonly #environment: NodeJS.ProcessEnv;
  readonly #exec: Exec;

  constructor(environment: NodeJS.ProcessEnv, run: Exec = exec) {
    this.#environment = environment;
    this.#exec = run;
  }

  /** Returns the units that are active or failing now, to compare with after a change of the system. */
  async before(): Promise<UnitsBefore> {
    const active = (await this.#list(LASTING_ACTIVE_FILTER)).filter((unit) => !NOT_RESTORED.test(unit));
    return { active, failed: [...(await this.failed()), ...(await this.restarting())] };
  }

  /** Units that have failed, and that systemd has given up. */
  async failed(): Promise<string[]> {
    return await this.#relevantUnits('failed');
  }

  /**
   * Services that systemd is about to restart after a failure. Those that restart after a successful exit are left out.
   */
  async restarting(): Promise<string[]> {
    const units: string[] = [];
    for (const unit of await this.#relevantUnits('auto-restart')) {
      if ((await this.show(unit, 'ExecMainStatus')).trim() !== '0') units.push(unit);
    }
    return units;
  }

  /**
   * Selects those of `units` that are inactive, although the running system has them and an active unit wants them.
   * This is needed because the switch reports no failure when, for example, a service is bound to a skipped unit.
   * `isQueued` means that the unit waits for its start.
   */
  async stopped(units: readonly string[]): Promise<{ readonly unit: string; readonly isQueued: boolean }[]> {
    const active = new Set(await this.#list(['--state=active']));
    const notActive = units.filter((unit) => !active.has(unit) && !IGNORED_UNITS.test(unit));
    if (notActive.length === 0) return [];
    const names = ['Id', 'LoadState', 'ActiveState', 'Job', 'Result', 'ConditionResult', 'ConditionTimestampMonotonic'];
    const properties = `--property=${[...names, 'Type', 'RemainAfterExit', ...WANTED_BY, ...RELIEVED_BY].join(',')}`;
    const { stdout } = await this.#runOrThrow(['systemctl', 'show', properties, '--', ...notActive]);
    return stdout.split('\n\n').flatMap((block) => {
      const of = (name: string): string => new RegExp(`^${name}=(.*)$`, 'm').exec(block)?.[1] ?? '';
      const anyActive = (lists: readonly string[]): boolean =>
        lists.some((list) => unitsIn(of(list)).some((unit) => active.has(unit)));
      const isGone = ['not-found', 'masked'].includes(of('LoadState'));
      // `ConditionResult` is also `no` for a unit whose conditions were never tested.
      const isSkipped =
        (of('ConditionResult') === 'no' && of('ConditionTimestampMonotonic') !== '0') ||
        of('Result') === 'exec-condition';
      // The new system may have made it a service that is inactive after each run.
      if (of('Type') === 'oneshot' && of('RemainAfterExit') === 'no') return [];
      // Report only a unit that is inactive and wanted, with nothing that excuses it.
      if (of('ActiveState') !== 'inactive' || isGone || isSkipped || !anyActive(WANTED_BY) || anyActive(RELIEVED_BY))
        return [];
      return [{ unit: of('Id'), isQueued: !['', '0'].includes(of('Job')) }];
    });
  }

  /** The state of a unit, such as `active` or `inactive`. */
  async state(unit: string): Promise<string> {
    return (await this.show(unit, 'ActiveState')).trim();
  }

  /** Whether a service runs, or is about to. */
  async runs(unit: string): Promise<boolean> {
    return ['active', 'activating', 'reloading', 'deactivating'].includes(await this.state(unit));
  }

  /** A property of a unit. Rejects when systemd does not answer. */
  async show(unit: string, property: string): Promise<string> {
    return (await this.#runOrThrow(['systemctl', 'show', `--property=${property}`, '--value', unit])).stdout;
  }

  /** Lists the units in `state` that count for the health of the system. Transient units and those of guests do not. */
  async #relevantUnits(state: string): Promise<string[]> {
    const units: string[] = [];
    for (const unit of await this.#list([`--state=${state}`])) {
      if (IGNORED_UNITS.test(unit) || GUEST_UNITS.test(unit)) continue;
      if ((await this.show(unit, 'Transient')).trim() !== 'yes') units.push(unit);
    }
    return units;
  }

  async #list(args: readonly string[]): Promise<string[]> {
    const all = ['systemctl', 'list-units', '--plain', '--no-legend', '--full', ...args] as const;
    const { stdout } = await this.#runOrThrow(all);
    return stdout
      .split('\n')
      .map((line) => line.trim().split(/\s+/, 1)[0] ?? '')
      .filter((unit) => unit !== '');
  }

  async #runOrThrow(argv: readonly [string, ...string[]]): Promise<RunResult> {
    const result = await this.#exec(argv, {
      timeoutMs: CALL_TIMEOUT_MS,
      env: this.#environment,
      keepBytes: ANSWER_BYTES,
    });
    if (result.code === 0) return result;
    throw new Error(`${argv.slice(0, 2).join(' ')}: ${whatWentWrong(result)}`);
  }
}

/** Splits a list of units from `systemctl show`, which quotes and escapes the names that contain a backslash. */
function unitsIn(list: string): string[] {
  return list.split(' ').map((name) => name.replace(/^"|"$/g, '').replaceAll('\\\\', '\\'));
}

/** Why a program failed, in one line. */
export function whatWentWrong(result: RunResult): string {
  if (result.timedOut) return 'no answer in time';
  const last = result.stderr.trim().split('\n').at(-1);
  return result.spawnError ?? (last === undefined || last === '' ? `exit code ${result.code}` : last);
}
