/**
 * Supervises runners through the units of microvm.nix's host module: `microvm@<name>.service` and its helpers. Units
 * are started and stopped but never enabled, because only n3xd starts its VMs.
 *
 * A run is one process of a VM. It is recorded in the marker, n3x's file in the VM's directory. There, the link
 * `current` names the newest runner, and `booted` the one that runs.
 */

import { join } from 'node:path';
import { PassThrough, Readable, type Writable } from 'node:stream';
import { setTimeout as sleep } from 'node:timers/promises';
import { lstat } from '../../../base/disk.ts';
import { type Exec, exec } from '../../../base/exec.ts';
import { DriverFailure } from '../../../base/failure.ts';
import { exists, unlessMissing } from '../../../base/files.ts';
import { type TailOptions, tailLogs } from '../../../base/log-file.ts';
import { readBootId, readProcess } from '../../../base/process-identity.ts';
import type { FenceDirectory } from '../../fence/fence-directory.ts';
import { RUNTIME_UNITS } from '../../fence/fence-directory.ts';
import { isShuttingDown } from '../../host/host-shutdown.ts';
import type { Layout } from '../../microvm/layout.ts';
import { type Marker, type Run, type StartCause, withStart } from '../../microvm/marker.ts';
import { startCommand } from '../../microvm/start-files.ts';
import {
  beginConsole,
  CONSOLE_LOG,
  consoleEnd,
  isConsoleKept,
  openInput,
  takesInput,
  withConsole,
} from '../console/console.ts';
import { type Answer, no } from '../probes/probe.ts';
import { forgetKilled, noteKilled } from './killed-file.ts';
import { NotifyingRunners } from './notifying-runners.ts';
import { type Exit, recordRunEnd } from './run-end.ts';
import { killReason, requestShutdown, stopIgnored } from './shutdown-request.ts';
import { freezableRun, type RunningProcess, type ShownCopies, type Supervisor, type UnitRules } from './supervisor.ts';
import { Systemctl } from './systemctl.ts';
import { changeCopies, changeUnit, dropInDirectory, restoreUnit, setWanted } from './unit-drop-in.ts';
import { exitOf, hasStopped, parseUnit, UNIT_PROPERTIES, type UnitState } from './unit-state.ts';

const JOURNAL_TIMEOUT_MS = 30_000;
/** systemd keeps a link `invocation:UNIT` there while a unit runs, for its journal. */
const RUNNING_UNITS = '/run/systemd/units';
/** Helper units that prepare something on the host for a VM. While one is active, its script does not run again. */
const HELPERS = [
  'microvm-tap-interfaces',
  'microvm-macvtap-interfaces',
  'microvm-pci-devices',
  'microvm-virtiofsd',
] as const;
/** Time limits in ms: for a unit with its helpers until its process runs, and for a killed unit to end. */
const START_TIMEOUT_MS = 60_000;
const STOP_TIMEOUT_MS = 30_000;
const POLL_MS = 100;
const CONSOLE_LINES = 2000;
/** Maximum number of bytes buffered for a slow reader of the journal. */
const FOLLOW_BUFFER_BYTES = 8 * 1_048_576;
/** Time limit in ms for following the journal: one day. Normally the reader's signal ends it earlier. */
const TAIL_TIMEOUT_MS = 86_400_000;

export interface SystemdSupervisorOptions {
  readonly layout: Layout;
  /** The fencing watchdog of this n3xd, for the cluster that the host now belongs to. */
  readonly fence: FenceDirectory;
  readonly log: (event: string, fields: Readonly<Record<string, unknown>>) => void;
  /** Variables added to the environment of runners. */
  readonly environment?: () => Readonly<Record<string, string>>;
  readonly exec?: Exec;
  /** Directory of unit changes that last until the next boot. Default: systemd's own. */
  readonly runtimeUnits?: string;
}

export class SystemdSupervisor implements Supervisor {
  readonly kind = 'systemd';
  readonly #layout: Layout;
  readonly #options: SystemdSupervisorOptions;
  readonly #log: SystemdSupervisorOptions['log'];
  readonly #exec: Exec;
  readonly #systemctl: Systemctl;
  readonly #runtimeUnits: string;
  readonly #starting = new Set<string>();
  /**
   * The runner to boot instead of `current`, by VM. Set only while the receiver of a live migration starts, for a guest
   * that has switched to a newer system since its boot.
   */
  readonly #earlierRunners = new Map<string, string>();
  /** Knows which runners notify systemd. */
  readonly #notifying = new NotifyingRunners();

  constructor(options: SystemdSupervisorOptions) {
    this.#layout = options.layout;
    this.#options = options;
    this.#log = options.log;
    this.#exec = options.exec ?? exec;
    this.#systemctl = new Systemctl(this.#exec);
    this.#runtimeUnits = options.runtimeUnits ?? RUNTIME_UNITS;
  }

  get #fence(): FenceDirectory {
    return this.#options.fence;
  }

  async start(name: string, runner: string, cause: StartCause): Promise<void> {
    this.#starting.add(name);
    try {
      if (runner !== (await this.#layout.readLink(name, 'current'))) this.#earlierRunners.set(name, runner);
      // Register it with the fencing watchdog before any of its processes can run.
      if (cause.fenced) await this.#fence.listUnit(unitOf(name));
      else await this.#fence.unlistUnit(unitOf(name));
      const run: Run = {
        id: '',
        supervisor: 'systemd',
        pid: null,
        startTicks: null,
        bootId: await readBootId(),
        startedAtMs: this.#layout.markerMs(),
        restarts: cause.restarts,
        runner,
        consoleOffset: 0,
        stopping: false,
        readySeen: false,
      };
      await beginConsole(this.#layout.directory(name));
      await this.#layout.updateMarker(name, (marker) => withStart(marker, cause, run));
      const { conditionAt } = await this.#forbidRestarts(name, cause);
      // A unit that was started too often refuses to start. Without that time, systemd has forgotten its starts.
      if (conditionAt !== '0') await this.#systemctl.shared(['reset-failed'], unitOf(name));
      const started = await this.#systemctl.shared(['start', '--no-block'], unitOf(name));
      const why = started.code === 0 ? await this.#waitStarted(name, runner, conditionAt) : started.stderr.trim();
      if (why !== undefined) {
        await this.#systemctl.shared(['stop', '--no-block'], unitOf(name));
        // It stays registered with the fencing watchdog, because some of its processes may still be ending.
        await this.#finishRun(name, undefined);
        throw new DriverFailure('StartFailed', `${unitOf(name)} does not start: ${why}`, true);
      }
    } finally {
      this.#starting.delete(name);
      // Point the unit back at `current`, because a start by hand must boot the newest build.
      if (this.#earlierRunners.delete(name)) await this.#ensureDropIn(name, cause);
    }
  }

  async stop(name: string, timeoutMs: number, limitMs = () => timeoutMs, spares = false): Promise<void> {
    await this.#layout.updateMarkerEvenIfFull(name, (marker) => ({
      ...marker,
      run: marker.run === null ? null : { ...marker.run, stopping: true },
    }));
    const unit = await this.#unitState(name);
    const booted = await this.#layout.readLink(name, 'booted');
    let wasAsked = false;
    if (unit.mainPid > 0) await forgetKilled(this.#layout, name);
    if (unit.mainPid > 0 && booted !== undefined && timeoutMs > 0) {
      // Ask here and not in ExecStop. There the script's standard input is /dev/null, so older runners return
      // immediately, and systemd then kills the guest.
      const directory = this.#layout.directory(name);
      const request = await requestShutdown(this.#exec, directory, booted, unit.mainPid, timeoutMs);
      wasAsked = request !== undefined;
      if (request !== undefined) {
        await this.#waitFor(name, limitMs, (state) => state.mainPid !== unit.mainPid);
        request.abort();
      }
    }
    // The stop job may itself end the process, so check and record the kill before queueing that job.
    if (unit.mainPid > 0 && (await this.#unitState(name)).mainPid === unit.mainPid) {
      // systemd has no stop job yet, so neither ExecStop nor TimeoutStopSec touches a spared guest.
      if (spares && limitMs() > 0) throw stopIgnored(wasAsked, limitMs());
      await noteKilled(this.#layout, name, {
        pid: unit.mainPid,
        asked: wasAsked,
        limitMs: timeoutMs > 0 ? limitMs() : 0,
      });
    }
    // With a stop job queued, systemd does not restart the unit, however its process ends.
    await this.#systemctl.shared(['stop', '--no-block'], unitOf(name));
    if ((await this.#unitState(name)).mainPid > 0) {
      if (timeoutMs > 0 && limitMs() > 0)
        this.#log('microvm.stoppedHard', { vm: name, signal: 'SIGKILL', ...killReason(wasAsked) });
      await this.#systemctl.run(['kill', '--signal=SIGKILL', unitOf(name)]);
    }
    if (
      !(await this.#waitFor(
        name,
        () => STOP_TIMEOUT_MS,
        (state) => hasStopped(state),
      ))
    ) {
      throw new DriverFailure('StopFailed', `${unitOf(name)} does not stop`, true);
    }
    await this.#finishRun(name, undefined);
    await this.#fence.unlistUnit(unitOf(name));
  }

  async inspect(name: string, marker: Marker): Promise<RunningProcess | undefined> {
    if (this.#starting.has(name)) return undefined;
    const unit = await this.#unitState(name);
    if (unit.mainPid > 0) {
      const found = await this.#adopt(name, unit, marker);
      if (found !== undefined) return found;
    }
    // While systemd waits to restart the unit's process, the run has not ended.
    if (marker.run !== null && hasStopped(unit)) {
      // A VM that a power loss or a shutdown of the host ended did not end on its own.
      if (marker.run.bootId !== (await readBootId())) await this.#recordEnd(name, undefined);
      else await this.#finishRun(name, (await isShuttingDown(this.#exec, async () => true)) ? undefined : exitOf(unit));
    }
    return undefined;
  }

  /** Asks systemd only if the known process has gone, or there is a sign of another one. */
  async look(name: string, marker: Marker): Promise<RunningProcess | undefined> {
    const { run } = marker;
    if (this.#starting.has(name)) return undefined;
    if (run === null) {
      if (!(await existsAny(this.#layout.path(name, 'booted'), invocationLink(name)))) return undefined;
    } else if (run.bootId !== (await readBootId())) {
      // The run has ended with its boot, and has left `booted` behind. A question would make systemd load six units.
      if (!(await existsAny(invocationLink(name), invocationLink(name, 'microvm-set-booted')))) {
        await this.#recordEnd(name, undefined);
        return undefined;
      }
    } else if (run.pid !== null) {
      const found = await readProcess(run.pid);
      if (found?.startTicks === run.startTicks) return { pid: run.pid, startedAtMs: run.startedAtMs };
    }
    return await this.inspect(name, marker);
  }

  pathsOf(name: string): readonly string[] {
    return [dropInDirectory(this.#runtimeUnits, unitOf(name)), invocationLink(name)];
  }

  async consoleText(name: string, marker: Marker): Promise<string> {
    const directory = this.#layout.directory(name);
    if (await isConsoleKept(directory, marker.run?.pid ?? 0)) return await consoleEnd(directory, 0);
    // The journal has only whole lines, but it is the only source for a process that n3x did not start.
    const invocation = marker.run?.id ?? '';
    if (!/^[0-9a-f]{32}$/.test(invocation)) return '';
    const argv = [
      'journalctl',
      '--no-pager',
      '--output=cat',
      `--lines=${CONSOLE_LINES}`,
      `_SYSTEMD_INVOCATION_ID=${invocation}`,
      `_SYSTEMD_UNIT=${unitOf(name)}`,
    ] as const satisfies [string, ...string[]];
    return (await this.#exec(argv, { timeoutMs: JOURNAL_TIMEOUT_MS })).stdout;
  }

  async *readConsole(name: string, options: TailOptions): AsyncGenerator<Uint8Array> {
    const { mainPid } = await this.#unitState(name);
    const directory = this.#layout.directory(name);
    const log = join(directory, CONSOLE_LOG);
    const hasLogFile = mainPid > 0 ? await isConsoleKept(directory, mainPid) : await exists(log);
    yield* hasLogFile ? tailLogs(log, options) : this.#readJournal(name, options);
  }

  #readJournal(name: string, options: TailOptions): AsyncIterable<Uint8Array> {
    const output = new PassThrough();
    const abort = new AbortController();
    const signal = AbortSignal.any([options.signal, abort.signal]);
    const argv: [string, ...string[]] = [
      'journalctl',
      '--no-pager',
      '--output=cat',
      `--unit=${unitOf(name)}`,
      `--lines=${options.lines}`,
      ...(options.follow ? ['--follow'] : []),
    ];
    void this.#exec(argv, {
      timeoutMs: options.follow ? TAIL_TIMEOUT_MS : JOURNAL_TIMEOUT_MS,
      keepBytes: 4096,
      signal,
      onOutput: (chunk, stream) => {
        if (stream === 'stdout') output.write(chunk);
        if (output.writableLength > FOLLOW_BUFFER_BYTES) abort.abort();
      },
    }).then(() => output.end());
    output.on('close', () => abort.abort());
    return output;
  }

  async openConsole(name: string, signal: AbortSignal): Promise<{ input: Writable | null; output: Readable }> {
    const { mainPid } = await this.#unitState(name);
    const directory = this.#layout.directory(name);
    // A process that microvm.nix or an earlier n3xd has started reads /dev/null.
    const input = mainPid === 0 || (await takesInput(directory, mainPid)) ? await openInput(directory) : null;
    return { input, output: Readable.from(this.readConsole(name, { lines: 20, follow: true, signal })) };
  }

  async notified(name: string): Promise<Answer> {
    const { type, active } = await this.#unitState(name);
    if (!type.startsWith('notify')) {
      return no(
        `notify: ${unitOf(name)} has type ${type}, so its runner does not forward notifications (cloud-hypervisor does, with a vsock id)`,
      );
    }
    return active === 'active' || active === 'reloading' ? { ok: true } : no(`notify: ${unitOf(name)} is ${active}`);
  }

  async findForeign(name: string): Promise<RunningProcess | undefined> {
    const { mainPid } = await this.#unitState(name);
    return mainPid > 0 ? { pid: mainPid, startedAtMs: this.#layout.markerMs() } : undefined;
  }

  async takeOver(name: string, fenced: boolean): Promise<Run | undefined> {
    if (fenced) await this.#fence.listUnit(unitOf(name));
    await this.#forbidRestarts(name, { fenced });
    const claim = await this.#layout.claim(name);
    const unit = await this.#unitState(name);
    if (claim.kind !== 'managed' || unit.mainPid === 0) return undefined;
    await this.#adopt(name, unit, claim.marker);
    return (await this.#layout.managed(name, claim.marker.uid)).run ?? undefined;
  }

  async releaseProcess(name: string): Promise<void> {
    await this.#fence.unlistUnit(unitOf(name));
    // Restores the unit of microvm.nix, so that systemd restarts it automatically again.
    await this.forget(name);
  }

  async keepFenced(name: string, { run }: Marker, rules: UnitRules, isChanging = false): Promise<boolean> {
    const { fenced } = rules;
    const unit = unitOf(name);
    if (fenced) await this.#listMainProcess(name, run);
    if (!fenced && this.#fence.knows('units', unit)) await this.#fence.unlistUnit(unit);
    const { why } = await this.#ensureDropIn(name, rules, isChanging);
    // Only the drop-in keeps systemd from continuing a frozen process.
    await this.#fence.setFreezableRun(name, why === undefined ? freezableRun(run, rules) : undefined);
    if (why !== undefined) this.#log('microvm.unitNotChanged', { vm: name, error: why });
    return why === undefined;
  }

  /**
   * Tells the fencing watchdog the unit's main process, so that the watchdog can later report whether it killed that
   * process.
   */
  async #listMainProcess(name: string, run: Run | null): Promise<void> {
    const unit = unitOf(name);
    const main = run?.pid == null || run.startTicks === null ? undefined : { pid: run.pid, startTicks: run.startTicks };
    if (!this.#fence.knowsUnit(unit, main)) await this.#fence.listUnit(unit, main);
  }

  async forget(name: string): Promise<void> {
    const hadCopies = await changeCopies(this.#runtimeUnits, unitOf(name), { hypervisor: [], virtiofsd: [] });
    if ((await restoreUnit(this.#runtimeUnits, unitOf(name))) || hadCopies)
      await this.#systemctl.shared(['daemon-reload']);
  }

  async showCopies(name: string, { hypervisor, virtiofsd }: ShownCopies): Promise<boolean> {
    const hasCopies = hypervisor.length + virtiofsd.length > 0;
    const linesOf = async (copies: ShownCopies['hypervisor']) =>
      copies.length === 0
        ? []
        : await (await import('./unit-copies.ts')).copyLines(copies, this.#layout.directory(name));
    const lines = { hypervisor: await linesOf(hypervisor), virtiofsd: await linesOf(virtiofsd) };
    const isChanged = await changeCopies(this.#runtimeUnits, unitOf(name), lines);
    // An earlier n3xd may have ended between the write and the reload.
    if (!isChanged && !hasCopies) return false;
    const { code, stderr, spawnError } = await this.#systemctl.shared(['daemon-reload']);
    // Without the reload, the guest would get this host's own files. A stop does not depend on it.
    if (code !== 0 && hasCopies) throw new Error(`systemctl daemon-reload: ${spawnError ?? stderr.trim()}`);
    return isChanged;
  }

  /** Installs n3x's drop-in, which keeps systemd from restarting the VM. Ends the run and throws if that fails. */
  async #forbidRestarts(name: string, rules: UnitRules): Promise<UnitState> {
    const { why, unit } = await this.#ensureDropIn(name, rules, true);
    if (why === undefined) {
      await setWanted(this.#runtimeUnits, unitOf(name), true);
      return unit ?? (await this.#unitState(name));
    }
    await this.#finishRun(name, undefined);
    throw new DriverFailure('StartFailed', `cannot stop systemd from restarting ${unitOf(name)}: ${why}`, true);
  }

  /**
   * Ensures that n3x's drop-in is in force. Returns the reason if it is not, and the unit if that was read. If the last argument is true, it also
   * checks that systemd has loaded the file: an earlier n3xd may have ended between the write and the reload.
   */
  async #ensureDropIn(
    name: string,
    rules: UnitRules,
    checksLoaded = false,
  ): Promise<{ why?: string; unit?: UnitState }> {
    const { fenced, notified, stopSeconds } = rules;
    // The gate is a command that fails once the lease has run out. It prevents the start if n3xd hangs for too long
    // after deciding to start the VM.
    const gate = fenced ? this.#fence.gate : undefined;
    try {
      const runner = this.#earlierRunners.get(name);
      const program = `${runner ?? this.#layout.path(name, 'current')}/bin/microvm-run`;
      const command = withConsole(this.#layout.directory(name), await startCommand(this.#layout, name, program));
      const shutdown = this.#layout.path(name, 'booted/bin/microvm-shutdown');
      // Make systemd wait for a notification only if one will come. While it waits, a shutdown of the host would kill
      // the guest without `ExecStop=`.
      const notifies = notified === true && (await this.#runnerNotifies(name));
      const environment = this.#options.environment?.();
      const start = { gate, command, runner, shutdown, stopSeconds, notifies, environment };
      const { isChanged, stamps } = await changeUnit(this.#runtimeUnits, unitOf(name), start);
      if (!isChanged && !checksLoaded) return {};
      // systemd needs no reload for a unit that it had not loaded before.
      const { stdout } = await this.#systemctl.shared(
        ['show', `--property=${UNIT_PROPERTIES},Environment`],
        ...stamps.keys(),
      );
      if (stamps.values().every((stamp) => stdout.includes(stamp)))
        return { unit: parseUnit(stdout.split('\n\n')[0] ?? '') };
      const { code, stderr, spawnError } = await this.#systemctl.shared(['daemon-reload']);
      if (code === 0) return {};
      // Otherwise the next check would assume that systemd has loaded the file.
      await restoreUnit(this.#runtimeUnits, unitOf(name));
      return { why: spawnError ?? (stderr.trim() || 'systemctl daemon-reload did not finish') };
    } catch (error) {
      return { why: error instanceof Error ? error.message : String(error) };
    }
  }

  /** Whether the started runner, or the one about to start, reports the guest's condition to systemd. */
  async #runnerNotifies(name: string): Promise<boolean> {
    const runner = (await this.#layout.readLink(name, 'booted')) ?? (await this.#layout.readLink(name, 'current'));
    if (runner === undefined) return false;
    return await this.#notifying.has(runner);
  }

  async limitConsoleLog(): Promise<void> {
    // Nothing to do: the process that writes the console log limits its size, and the journal limits itself.
  }

  /** Records the unit's process as the VM's run. Also after systemd has restarted it. */
  async #adopt(name: string, unit: UnitState, marker: Marker): Promise<RunningProcess | undefined> {
    const { run } = marker;
    const stat = await readProcess(unit.mainPid);
    if (stat === undefined) return undefined;
    if (run?.id === unit.invocation && run.pid === unit.mainPid && run.startTicks === stat.startTicks) {
      return { pid: unit.mainPid, startedAtMs: run.startedAtMs };
    }
    const startedAtMs = this.#layout.markerMs();
    const runner =
      (await this.#layout.readLink(name, 'booted')) ?? (await this.#recreateBootedLink(name)) ?? run?.runner ?? '';
    const bootId = await readBootId();
    const { run: noted } = await this.#layout.updateMarker(name, (before) => ({
      ...before,
      run: {
        id: unit.invocation,
        supervisor: 'systemd',
        pid: unit.mainPid,
        startTicks: stat.startTicks,
        bootId,
        startedAtMs,
        restarts: before.restarts,
        runner,
        consoleOffset: 0,
        stopping: before.run?.stopping ?? false,
        // An adoption may have recorded this process since `marker` was read.
        readySeen: before.run?.id === unit.invocation && before.run.pid === unit.mainPid && before.run.readySeen,
      },
    }));
    if (this.#fence.knows('units', unitOf(name))) await this.#listMainProcess(name, noted);
    return { pid: unit.mainPid, startedAtMs };
  }

  /**
   * Recreates the link `booted` from `current`, and returns the runner. A unit that was started without n3x's drop-ins
   * has made that link as the VMs' user, but only root may own it.
   */
  async #recreateBootedLink(name: string): Promise<string | undefined> {
    const runner = await this.#layout.readLink(name, 'current');
    if (runner === undefined) return undefined;
    await this.#layout
      .setLink(name, 'booted', runner)
      .catch((error: unknown) => this.#log('microvm.notGuarded', { vm: name, error: String(error) }));
    return runner;
  }

  /** Waits until the unit's process runs. Returns undefined then, or else why the unit does not start. */
  async #waitStarted(name: string, runner: string, previousConditionAt: string): Promise<string | undefined> {
    let last: UnitState | undefined;
    // Whether systemd skipped this start because a condition of the unit was unmet. Ignore a result from before this
    // start. Also ignore time 0: systemd forgets a unit that has failed and loads it again, and its conditions count as
    // unmet until they are first checked.
    const wasSkipped = ({ conditionAt, conditionMet }: UnitState) =>
      !conditionMet && conditionAt !== '0' && conditionAt !== previousConditionAt;
    // No process will start any more: the fencing watchdog stopped the unit, or a unit that it needs has failed.
    const hasGivenUp = (state: UnitState) => state.active === 'inactive' && !state.hasJob;
    const hasSettled = await this.#waitFor(
      name,
      () => START_TIMEOUT_MS,
      (state) => {
        last = state;
        return state.mainPid > 0 || state.active === 'failed' || wasSkipped(state) || hasGivenUp(state);
      },
      invocationLink(name),
    );
    if (last !== undefined && last.mainPid > 0) {
      const claim = await this.#layout.claim(name);
      if (claim.kind === 'managed') await this.#adopt(name, last, claim.marker);
      // The units create this link themselves, but n3x must make it a garbage collection root.
      await this.#layout.setLink(name, 'booted', runner);
      return undefined;
    }
    if (!hasSettled) return `no process within ${START_TIMEOUT_MS / 1000} s`;
    if (last !== undefined && wasSkipped(last)) return 'its runner is missing (ConditionPathExists)';
    if (last !== undefined && hasGivenUp(last))
      return `it was stopped, or a unit that it needs failed; see journalctl -u ${unitOf(name)}`;
    return `it failed (${last?.result ?? 'unknown'}); see journalctl -u ${unitOf(name)}`;
  }

  /**
   * Polls the unit until `condition` holds. Returns false if the time limit passes first. While the path `sign` is missing,
   * it asks more and more rarely, because the questions slow systemd down.
   */
  async #waitFor(
    name: string,
    limitMs: () => number,
    condition: (state: UnitState) => boolean,
    sign?: string,
  ): Promise<boolean> {
    const startedAt = performance.now();
    let askAtMs = startedAt + 3 * POLL_MS;
    for (;;) {
      const nowMs = performance.now();
      const isLate = nowMs >= startedAt + limitMs();
      if (sign === undefined || isLate || nowMs >= askAtMs || (await unlessMissing(lstat(sign)))) {
        if (condition(await this.#unitState(name))) return true;
        askAtMs = 2 * performance.now() - startedAt;
      }
      if (isLate) return false;
      await sleep(POLL_MS);
    }
  }

  /** Stops the helper units after a run, and records its end. */
  async #finishRun(name: string, exit: Exit | undefined): Promise<void> {
    await setWanted(this.#runtimeUnits, unitOf(name), false);
    // These units clean up after themselves, with scripts in `booted`. They stay active when the VM ends on its own.
    await this.#systemctl.run(['stop', ...HELPERS.map((helper) => `${helper}@${name}.service`)]);
    // The last one removes `booted` itself, and fails if that no longer exists.
    await this.#systemctl.run(['stop', `microvm-set-booted@${name}.service`]);
    await this.#systemctl.run(['reset-failed', `microvm-set-booted@${name}.service`]);
    await this.#recordEnd(name, exit);
  }

  async #recordEnd(name: string, exit: Exit | undefined): Promise<void> {
    await this.#layout.removeLink(name, 'booted');
    const claim = await this.#layout.claim(name);
    if (claim.kind === 'managed' && claim.marker.run !== null)
      await recordRunEnd(this.#options, name, claim.marker.run, exit);
  }

  async #unitState(name: string): Promise<UnitState> {
    const result = await this.#systemctl.shared(['show', `--property=${UNIT_PROPERTIES}`], unitOf(name));
    if (result.code !== 0)
      throw new Error(`systemctl show ${unitOf(name)}: ${result.spawnError ?? result.stderr.trim()}`);
    return parseUnit(result.stdout);
  }
}

function invocationLink(name: string, template = 'microvm'): string {
  return join(RUNNING_UNITS, `invocation:${template}@${name}.service`);
}

async function existsAny(...paths: readonly string[]): Promise<boolean> {
  return (await Promise.all(paths.map((path) => unlessMissing(lstat(path))))).some(Boolean);
}

export function unitOf(name: string): string {
  return `microvm@${name}.service`;
}
