/**
 * Manages the daemon's fencing watchdog: creates it, tests it, and keeps or removes it when the daemon stops. Each
 * membership (the host's time in one cluster) has its own watchdog, because the lease of one cluster must not keep the
 * VMs of another one alive.
 */

import { dirname } from 'node:path';
import { type BackoffLimits, backoffDelay } from '@n3x/core/base/backoff';
import type { HostFacts } from '@n3x/core/model/host/host';
import { RESET_SECONDS } from '@n3x/core/model/host/kernel-watchdog';
import type { FenceOutcome, FencePort } from '@n3x/core/ports/fence';
import type { JournalPort } from '@n3x/core/ports/journal';
import { findMarkedProcess } from '../base/process-identity.ts';
import { pause } from '../base/waiting.ts';
import type { AgentConfig } from '../config/config.ts';
import { FENCE_VARIABLE, FenceDirectory } from '../drivers/fence/fence-directory.ts';
import { FormerWatchdogs } from '../drivers/fence/former-watchdogs.ts';
import { HostFence } from '../drivers/fence/host-fence.ts';
import { type FenceTrial, tryFence } from '../drivers/fence/trial.ts';
import type { FencingWatchdog } from '../drivers/fence/watchdog.ts';
import { WatchdogProcess } from '../drivers/fence/watchdog-process.ts';
import { WatchdogUnit } from '../drivers/fence/watchdog-unit.ts';
import type { SupervisorKind } from '../drivers/vm/supervise/supervisor.ts';
import { readWatchdogName } from '../store/watchdog-name.ts';

/** Pauses in ms before a failed test is repeated: the first one, and the longest. */
const TEST_BACKOFF: BackoffLimits = [2_000, 300_000];
/**
 * Time in ms in which late freezes count as one incident. A freeze is late if the watchdog froze a VM only some time
 * after its deadline. The cluster may hear of it only after an outage.
 */
const INCIDENT_MS = 3_600_000;
/** Name of the fencing watchdog of a host that is not a member yet. */
const NO_MEMBERSHIP = 'none';

/**
 * Opens the directory of the fencing watchdog for this daemon's membership. Rejects with the system's error when it
 * cannot be created.
 */
export async function openFenceDirectory(config: AgentConfig, isMember: boolean): Promise<FenceDirectory> {
  const name = isMember ? await readWatchdogName(config.dataDir) : NO_MEMBERSHIP;
  // Next to the socket, in /run: no full or hanging disk affects it, and it disappears at a reboot.
  return await FenceDirectory.open(dirname(config.api.socket), config.microvm.stateDir, undefined, name);
}

/** The fencing watchdog of a daemon. */
export class Fencing {
  #directory: FenceDirectory;
  readonly #createWatchdog: (directory: FenceDirectory) => FencingWatchdog;
  readonly #journal: JournalPort;
  readonly #onArmed: (deadlineMs: number, outcome: FenceOutcome) => void;
  readonly #formerWatchdogs: FormerWatchdogs;
  readonly #usesKernelWatchdog: boolean | 'auto';
  #kernelProblem: string | undefined;
  #fence: HostFence;
  #lateFreeze: HostFacts['lateFreeze'];
  #onFacts: (() => void) | undefined;
  readonly #abort = new AbortController();
  #runningTest: Promise<unknown> = Promise.resolve();

  /**
   * `supervisor` is the supervisor of the VMs on this host. `onArmed` receives the outcome of each request to arm the
   * watchdog.
   */
  constructor(
    directory: FenceDirectory,
    supervisor: SupervisorKind,
    journal: JournalPort,
    onArmed: (deadlineMs: number, outcome: FenceOutcome) => void,
    { kernelWatchdog }: AgentConfig['fence'] = { kernelWatchdog: false },
  ) {
    this.#usesKernelWatchdog = kernelWatchdog;
    this.#directory = directory;
    this.#journal = journal;
    this.#createWatchdog = (where) => (supervisor === 'systemd' ? new WatchdogUnit(where) : new WatchdogProcess(where));
    this.#onArmed = onArmed;
    this.#formerWatchdogs = new FormerWatchdogs(this.#createWatchdog, journal);
    this.#fence = this.#createFence(directory);
  }

  #createFence(directory: FenceDirectory): HostFence {
    const journal = this.#journal;
    return new HostFence({
      directory,
      mechanism: this.#createWatchdog(directory),
      usesKernel: this.#usesKernelWatchdog,
      onArmed: this.#onArmed,
      onKernel: (problem) => {
        if (problem === this.#kernelProblem) return;
        if (problem !== undefined) journal.log('warn', 'fence.unbacked', { problem });
        this.#kernelProblem = problem;
        this.#onFacts?.();
      },
      onLate: ({ vm, lateMs }) => {
        const known = this.#lateFreeze;
        // A later report about the same incident must not hide a worse one.
        if (known !== undefined && known.lateMs >= lateMs && Date.now() - known.atMs < INCIDENT_MS) return;
        journal.log('warn', 'fence.late', { vm, lateMs });
        this.#lateFreeze = { vm, lateMs, atMs: Date.now() };
        this.#onFacts?.();
      },
      onTrouble: (error) => journal.log('warn', 'fence.unread', { error: String(error) }),
      onFired: (deadlineMs, hasStoppedVm) => {
        // The last deadline also expires when no fenced VM is left. That is harmless.
        if (!hasStoppedVm) return journal.log('debug', 'fence.ranOut', { deadlineMs });
        const message =
          'this host could not renew its lease in time: the fencing watchdog froze its fenced microVMs, and killed those that it cannot freeze';
        journal.log('error', 'fence.fired', { deadlineMs, message });
      },
    });
  }

  get port(): FencePort {
    return this.#fence;
  }

  /** What the cluster should know of late freezes, and of the kernel's watchdog. */
  get facts(): Pick<HostFacts, 'lateFreeze' | 'resetSeconds' | 'kernelWatchdogProblem'> {
    return {
      ...(this.#lateFreeze !== undefined && { lateFreeze: this.#lateFreeze }),
      // The leader also waits while the kernel's watchdog has a problem, because that may end at any renewal.
      ...(this.#usesKernelWatchdog !== false && { resetSeconds: RESET_SECONDS }),
      ...(this.#kernelProblem !== undefined && { kernelWatchdogProblem: this.#kernelProblem }),
    };
  }

  /** Calls `onFacts` whenever {@link facts} change. */
  watch(onFacts: () => void): void {
    this.#onFacts = onFacts;
  }

  /** Directory of the current membership's fencing watchdog. */
  get directory(): FenceDirectory {
    return this.#directory;
  }

  /** Switches to the watchdog of a new membership. The previous watchdog keeps its deadline, and fires then. */
  async switchTo(directory: FenceDirectory): Promise<void> {
    // A recovered cluster keeps the watchdog that its VMs run under.
    if (directory.id === this.#directory.id) return;
    await this.#fence.close(true);
    this.#directory = directory;
    this.#fence = this.#createFence(directory);
    await this.endFormerWatchdogs();
  }

  /** Makes sure that the watchdogs of earlier memberships fire, and removes them afterwards. */
  async endFormerWatchdogs(): Promise<void> {
    await this.#formerWatchdogs.endOthers(this.#directory);
  }

  /** Tests the watchdog, repeatedly until it works. `onTried` receives each result. */
  try(onTried: (trial: FenceTrial) => void): void {
    this.#runningTest = this.#testUntilItWorks(onTried);
  }

  async #testUntilItWorks(onTried: (trial: FenceTrial) => void): Promise<void> {
    const { signal } = this.#abort;
    for (let attempts = 1; !signal.aborted; attempts++) {
      const trial = await tryFence(this.#directory, this.#createWatchdog, this.#usesKernelWatchdog);
      this.#journal.log(trial.works ? 'info' : 'error', 'fence.tried', { ...trial });
      if (!signal.aborted) onTried(trial);
      if (trial.works) return;
      await pause(backoffDelay(attempts, TEST_BACKOFF), signal);
    }
  }

  /**
   * Closes the fencing when the daemon stops. While fenced VMs run, the last deadline stays armed, and the next daemon
   * must renew it in time.
   */
  async close(): Promise<void> {
    this.#abort.abort();
    await this.#runningTest;
    await this.#formerWatchdogs.close();
    // A fenced VM may run if one is registered with the watchdog, or if a process has the watchdog's id in its
    // environment.
    const hasRegisteredVm = this.#directory.hasListed();
    const mayRunFencedVm =
      hasRegisteredVm || (await findMarkedProcess(this.#directory.id, FENCE_VARIABLE)) !== undefined;
    await this.#fence.close(mayRunFencedVm);
  }
}
