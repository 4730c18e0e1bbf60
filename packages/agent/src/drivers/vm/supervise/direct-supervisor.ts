/**
 * Supervises runners without systemd. It runs the same scripts in the same order as microvm.nix's units. Each VM has
 * its own session, so it keeps running when n3xd ends, and the next n3xd finds it again.
 *
 * A run is one process of a VM. It is recorded in the marker, n3x's file in the VM's directory. Marks are something
 * else: environment variables of the process, which name its run and its fencing watchdog.
 */

import type { ChildProcess } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { closeSync, constants as fsConstants } from 'node:fs';
import { basename, join } from 'node:path';
import { Readable, type Writable } from 'node:stream';
import { NO_LEASE } from '@n3x/core/ports/driver';
import { CLOSED_MODE } from '../../../base/close-file.ts';
import { open } from '../../../base/disk.ts';
import {
  childEnvironment,
  type DetachedOptions,
  type Exec,
  exec,
  execDetached,
  execUnlessRefused,
  signalGroup,
} from '../../../base/exec.ts';
import { DriverFailure, FileRefused, noLeaseText } from '../../../base/failure.ts';
import { exists } from '../../../base/files.ts';
import { inlineScript } from '../../../base/inline-script.ts';
import { CONSOLE_LOG_LIMIT, rotateInPlace, type TailOptions, tailLogs } from '../../../base/log-file.ts';
import {
  findMarkedProcess,
  HELPER_ID_VARIABLE,
  hasVariable,
  isSameProcess,
  RUN_ID_VARIABLE,
  readBootId,
  readProcess,
} from '../../../base/process-identity.ts';
import { pause } from '../../../base/waiting.ts';
import { FENCE_VARIABLE, type FenceDirectory, type ListedProcess } from '../../fence/fence-directory.ts';
import { type ForeignProcess, findForeignProcesses } from '../../microvm/foreign-process.ts';
import type { Layout } from '../../microvm/layout.ts';
import { type Marker, type Run, type StartCause, withStart } from '../../microvm/marker.ts';
import { startCommand } from '../../microvm/start-files.ts';
import { endStorageDaemon } from '../../microvm/storage-daemon.ts';
import { startVirtiofs, stopVirtiofs } from '../../microvm/virtiofs.ts';
import { joinGroup } from '../../network/control-groups.ts';
import {
  beginConsole,
  CONSOLE_INPUT,
  CONSOLE_LOG,
  consoleEnd,
  openInput,
  openInputPipe,
  withConsole,
} from '../console/console.ts';
import { type Answer, no } from '../probes/probe.ts';
import { helperCommand } from './helper-script.ts';
import { forgetKilled, noteKilled } from './killed-file.ts';
import { type Exit, recordRunEnd } from './run-end.ts';
import { killReason, requestShutdown, stopIgnored } from './shutdown-request.ts';
import { freezableRun, type RunningProcess, type Supervisor, type UnitRules } from './supervisor.ts';

/** Time limit in ms for a helper script such as tap-up. */
const HELPER_TIMEOUT_MS = 30_000;
/** Time in ms for processes to end after SIGTERM and after SIGKILL. */
const GRACE_MS = { SIGTERM: 5_000, SIGKILL: 10_000 } as const;
const POLL_MS = 50;
const AWAIT_GROUP = inlineScript(new URL('await-group.sh', import.meta.url));

/** Scripts that run before the VM, each with the script that undoes it. These are microvm.nix's helper units. */
const HELPERS = [
  { up: 'tap-up', down: 'tap-down' },
  { up: 'macvtap-up', down: 'macvtap-down' },
  { up: 'pci-setup', down: undefined },
] as const;

export interface DirectSupervisorOptions {
  readonly layout: Layout;
  /** The fencing watchdog of this n3xd, for the cluster that the host now belongs to. */
  readonly fence: FenceDirectory;
  /** Variables added to the environment of runners. */
  readonly environment: () => Readonly<Record<string, string>>;
  /** Called when a process that it started ends. */
  readonly onExit: (name: string) => void;
  readonly log: (event: string, fields: Readonly<Record<string, unknown>>) => void;
  readonly exec?: Exec;
}

export class DirectSupervisor implements Supervisor {
  readonly kind = 'direct';
  readonly #options: DirectSupervisorOptions;
  readonly #layout: Layout;
  readonly #exec: Exec;
  /** VMs whose start has begun, but whose pid is not known yet. */
  readonly #starting = new Set<string>();
  /** Runs whose end is being recorded. */
  readonly #finishing = new Map<string, Promise<void>>();
  /** Runs whose process this daemon started and has not seen exit. */
  readonly #children = new Set<string>();
  #isClosed = false;

  constructor(options: DirectSupervisorOptions) {
    this.#options = options;
    this.#layout = options.layout;
    this.#exec = options.exec ?? exec;
  }

  async start(name: string, runner: string, cause: StartCause): Promise<void> {
    this.#starting.add(name);
    try {
      await this.#startRun(name, runner, cause);
    } finally {
      this.#starting.delete(name);
    }
  }

  /** Finishes its writes, and leaves it to the next supervisor to record the end of any run. */
  async close(): Promise<void> {
    this.#isClosed = true;
    await Promise.allSettled(this.#finishing.values());
  }

  async #startRun(name: string, runner: string, cause: StartCause): Promise<void> {
    const run: Run = {
      id: randomUUID(),
      supervisor: 'direct',
      pid: null,
      startTicks: null,
      bootId: await readBootId(),
      startedAtMs: this.#layout.markerMs(),
      restarts: cause.restarts,
      runner,
      // Each run begins a new log.
      consoleOffset: 0,
      stopping: false,
      readySeen: false,
    };
    await beginConsole(this.#layout.directory(name));
    const input = this.#makeInput(name);
    // Awaited later, before the process starts. If another step fails first, its error is the more useful one.
    input.catch(() => undefined);
    // Record the run before the process exists. Whatever happens next, the run's id in its environment identifies the
    // process.
    await this.#layout.updateMarker(name, (marker) => withStart(marker, cause, run));
    try {
      await this.#layout.setLink(name, 'booted', runner);
      await this.#runUpScripts(name, runner);
      const mark = cause.fenced ? this.#options.fence.environment : {};
      await startVirtiofs(this.#layout, name, runner, run.id, mark);
      await input;
      const { child, refusal } = await this.#spawn(name, runner, run.id, cause);
      if (refusal !== '') throw new DriverFailure(NO_LEASE, noLeaseText(name), true);
      const pid = child.pid ?? 0;
      if (cause.group !== undefined) await moveOrKill(cause.group, pid);
      const startTicks = (await readProcess(pid))?.startTicks ?? null;
      await this.#layout.updateMarker(name, (marker) => ({ ...marker, run: { ...run, pid, startTicks } }));
      this.#children.add(run.id);
      child.once('exit', (code, signal) => void this.#handleExit(name, run.id, code, signal));
      if (child.exitCode !== null || child.signalCode !== null) {
        await this.#handleExit(name, run.id, child.exitCode, child.signalCode);
      }
    } catch (error) {
      await this.#finishRun(name, run.id, undefined);
      if (error instanceof DriverFailure || error instanceof FileRefused) throw error;
      const message = `cannot start the runner of ${name}: ${error instanceof Error ? error.message : error}`;
      throw new DriverFailure('StartFailed', message, true, error);
    }
  }

  async stop(name: string, timeoutMs: number, limitMs = () => timeoutMs, spares = false): Promise<void> {
    const marker = await this.#layout.updateMarkerEvenIfFull(name, (before) => ({
      ...before,
      run: before.run === null ? null : { ...before.run, stopping: true },
    }));
    const { run } = marker;
    if (run === null) return;
    const found = await this.#findProcess(name, run);
    if (found !== undefined) {
      await forgetKilled(this.#layout, name);
      const asked = timeoutMs > 0 && (await this.#stopGently(name, run, found.pid, timeoutMs, limitMs));
      // If the process still runs, record the kill before sending any signal.
      if (!(await this.#waitGone(name, run.id, () => 0))) {
        if (spares && limitMs() > 0) throw stopIgnored(asked, limitMs());
        await noteKilled(this.#layout, name, { pid: found.pid, asked, limitMs: timeoutMs > 0 ? limitMs() : 0 });
      }
      await this.#stopHard(name, run.id, found.pid, timeoutMs === 0 || limitMs() === 0, asked);
    }
    await this.#finishRun(name, run.id, undefined);
  }

  async inspect(name: string, marker: Marker): Promise<RunningProcess | undefined> {
    const { run } = marker;
    if (run === null || this.#starting.has(name)) return undefined;
    const found = await this.#findProcess(name, run);
    // If this daemon started the process, its exit event is about to arrive, with the exit code.
    const isOwnChild = this.#children.has(run.id);
    if (found === undefined && !isOwnChild) {
      // The process ended while no n3xd watched it. If the host has rebooted since, as after a power loss, the VM did
      // not end by itself, so no exit is recorded.
      const hasRebooted = run.bootId !== (await readBootId());
      await this.#finishRun(name, run.id, hasRebooted ? undefined : { code: null, signal: null });
    }
    return found;
  }

  look(name: string, marker: Marker): Promise<RunningProcess | undefined> {
    return this.inspect(name, marker);
  }

  pathsOf(): readonly string[] {
    return [];
  }

  async consoleText(name: string, marker: Marker): Promise<string> {
    return await consoleEnd(this.#layout.directory(name), marker.run?.consoleOffset ?? 0);
  }

  readConsole(name: string, options: TailOptions): AsyncIterable<Uint8Array> {
    return tailLogs(this.#layout.path(name, CONSOLE_LOG), options);
  }

  async openConsole(name: string, signal: AbortSignal): Promise<{ input: Writable | null; output: Readable }> {
    const output = Readable.from(this.readConsole(name, { lines: 20, follow: true, signal }));
    return { input: await openInput(this.#layout.directory(name)), output };
  }

  async notified(): Promise<Answer> {
    // sd_notify(3) writes to a datagram socket in the file system. systemd creates one per unit, but Node.js cannot.
    return no(
      'notify: n3xd supervises this runner itself and offers no notify socket; use systemd with the host module of microvm.nix',
    );
  }

  async findForeign(name: string): Promise<RunningProcess | undefined> {
    return await this.#findForeign(name);
  }

  async takeOver(name: string, fenced: boolean): Promise<Run | undefined> {
    const found = await this.#findForeign(name);
    if (found === undefined) return undefined;
    const { pid, startTicks, startedAtMs, runId } = found;
    const { fence } = this.#options;
    if (fenced) {
      // The watchdog may have been told to spare it when n3x released the VM earlier.
      await fence.unspare(pid);
      await fence.listProcess(name, { pid, startTicks });
    } else {
      await this.#spare(name, [{ pid, startTicks }]);
    }
    const booted = await this.#layout.readLink(name, 'booted');
    const runner = booted ?? (await this.#layout.readLink(name, 'current')) ?? '';
    if (booted === undefined && runner !== '') await this.#layout.setLink(name, 'booted', runner);
    return {
      id: runId ?? randomUUID(),
      ...(runId === undefined ? { unmarked: true as const } : {}),
      supervisor: 'direct',
      pid,
      startTicks,
      startedAtMs,
      runner,
      bootId: await readBootId(),
      restarts: 0,
      consoleOffset: 0,
      stopping: false,
      readySeen: false,
    };
  }

  async releaseProcess(name: string, run: Run | null): Promise<void> {
    const { fence } = this.#options;
    await fence.unlistProcess(name);
    if (run === null) return;
    const found = await this.#findProcess(name, run);
    const main = found === undefined ? undefined : await readProcess(found.pid);
    const helper = await findMarkedProcess(run.id, HELPER_ID_VARIABLE);
    await this.#spare(name, [
      ...(found === undefined || main === undefined ? [] : [{ pid: found.pid, startTicks: main.startTicks }]),
      ...(helper === undefined ? [] : [helper]),
    ]);
    this.#children.delete(run.id);
  }

  /**
   * Tells the fencing watchdog to spare processes that still carry its mark from an earlier time. The mark cannot be
   * removed.
   */
  async #spare(name: string, processes: readonly ListedProcess[]): Promise<void> {
    const { fence } = this.#options;
    const marked: ListedProcess[] = [];
    for (const one of processes) if (await hasVariable(one.pid, FENCE_VARIABLE, fence.id)) marked.push(one);
    if (marked.length > 0) await fence.spare(name, marked);
  }

  async keepFenced(name: string, { run }: Marker, rules: UnitRules, isChanging = false): Promise<boolean> {
    const { fence } = this.#options;
    const process =
      run?.pid == null || run.startTicks === null ? undefined : { pid: run.pid, startTicks: run.startTicks };
    // The watchdog kills a process on its list unless it has permission to freeze it. So grant that permission before
    // listing the process, and unlist the process before withdrawing it.
    if (process !== undefined && !rules.fenced) await this.#unfence(name, process);
    await fence.setFreezableRun(name, freezableRun(run, rules));
    if (process === undefined || !rules.fenced) return process !== undefined;
    if (fence.knows('spared', String(process.pid))) await fence.unspare(process.pid);
    if (fence.knowsProcess(name, process)) return true;
    // A process that was started under the watchdog carries its mark. Any other must be listed, and so must one that was spared.
    if (isChanging || !(await hasVariable(process.pid, FENCE_VARIABLE, fence.id)))
      await fence.listProcess(name, process);
    return true;
  }

  /** Makes the fencing watchdog leave a process alone. */
  async #unfence(name: string, process: ListedProcess): Promise<void> {
    const { fence } = this.#options;
    if (fence.knows('spared', String(process.pid))) return;
    await this.#spare(name, [process]);
    if (fence.knows('processes', name)) await fence.unlistProcess(name);
  }

  /** Finds the process of a microVM that n3x does not manage. Rejects if there are several. */
  async #findForeign(name: string): Promise<ForeignProcess | undefined> {
    const found = await findForeignProcesses(this.#layout.directory(name));
    if (found.length < 2) return found[0];
    const pids = found.map(({ pid }) => pid).join(' and ');
    throw new DriverFailure(
      'Ambiguous',
      `processes ${pids} all run in the directory of ${name}: cannot tell which one is the VM`,
      false,
    );
  }

  async forget(name: string): Promise<void> {
    await this.#options.fence.unlistProcess(name);
  }

  async limitConsoleLog(name: string): Promise<void> {
    // Normally the process that writes the console log also limits its size. VMs that an early n3xd started write to
    // the file directly, so their log is rotated here.
    if (!(await rotateInPlace(this.#layout.path(name, CONSOLE_LOG), 2 * CONSOLE_LOG_LIMIT))) return;
    await this.#layout.updateMarkerEvenIfFull(name, (marker) => ({
      ...marker,
      run: marker.run === null ? null : { ...marker.run, consoleOffset: 0 },
    }));
  }

  /** Creates the pipe for the VM's standard input, unless there is one. */
  async #makeInput(name: string): Promise<void> {
    const input = this.#layout.path(name, CONSOLE_INPUT);
    if (await exists(input)) return;
    const made = await this.#exec(['mkfifo', '-m', '660', input], { timeoutMs: HELPER_TIMEOUT_MS });
    if (made.code !== 0) throw new Error(`mkfifo ${input}: ${made.spawnError ?? made.stderr.trim()}`);
    await this.#layout.own(input);
  }

  /**
   * Starts the runner's process, detached from n3xd. `refusal` is empty unless a fenced VM was refused its start for
   * lack of a lease.
   */
  async #spawn(
    name: string,
    runner: string,
    runId: string,
    { fenced, group }: StartCause,
  ): Promise<{ readonly child: ChildProcess; readonly refusal: string }> {
    const { environment, fence } = this.#options;
    const directory = this.#layout.directory(name);
    const run = withConsole(directory, await startCommand(this.#layout, name, join(runner, 'bin/microvm-run')));
    const program: [string, ...string[]] = group === undefined ? run : [...AWAIT_GROUP, basename(group), ...run];
    const mark = fenced ? fence.environment : {};
    const log = join(directory, CONSOLE_LOG);
    // The VM itself keeps its input pipe open for writing. So its standard input never ends, and n3xd may come and go.
    const stdin = await openInputPipe(directory);
    using _input = { [Symbol.dispose]: () => closeSync(stdin) };
    await using devNull = await open('/dev/null', fsConstants.O_WRONLY);
    // Collects output from before the console is being logged, such as why the VM does not start.
    await using errors = await open(log, 'ax', CLOSED_MODE);
    await this.#layout.own(log);
    const { owner } = this.#layout;
    const options: DetachedOptions = {
      cwd: directory,
      env: childEnvironment({ ...environment(), ...mark, [RUN_ID_VARIABLE]: runId }),
      stdio: [stdin, devNull.fd, errors.fd],
      ...(owner === undefined ? {} : { user: owner }),
    };
    if (fenced) return await execUnlessRefused(fence.gated(program), options);
    return { child: await execDetached(program, options), refusal: '' };
  }

  async #runUpScripts(name: string, runner: string): Promise<void> {
    for (const { up } of HELPERS) {
      const script = join(runner, 'bin', up);
      if (!(await exists(script))) continue;
      const command = await helperCommand(script, this.#layout.owner);
      const { code, stderr, spawnError } = await this.#exec(command, {
        cwd: this.#layout.directory(name),
        timeoutMs: HELPER_TIMEOUT_MS,
      });
      if (code !== 0) {
        const why = spawnError ?? stderr.trim();
        throw new DriverFailure('StartFailed', `${up} of ${name} failed: ${why}`, true);
      }
    }
  }

  /** The process of a run, even if the daemon ended before it recorded the pid. */
  async #findProcess(name: string, run: Run): Promise<RunningProcess | undefined> {
    const bootId = await readBootId();
    const { startedAtMs } = run;
    if (run.pid !== null && run.startTicks !== null) {
      const same = await isSameProcess(run, bootId, this.#layout.directory(name));
      return same ? { pid: run.pid, startedAtMs } : undefined;
    }
    if (run.bootId !== bootId) return undefined;
    const found = await findMarkedProcess(run.id);
    if (found === undefined) return undefined;
    await this.#layout.updateMarker(name, (marker) =>
      marker.run?.id === run.id ? { ...marker, run: { ...marker.run, ...found } } : marker,
    );
    return { pid: found.pid, startedAtMs };
  }

  async #handleExit(name: string, runId: string, code: number | null, signal: string | null): Promise<void> {
    try {
      await this.#finishRun(name, runId, { code, signal });
    } catch (error) {
      this.#options.log('microvm.exitNotRecorded', { vm: name, error: String(error) });
    }
    this.#children.delete(runId);
    this.#options.onExit(name);
  }

  /** Records the end of a run and releases its resources. Happens once per run, no matter who sees the end first. */
  #finishRun(name: string, runId: string, exit: Exit | undefined): Promise<void> {
    const underWay = this.#finishing.get(runId);
    if (underWay !== undefined || this.#isClosed) return underWay ?? Promise.resolve();
    const finishing = this.#finishRunOnce(name, runId, exit).finally(() => this.#finishing.delete(runId));
    this.#finishing.set(runId, finishing);
    return finishing;
  }

  async #finishRunOnce(name: string, runId: string, exit: Exit | undefined): Promise<void> {
    if (!(await exists(this.#layout.directory(name)))) return;
    const claim = await this.#layout.claim(name);
    const endedRun = claim.kind === 'managed' ? claim.marker.run : null;
    if (endedRun === null || endedRun.id !== runId) return;
    await endStorageDaemon(this.#layout.directory(name));
    if (await exists(join(endedRun.runner, 'bin/virtiofsd-run'))) await stopVirtiofs(runId);
    for (const { down } of HELPERS) {
      if (down === undefined) continue;
      const script = join(endedRun.runner, 'bin', down);
      if (!(await exists(script))) continue;
      const { code, stderr } = await this.#exec([script], {
        cwd: this.#layout.directory(name),
        timeoutMs: HELPER_TIMEOUT_MS,
      });
      if (code !== 0) this.#options.log('microvm.helperFailed', { vm: name, script: down, stderr: stderr.trim() });
    }
    await this.#layout.removeLink(name, 'booted');
    await this.#options.fence.unlistProcess(name);
    if (endedRun.pid !== null) await this.#options.fence.unspare(endedRun.pid);
    // Do this last. If the daemon is killed before it, the run is still on record and its end is handled again.
    await recordRunEnd(this.#options, name, endedRun, exit);
  }

  /**
   * Waits until the run's process has ended. False when the deadline, on the clock of `performance.now()`, passes
   * first.
   */
  async #waitGone(name: string, runId: string, deadlineMs: () => number): Promise<boolean> {
    const neverAborted = new AbortController().signal;
    for (;;) {
      const claim = await this.#layout.claim(name);
      const run = claim.kind === 'managed' ? claim.marker.run : null;
      if (run === null || run.id !== runId || (await this.#findProcess(name, run)) === undefined) return true;
      if (performance.now() >= deadlineMs()) return false;
      await pause(POLL_MS, neverAborted);
    }
  }

  /** Asks the guest to shut down, and waits for that up to the limit. Returns whether it could be asked. */
  async #stopGently(name: string, run: Run, pid: number, timeoutMs: number, limitMs: () => number): Promise<boolean> {
    const askedAt = performance.now();
    const request = await requestShutdown(this.#exec, this.#layout.directory(name), run.runner, pid, timeoutMs);
    if (request === undefined) return false;
    await this.#waitGone(name, run.id, () => askedAt + limitMs());
    request.abort();
    return true;
  }

  /**
   * Kills the process group with SIGTERM and then SIGKILL, or with SIGKILL alone if the user asked for a kill. `asked`
   * tells the log whether the guest was asked to shut down first.
   */
  async #stopHard(name: string, runId: string, pid: number, isKillRequested: boolean, asked: boolean): Promise<void> {
    const signals: readonly (keyof typeof GRACE_MS)[] = isKillRequested ? ['SIGKILL'] : ['SIGTERM', 'SIGKILL'];
    for (const signal of signals) {
      // Check again before each signal. A pid that fails the check is never signalled.
      if (await this.#waitGone(name, runId, () => 0)) return;
      if (!isKillRequested) this.#options.log('microvm.stoppedHard', { vm: name, pid, signal, ...killReason(asked) });
      signalGroup(pid, signal);
      const deadline = performance.now() + GRACE_MS[signal];
      if (await this.#waitGone(name, runId, () => deadline)) return;
    }
    throw new DriverFailure('StopFailed', `process ${pid} of ${name} does not end, even after SIGKILL`, true);
  }
}

/** Moves a new process into its control group. If that fails, the process must not wait for it. */
async function moveOrKill(group: string, pid: number): Promise<void> {
  try {
    await joinGroup(group, pid);
  } catch (error) {
    signalGroup(pid, 'SIGKILL');
    throw error;
  }
}
