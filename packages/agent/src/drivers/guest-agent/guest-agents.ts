/**
 * The host's background work with qemu-ga in its guests: it sets clocks and ssh keys, and gets reports and memory
 * usage. Neither an action of the VM driver nor its poll of the host's VMs waits for a guest.
 */
import type { GuestReport } from '@n3x/core/api/guest-routes';
import { backoffDelay } from '@n3x/core/base/backoff';
import { describeError } from '@n3x/core/base/errors';
import type { KeySettings } from '@n3x/core/model/vm/guest-keys';
import type { DriverAction, ObservedKeys, ObservedVm } from '@n3x/core/ports/driver';
import type { JournalPort } from '@n3x/core/ports/journal';
import { isMigrationUnderWay } from '@n3x/core/ports/live';
import { withDeadline } from '../../base/waiting.ts';
import { CommandRefused } from '../qmp/request.ts';
import { AgentFailure } from './client.ts';
import { setClock } from './clock.ts';
import { setKeys } from './keys.ts';
import { abortAgentWork, findOpenPort, type GuestProcess, withAgent } from './port.ts';
import { askGuest, memoryByBalloon } from './report.ts';

/** Time limit in ms for one attempt to set a guest's clock. */
const CLOCK_TIMEOUT_MS = 15_000;
/** Attempts before a warning. Together they outlast the longest freeze of file systems. */
const CLOCK_ATTEMPTS = 8;
/** Interval in ms at which the guest's virtio port is checked for an agent, while ssh keys wait to be set. */
const PORT_POLL_MS = 15_000;
/** Interval in ms at which a guest's memory balloon updates its statistics. */
const BALLOON_INTERVAL_MS = 10_000;
/**
 * Maximum number of balloons that are read at the same time. The others keep their last value until a later request.
 */
const BALLOONS_MAX = 32;
/** Time in ms that a request waits for a new value. */
const BALLOON_WAIT_MS = 100;

/** What is known about one VM process. Times are from `performance.now()`. */
interface Guest extends GuestProcess {
  uid?: string;
  /** Retry state for setting the clock. Present from a pause of the guest until its clock is right again. */
  clock?: { attempts: number; dueMs: number } | undefined;
  isSettingClock?: boolean;
  /** Failed attempts in a row, over all pauses. */
  clockFailures?: number;
  /** The outcome of the last attempt to set the ssh keys, and its error. */
  keys?: ObservedKeys;
  keysProblem?: string | undefined;
  isSettingKeys?: boolean;
  /** The earliest time for the next check of whether an agent has opened its port. */
  portLookMs?: number;
  isPaused?: boolean;
  /** The bytes of memory in use that the guest last reported, and when it was last asked. */
  usedBytes?: number | undefined;
  balloonAskedMs?: number;
  /** The report in progress, and the generation of the ssh keys that it checks. */
  report?: { generation: number | undefined; answer: Promise<GuestReport> } | undefined;
}

function agentFailureCode(error: unknown): AgentFailure['code'] | undefined {
  return error instanceof AgentFailure ? error.code : undefined;
}

/** Whether n3x should stop trying to set the clock: the guest has no agent, or its agent blocks `guest-get-time`. */
function givesUpOnClock(error: unknown, attempts: number): boolean {
  // An agent also refuses while its file systems are frozen.
  if (error instanceof CommandRefused) return attempts >= CLOCK_ATTEMPTS;
  // Just after a live migration, QEMU may not have opened the port yet.
  return agentFailureCode(error) === 'NoPort' || (agentFailureCode(error) === 'NoAgent' && attempts > 1);
}

function isClockFailing({ clockFailures = 0 }: Guest): boolean {
  return clockFailures >= CLOCK_ATTEMPTS;
}

/** The agents of a host's guests. */
export class GuestAgents {
  readonly #guests = new Map<string, Guest>();
  readonly #journal: Pick<JournalPort, 'log'>;
  readonly #onChange: (name: string) => void;
  #balloonReads = 0;

  /** `onChange` asks for a look at a VM. */
  constructor(journal: Pick<JournalPort, 'log'>, onChange: (name: string) => void) {
    this.#journal = journal;
    this.#onChange = onChange;
  }

  /**
   * Processes one poll of the host: starts the work that is due, and returns the VMs with the state of their ssh keys
   * and clocks.
   */
  processPoll(vms: readonly ObservedVm[]): ObservedVm[] {
    const running = new Set(vms.map(({ process }) => process?.pid));
    for (const guest of this.#guests.values()) if (!running.has(guest.pid)) this.#forget(guest);
    return vms.map((vm) => {
      if (vm.process === undefined || vm.managed === undefined) return vm;
      const guest = this.#recordOf({ name: vm.name, pid: vm.process.pid });
      guest.uid = vm.managed.uid;
      // `runState` is set only while QEMU has paused the guest. A live migration may pause it too.
      guest.isPaused = vm.frozen === true || vm.runState !== undefined || isMigrationUnderWay(vm.transfer);
      if (guest.isPaused) this.notePause(guest, true);
      else {
        if (guest.clock !== undefined) void this.#setClock(guest);
        if (guest.keys?.state === 'noAgent') void this.#lookForAgent(guest);
      }
      const withKeys = guest.keys === undefined ? vm : { ...vm, keys: guest.keys };
      return isClockFailing(guest) ? { ...withKeys, clockNotSet: true } : withKeys;
    });
  }

  /**
   * Schedules a clock correction when a pause begins or ends. The beginning counts too, because the undo guard (a
   * process that ends a pause if n3xd dies or hangs) may resume the guest without n3xd.
   */
  notePause(process: GuestProcess, isPaused: boolean): void {
    const guest = this.#recordOf(process);
    // Further attempts depend on looks at the VM.
    const isNew = guest.clock === undefined;
    guest.clock = { attempts: 0, dueMs: 0 };
    if (isNew) this.#onChange(guest.name);
    if (!isPaused) void this.#setClock(guest);
  }

  /** Time in ms after which {@link processPoll} has work for a guest. */
  restMs(name: string): number {
    const { clock, keys } = this.#guests.get(name) ?? {};
    if (clock !== undefined) return clock.dueMs - performance.now();
    return keys?.state === 'noAgent' ? PORT_POLL_MS : Number.POSITIVE_INFINITY;
  }

  /**
   * Runs the driver action `keys`: starts to set a guest's ssh keys. It does nothing while an earlier script still
   * runs, and the reconciler asks again.
   */
  beginKeys({ name, uid, wanted }: Extract<DriverAction, { type: 'keys' }>): void {
    const guest = this.#guests.get(name);
    if (guest?.uid !== uid || guest.isSettingKeys) return;
    const { generation } = wanted;
    // A retry keeps the last result, so that the VM's status does not change with each attempt.
    if (guest.keys?.generation !== generation) guest.keys = { generation, state: 'asked' };
    guest.isSettingKeys = true;
    const end = (state: ObservedKeys['state'], problem?: string): void => {
      guest.keys = { generation, state };
      guest.keysProblem = problem;
      guest.isSettingKeys = false;
      this.#onChange(guest.name);
    };
    setKeys(guest, uid, wanted).then(
      () => end('confirmed'),
      (error: unknown) =>
        agentFailureCode(error) === 'NoAgent' ? end('noAgent') : end('failed', describeError(error)),
    );
  }

  /**
   * Returns the guest's report about itself, or null if the VM has no process. Concurrent requests share one answer.
   * Never rejects.
   */
  async report(vm: KeySettings & { readonly name: string; readonly uid: string }): Promise<GuestReport | null> {
    const guest = this.#guests.get(vm.name);
    if (guest?.uid !== vm.uid) return null;
    const keyStatus = () => ({
      isConfirmed: guest.keys?.state === 'confirmed' && guest.keys.generation === vm.keyChange?.generation,
      problem: guest.keys?.state === 'failed' ? guest.keysProblem : undefined,
    });
    const generation = vm.keyChange?.generation;
    if (guest.report === undefined || guest.report.generation !== generation) {
      const answer = askGuest(guest, vm, keyStatus).finally(() => {
        guest.report = undefined;
      });
      guest.report = { generation, answer };
    }
    return await guest.report.answer;
  }

  /**
   * Returns the bytes of memory that a guest reports as used. Its balloon is read only on request, and if QEMU is busy
   * the last value is returned. Never rejects.
   */
  async usedMemory({ name, uid }: { readonly name: string; readonly uid: string }): Promise<number | undefined> {
    const guest = this.#guests.get(name);
    if (guest?.uid !== uid || guest.isPaused) return undefined;
    const ageMs = performance.now() - (guest.balloonAskedMs ?? Number.NEGATIVE_INFINITY);
    if (ageMs >= BALLOON_INTERVAL_MS && this.#balloonReads < BALLOONS_MAX) {
      const reading = this.#readBalloon(guest);
      await withDeadline(reading, BALLOON_WAIT_MS, 'reading a balloon', () => undefined).catch(() => undefined);
    }
    return guest.usedBytes;
  }

  /** Ends all work. */
  close(): void {
    for (const guest of this.#guests.values()) this.#forget(guest);
  }

  /** Returns the record of this process. A new process of the same VM gets a new record. */
  #recordOf({ name, pid }: GuestProcess): Guest {
    const known = this.#guests.get(name);
    const guest = known?.pid === pid ? known : { name, pid };
    this.#guests.set(name, guest);
    return guest;
  }

  #forget(guest: Guest): void {
    this.#guests.delete(guest.name);
    guest.clock = undefined;
    abortAgentWork(guest.pid);
  }

  async #readBalloon(guest: Guest): Promise<void> {
    guest.balloonAskedMs = performance.now();
    this.#balloonReads += 1;
    const memory = await memoryByBalloon(guest.pid).catch(() => undefined);
    this.#balloonReads -= 1;
    guest.usedBytes = memory && Math.max(0, memory.totalBytes - memory.freeBytes);
  }

  /**
   * Checks whether an agent has appeared in a guest whose keys wait for one. If so, their state becomes `failed`, so
   * that they are retried.
   */
  async #lookForAgent(guest: Guest): Promise<void> {
    if (performance.now() < (guest.portLookMs ?? 0)) return;
    guest.portLookMs = performance.now() + PORT_POLL_MS;
    const port = await findOpenPort(guest.pid).catch(() => undefined);
    if (port === undefined || guest.keys?.state !== 'noAgent') return;
    guest.keys = { ...guest.keys, state: 'failed' };
    this.#onChange(guest.name);
  }

  /** Makes one attempt to set the clock, if one is due. A failure schedules the next one with a back-off. */
  async #setClock(guest: Guest): Promise<void> {
    const { clock } = guest;
    if (clock === undefined || guest.isSettingClock || performance.now() < clock.dueMs) return;
    guest.isSettingClock = true;
    const failure = await withAgent(guest, CLOCK_TIMEOUT_MS, setClock).catch((error: unknown) => ({ error }));
    guest.isSettingClock = false;
    // The guest was paused again during this attempt, so start over.
    if (guest.clock !== clock) return await this.#setClock(guest);
    clock.attempts += 1;
    clock.dueMs = performance.now() + backoffDelay(clock.attempts);
    if (failure === undefined || givesUpOnClock(failure.error, clock.attempts)) {
      const wasFailing = isClockFailing(guest);
      guest.clock = undefined;
      guest.clockFailures = 0;
      if (wasFailing) this.#onChange(guest.name);
    } else if (agentFailureCode(failure.error) !== 'Paused' && !(failure.error instanceof CommandRefused)) {
      this.#countClockFailure(guest, failure.error);
    }
  }

  #countClockFailure(guest: Guest, error: unknown): void {
    guest.clockFailures = (guest.clockFailures ?? 0) + 1;
    if (guest.clockFailures !== CLOCK_ATTEMPTS) return;
    this.#journal.log('warn', 'microvm.clockNotSet', { vm: guest.name, message: describeError(error) });
    this.#onChange(guest.name);
  }
}
