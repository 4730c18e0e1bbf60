/**
 * The interface of a supervisor, which starts and stops runners, either from n3xd itself (`direct`) or through the
 * units of microvm.nix's host module (`systemd`).
 *
 * A run is one process of a VM. It is recorded in the marker, n3x's file in the VM's directory.
 */

import type { Readable, Writable } from 'node:stream';
import type { TailOptions } from '../../../base/log-file.ts';
import type { GuestCopy } from '../../../secrets/guest-copies.ts';
import type { FreezableRun } from '../../fence/fence-directory.ts';
import type { Marker, Run, StartCause } from '../../microvm/marker.ts';
import type { Answer } from '../probes/probe.ts';

/** The parts of a VM's spec and lease that decide how its process is supervised and fenced. */
export type UnitRules = Pick<StartCause, 'fenced' | 'notified' | 'stopSeconds'> & {
  /** Whether the fencing watchdog freezes the VM when the lease runs out. Otherwise it kills the VM. */
  readonly freezes?: boolean;
  /** Time in ms for which the VM may keep running after the lease's deadline. */
  readonly graceMs?: number;
};

/** The copies of secrets that each process of a VM must find at the paths of their sources. */
export type ShownCopies = Readonly<Record<'hypervisor' | 'virtiofsd', readonly GuestCopy[]>>;

/** The two kinds of supervisors. */
export type SupervisorKind = 'direct' | 'systemd';

/** A VM's process, verified to be the started one. */
export interface RunningProcess {
  readonly pid: number;
  /** As in its marker. For display, and to tell it from another process. */
  readonly startedAtMs: number;
}

/** Starts, stops and finds the processes of VMs. Methods reject with a `DriverFailure` or a system error. */
export interface Supervisor {
  readonly kind: SupervisorKind;
  /**
   * Starts `runner`: the `current` one, or for an incoming live migration the one that the guest has booted. Resolves
   * once its process runs. If `cause.fenced`, the fencing watchdog is told about the VM before the process exists.
   */
  start(name: string, runner: string, cause: StartCause): Promise<void>;
  /**
   * Asks the guest to shut down, and kills it after `timeoutMs`, or immediately with 0. `limitMs` returns the current
   * limit, so that a user can shorten it for a guest that hangs. Resolves once nothing of the VM runs. With
   * `spares`, it rejects with `StopIgnored` instead of killing, unless the limit has become 0.
   */
  stop(name: string, timeoutMs: number, limitMs?: () => number, spares?: boolean): Promise<void>;
  /** The process of a VM, found by inspecting the host. */
  inspect(name: string, marker: Marker): Promise<RunningProcess | undefined>;
  /** A cheaper {@link inspect}. It may miss a process that others have started, until one of the VM's files shows it. */
  look(name: string, marker: Marker): Promise<RunningProcess | undefined>;
  /** The paths outside of a VM's directory whose change needs a look at it. */
  pathsOf(name: string): readonly string[];
  /** Whether the guest's systemd has reported that it is ready, and not that it is stopping. */
  notified(name: string): Promise<Answer>;
  /** The process of a microVM that n3x does not manage. Rejects when the process is ambiguous. */
  findForeign(name: string): Promise<RunningProcess | undefined>;
  /** Takes over the process of a VM that n3x starts to manage. Undefined when none runs. */
  takeOver(name: string, fenced: boolean): Promise<Run | undefined>;
  /** Releases the process of a VM that n3x no longer manages. The process keeps running. */
  releaseProcess(name: string, run: Run | null): Promise<void>;
  /**
   * Registers a running VM with the fencing watchdog, or unregisters it, as `rules` say. Call it repeatedly, in case
   * the host has lost the registration. Resolves with whether the rules are in force. `isChanging` means that the
   * process may have started under other rules.
   */
  keepFenced(name: string, marker: Marker, rules: UnitRules, isChanging?: boolean): Promise<boolean>;
  /** Sets the copies for the next start. Resolves with whether they were others before. Absent without mount namespaces. */
  showCopies?(name: string, copies: ShownCopies): Promise<boolean>;
  /** Removes the host's settings for a VM that is being removed. */
  forget(name: string): Promise<void>;
  /** The console output since the current start. Only the end of it when it is long. */
  consoleText(name: string, marker: Marker): Promise<string>;
  /** The console's log. */
  readConsole(name: string, options: TailOptions): AsyncIterable<Uint8Array>;
  /** The console itself. `input` is null when the console is read-only. */
  openConsole(name: string, signal: AbortSignal): Promise<{ input: Writable | null; output: Readable }>;
  /** Limits the size of the console's log. */
  limitConsoleLog(name: string): Promise<void>;
}

/** The run as the fencing watchdog lists it for freezing; undefined when it must kill the VM. */
export function freezableRun(run: Run | null, { fenced, freezes, graceMs = 0 }: UnitRules): FreezableRun | undefined {
  if (!fenced || freezes !== true || run?.pid == null || run.startTicks === null) return undefined;
  return { pid: run.pid, startTicks: run.startTicks, id: run.unmarked === true ? '' : run.id, graceMs };
}
