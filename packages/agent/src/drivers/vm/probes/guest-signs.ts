/**
 * Tracks a guest's signs: what it reveals without a probe, by its console output and by rebooting within its process.
 */
import {
  crashIn,
  showsEmergency,
  showsPowerOff,
  showsRestart,
  type UnitsReport,
  unitsReportIn,
} from '@n3x/core/model/vm/console-signs';
import { POWERED_OFF, REBOOTING } from '@n3x/core/model/vm/run-state';
import { bootMs } from '../../../base/boot-clock.ts';
import { fileSize } from '../../../base/log-file.ts';
import { bootStartMs } from './guest-boot.ts';

/** Time in ms without a vCPU after which a reboot counts as stuck. The guest has shut down, so a new process loses nothing. */
const REBOOT_MS = 2_000;

/** The process of a guest. */
export interface SignsSource {
  readonly pid: number;
  readonly hypervisor: string | undefined;
  /** The path of its console's log. */
  readonly log: string;
  /** The end of its console's output. */
  consoleText(): Promise<string>;
}

/** What is known about one process, as of the last {@link GuestSigns.update}. */
export class GuestSigns {
  readonly #source: SignsSource;
  #logBytes = 0;
  #bootStartMs: number | undefined;
  /** Since when the process has been seen without the vCPUs that it had, on the boot clock. */
  #goneSinceMs: number | undefined;
  /** The newest report about the guest's units on its console. It is kept when other output has displaced it. */
  units: UnitsReport | undefined;
  isInEmergency = false;
  /** Why the process must be ended: its guest has crashed or shut down. Undefined otherwise. */
  runState: string | undefined;
  /** The reboots that this run of the daemon has seen. */
  reboots = 0;
  /**
   * Time of the first reboot since the guest was last ready, on the boot clock. Later reboots do not update it, so a
   * boot loop cannot extend its time limit.
   */
  rebootedAtMs: number | undefined;

  constructor(source: SignsSource) {
    this.#source = source;
  }

  /** Whether its vCPUs are gone, and the next ones have not come yet. */
  get isBetweenBoots(): boolean {
    return this.#goneSinceMs !== undefined;
  }

  /**
   * Checks for a reboot, and reads the console if it has new output. `wasReady` is what the probes have found so far.
   */
  async update(wasReady: boolean): Promise<void> {
    const { hypervisor = 'qemu', log, consoleText } = this.#source;
    const hasRebooted = await this.#noteReboot(wasReady);
    const logBytes = await fileSize(log);
    const isStuck = bootMs() - (this.#goneSinceMs ?? Number.POSITIVE_INFINITY) >= REBOOT_MS;
    if (logBytes === this.#logBytes && !hasRebooted && !isStuck) return;
    const text = await consoleText();
    this.#logBytes = logBytes;
    this.units = unitsReportIn(text) ?? this.units;
    this.isInEmergency = showsEmergency(text);
    // Look for a crash only after a reboot. The text of a panic alone is no reason to end a guest: it may be old, or
    // part of a log that somebody displays.
    if (hasRebooted || isStuck) this.runState ??= crashIn(text);
    // Other hypervisors may keep running after the guest has powered off. On x86, firecracker has no device for that.
    if (hypervisor !== 'qemu' && showsPowerOff(text)) this.runState ??= POWERED_OFF;
    if (isStuck && showsRestart(text)) this.runState ??= REBOOTING;
  }

  async #noteReboot(wasReady: boolean): Promise<boolean> {
    const before = this.#bootStartMs;
    const found = await bootStartMs(this.#source.hypervisor, this.#source.pid);
    this.#goneSinceMs = found === undefined && before !== undefined ? (this.#goneSinceMs ?? bootMs()) : undefined;
    this.#bootStartMs = found ?? before;
    if (before === undefined || before === this.#bootStartMs) return false;
    this.reboots += 1;
    if (wasReady) this.rebootedAtMs = this.#bootStartMs;
    return true;
  }
}
