/** The work of a host with the agents of its guests. It runs in the background, so no action and no poll waits for a guest. */
import type { GuestReport } from '@n3x/core/api/guest-routes';
import { backoffDelay } from '@n3x/core/base/backoff';
import { describeError } from '@n3x/core/base/errors';
import type { Keyed } from '@n3x/core/model/vm/guest-keys';
import type { DriverAction, ObservedKeys, ObservedVm } from '@n3x/core/ports/driver';
import type { JournalPort } from '@n3x/core/ports/journal';
import { isUnderWay } from '@n3x/core/ports/live';
import { withDeadline } from '../../base/waiting.ts';
import { CommandRefused } from '../qmp/request.ts';
import { AgentFailure } from './client.ts';
import { setClock } from './clock.ts';
import { setKeys } from './keys.ts';
import { findOpenPort, type GuestProcess, leaveAgent, withAgent } from './port.ts';
import { askGuest, memoryByBalloon } from './report.ts';

/** Time in ms for one attempt at a clock. */
const CLOCK_MS = 15_000;
/** Attempts before a warning. Together they outlast the longest freeze of file systems. */
const CLOCK_ATTEMPTS = 8;
/** Time in ms between two polls for an agent, while keys wait for one. */
const PORT_POLL_MS = 15_000;
/** A balloon gets new figures this often, in ms. */
const BALLOON_MS = 10_000;
/** Balloons that are read at the same time. The others keep their last figure until a later request. */
const BALLOONS_MAX = 32;
/** Time in ms that a request waits for a new figure. */
const BALLOON_WAIT_MS = 100;

/** What is known about one process. Times are from `performance.now()`. */
interface Guest extends GuestProcess {
  uid?: string;
  /** Set from a pause until its clock is right. */
  clock?: { attempts: number; dueMs: number } | undefined;
  isSettingClock?: boolean;
  /** Failed attempts in a row, over all pauses. */
  clockFailures?: number;
  keys?: ObservedKeys;
  keysProblem?: string | undefined;
  isSettingKeys?: boolean;
  portLookMs?: number;
  isPaused?: boolean;
  /** The bytes of memory that it last said it uses, and when it was last asked. */
  usedBytes?: number | undefined;
  balloonAskedMs?: number;
  /** The report in progress, and the generation of the keys that it judges. */
  report?: { generation: number | undefined; answer: Promise<GuestReport> } | undefined;
}

function codeOf(error: unknown): AgentFailure['code'] | undefined {
  return error instanceof AgentFailure ? error.code : undefined;
}

/** Whether a guest has no agent, or has blocked `guest-get-time` in it. */
function keepsOwnClock(error: unknown, attempts: number): boolean {
  // An agent also refuses while its file systems are frozen.
  if (error instanceof CommandRefused) return attempts >= CLOCK_ATTEMPTS;
  // Just after a live migration, QEMU may not have opened the port yet.
  return codeOf(error) === 'NoPort' || (codeOf(error) === 'NoAgent' && attempts > 1);
}

function isClockFailing({ clockFailures = 0 }: Guest): boolean {
  return clockFailures >= CLOCK_ATTEMPTS;
}

/** The agents of a host's guests. */
export class GuestAgents {
  readonly #guests = new Map<string, Guest>();
  readonly #journal: Pick<JournalPort, 'log'>;
  readonly #onChange: () => void;
  #balloonReads = 0;

  /** `onChange` asks for a new poll of the host. */
  constructor(journal: Pick<JournalPort, 'log'>, onChange: () => void) {
    this.#journal = journal;
    this.#onChange = onChange;
  }

  /** Takes each poll of the host, begins the work that is due, and adds what is known about keys and clocks. */
  tend(vms: readonly ObservedVm[]): ObservedVm[] {
    const running = new Set(vms.map(({ process }) => process?.pid));
    for (const guest of this.#guests.values()) if (!running.has(guest.pid)) this.#forget(guest);
    return vms.map((vm) => {
      if (vm.process === undefined || vm.managed === undefined) return vm;
      const guest = this.#of({ name: vm.name, pid: vm.process.pid });
      guest.uid = vm.managed.uid;
      guest.isPaused = vm.frozen === true || vm.runState !== undefined || isUnderWay(vm.transfer);
      if (guest.isPaused) this.notePause(guest, true);
      else {
        if (guest.clock !== undefined) void this.#setClock(guest);
        if (guest.keys?.state === 'noAgent') void this.#lookForAgent(guest);
      }
      const withKeys = guest.keys === undefined ? vm : { ...vm, keys: guest.keys };
      return isClockFailing(guest) ? { ...withKeys, clockNotSet: true } : withKeys;
    });
  }

  /** A pause begins or has ended. The beginning counts too, because a guard may end a pause without n3xd. */
  notePause(process: GuestProcess, isPaused: boolean): void {
    const guest = this.#of(process);
    guest.clock = { attempts: 0, dueMs: 0 };
    if (!isPaused) void this.#setClock(guest);
  }

  /** The action `keys`. While a script runs, it does nothing, and the loop asks again. */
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
      this.#onChange();
    };
    setKeys(guest, uid, wanted).then(
      () => end('confirmed'),
      (error: unknown) => (codeOf(error) === 'NoAgent' ? end('noAgent') : end('failed', describeError(error))),
    );
  }

  /** What the guest of a VM says; null without a process. Requests at the same time share one answer. Never rejects. */
  async report(vm: Keyed & { readonly name: string; readonly uid: string }): Promise<GuestReport | null> {
    const guest = this.#guests.get(vm.name);
    if (guest?.uid !== vm.uid) return null;
    const keys = () => ({
      isConfirmed: guest.keys?.state === 'confirmed' && guest.keys.generation === vm.keyChange?.generation,
      problem: guest.keys?.state === 'failed' ? guest.keysProblem : undefined,
    });
    const generation = vm.keyChange?.generation;
    if (guest.report === undefined || guest.report.generation !== generation) {
      const answer = askGuest(guest, vm, keys).finally(() => {
        guest.report = undefined;
      });
      guest.report = { generation, answer };
    }
    return await guest.report.answer;
  }

  /** The bytes of memory that a guest says it uses. Only requests read its balloon, and a busy QEMU delays none. Never rejects. */
  async usedMemory({ name, uid }: { readonly name: string; readonly uid: string }): Promise<number | undefined> {
    const guest = this.#guests.get(name);
    if (guest?.uid !== uid || guest.isPaused) return undefined;
    const ageMs = performance.now() - (guest.balloonAskedMs ?? Number.NEGATIVE_INFINITY);
    if (ageMs >= BALLOON_MS && this.#balloonReads < BALLOONS_MAX) {
      const reading = this.#readBalloon(guest);
      await withDeadline(reading, BALLOON_WAIT_MS, 'reading a balloon', () => undefined).catch(() => undefined);
    }
    return guest.usedBytes;
  }

  /** Ends all work. */
  close(): void {
    for (const guest of this.#guests.values()) this.#forget(guest);
  }

  #of({ name, pid }: GuestProcess): Guest {
    const known = this.#guests.get(name);
    const guest = known?.pid === pid ? known : { name, pid };
    this.#guests.set(name, guest);
    return guest;
  }

  #forget(guest: Guest): void {
    this.#guests.delete(guest.name);
    guest.clock = undefined;
    leaveAgent(guest.pid);
  }

  async #readBalloon(guest: Guest): Promise<void> {
    guest.balloonAskedMs = performance.now();
    this.#balloonReads += 1;
    const memory = await memoryByBalloon(guest.pid).catch(() => undefined);
    this.#balloonReads -= 1;
    guest.usedBytes = memory && Math.max(0, memory.totalBytes - memory.freeBytes);
  }

  async #lookForAgent(guest: Guest): Promise<void> {
    if (performance.now() < (guest.portLookMs ?? 0)) return;
    guest.portLookMs = performance.now() + PORT_POLL_MS;
    const port = await findOpenPort(guest.pid).catch(() => undefined);
    if (port === undefined || guest.keys?.state !== 'noAgent') return;
    guest.keys = { ...guest.keys, state: 'failed' };
    this.#onChange();
  }

  async #setClock(guest: Guest): Promise<void> {
    const { clock } = guest;
    if (clock === undefined || guest.isSettingClock || performance.now() < clock.dueMs) return;
    guest.isSettingClock = true;
    const failure = await withAgent(guest, CLOCK_MS, setClock).catch((error: unknown) => ({ error }));
    guest.isSettingClock = false;
    // Another pause has come meanwhile.
    if (guest.clock !== clock) return await this.#setClock(guest);
    clock.attempts += 1;
    clock.dueMs = performance.now() + backoffDelay(clock.attempts);
    if (failure === undefined || keepsOwnClock(failure.error, clock.attempts)) {
      const wasFailing = isClockFailing(guest);
      guest.clock = undefined;
      guest.clockFailures = 0;
      if (wasFailing) this.#onChange();
    } else if (codeOf(failure.error) !== 'Paused' && !(failure.error instanceof CommandRefused)) {
      this.#countClockFailure(guest, failure.error);
    }
  }

  #countClockFailure(guest: Guest, error: unknown): void {
    guest.clockFailures = (guest.clockFailures ?? 0) + 1;
    if (guest.clockFailures !== CLOCK_ATTEMPTS) return;
    this.#journal.log('warn', 'microvm.clockNotSet', { vm: guest.name, message: describeError(error) });
    this.#onChange();
  }
}
