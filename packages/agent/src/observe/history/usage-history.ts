/**
 * Records and serves the usage history of a member. It runs outside the member's loop, so a failure loses only
 * history.
 */
import { join } from 'node:path';
import { describeError } from '@n3x/core/base/errors';
import { SAMPLES_PER_SAVE, untilSampleMs } from '@n3x/core/history/schedule';
import { registerDisk, rm } from '../../base/disk.ts';
import { exec } from '../../base/exec.ts';
import { withDeadline } from '../../base/waiting.ts';
import { Watcher } from '../../base/watcher.ts';
import type { AgentConfig } from '../../config/config.ts';
import type { VmProcess } from '../../drivers/usage/counters.ts';
import { UsageMeter } from '../../drivers/usage/usage-meter.ts';
import { PoolMeter } from '../metrics/pool-meter.ts';
import { type HandOverParts, HandOvers } from './hand-overs.ts';
import { HistoryFiles, type Reading } from './history-files.ts';
import { Sampler } from './sampler.ts';

/** Time in ms for which a stopping n3xd waits for the disk. */
const STOP_TIMEOUT_MS = 3_000;

/** What the history needs. */
export interface HistoryParts extends Omit<HandOverParts, 'files' | 'pools'> {
  readonly config: Pick<AgentConfig, 'dataDir' | 'pools' | 'metrics'>;
  processes(): Iterable<VmProcess>;
}

/** The history of one host. */
export class UsageHistory {
  readonly handOvers: HandOvers;
  readonly #parts: HistoryParts;
  readonly #directory: string;
  readonly #files: HistoryFiles;
  /** Separate from the meter of `top`, whose rates would otherwise begin at the history's last sample. */
  readonly #meter: UsageMeter;
  readonly #watcher: Watcher<never>;
  #sampleCount = 0;
  #isSaving = false;
  #failure: string | undefined;
  #stopped: Promise<void> | undefined;

  constructor(parts: HistoryParts) {
    const { config, shell, hostId, journal } = parts;
    this.#parts = parts;
    this.#directory = join(config.dataDir, 'usage');
    registerDisk(this.#directory);
    this.#files = new HistoryFiles(this.#directory, journal);
    this.handOvers = new HandOvers({ ...parts, files: this.#files, pools: config.pools.map(({ name }) => name) });
    this.#meter = new UsageMeter(parts.processes);
    const pools = new PoolMeter(exec, journal);
    const sampler = new Sampler({
      files: this.#files,
      meter: this.#meter,
      pools: () => pools.measure(config.pools),
      vms: () => shell.state.vmsOnHost(hostId),
    });
    this.#watcher = new Watcher<never>({
      inspect: async () => {
        this.#sampleCount += 1;
        await sampler.take(Date.now()).finally(() => this.#sampleCount % SAMPLES_PER_SAVE === 0 && void this.#save());
        this.#failure = undefined;
        return undefined;
      },
      report: () => undefined,
      onError: (error) => {
        this.#failure = describeError(error);
        if (!this.#watcher.isStopped) journal.log('warn', 'history.notMeasured', { message: this.#failure });
      },
      pollMs: () => untilSampleMs(Date.now()),
    });
  }

  start(): void {
    this.handOvers.start();
    if (this.#parts.config.metrics.history) void this.#watcher.start();
  }

  /** The archive with this file name. Never rejects. */
  async read(name: string): Promise<Reading> {
    const { archive, problems } = await this.#files.read(name);
    const own = [
      !this.#parts.config.metrics.history && 'records no history, because its metrics.history is false',
      this.#failure !== undefined && `cannot measure: ${this.#failure}`,
    ];
    return { archive, problems: [...own.filter((one) => one !== false), ...problems] };
  }

  /** Ends the measurements, and saves them. May be called twice. Never rejects. */
  stop(): Promise<void> {
    this.#stopped ??= this.#withinStopLimit(() => {
      this.handOvers.stop();
      // Close the meter now, and again once the watcher has stopped: a sample in progress may restart the meter's
      // helper shell.
      void this.#watcher.stop().then(() => this.#meter.close());
      this.#meter.close();
      return this.#files.save();
    });
    return this.#stopped;
  }

  /** Stops, and deletes all history of this host. Never rejects. */
  async leave(): Promise<void> {
    await this.stop();
    await this.#withinStopLimit(() => rm(this.#directory, { recursive: true, force: true }));
  }

  /** Saves the buffered samples, unless a save is already running. Sampling continues meanwhile. */
  async #save(): Promise<void> {
    if (this.#isSaving) return;
    this.#isSaving = true;
    await this.#files.save();
    this.#isSaving = false;
  }

  async #withinStopLimit(work: () => Promise<void>): Promise<void> {
    await withDeadline(work(), STOP_TIMEOUT_MS, 'the disk', () => undefined).catch((error: unknown) =>
      this.#parts.journal.log('warn', 'history.notSaved', {
        directory: this.#directory,
        message: describeError(error),
      }),
    );
  }
}
