/**
 * Watches the free space of the file systems that a host needs besides its pools. The results go into its metrics, and
 * into the facts that it reports to the cluster. A shortage is a lack of bytes or inodes.
 */
import { describeError } from '@n3x/core/base/errors';
import type { HostFacts } from '@n3x/core/model/host/host';
import { type FileSystemSpace, type Shortage, shortagesOf } from '@n3x/core/model/host/space';
import type { JournalPort } from '@n3x/core/ports/journal';
import { Watcher } from '../../base/watcher.ts';
import {
  byFileSystem,
  type MeasuredSpace,
  measureSpace,
  type SpaceConfig,
  spacePaths,
} from '../../drivers/host/space.ts';
import { Measurement } from './measurement.ts';

const POLL_MS = 60_000;

/** What the meter needs. Only tests set `root` and `measure`. */
export interface SpaceMeterOptions {
  readonly config: SpaceConfig;
  readonly journal: Pick<JournalPort, 'log'>;
  readonly root?: string;
  readonly measure?: typeof measureSpace;
}

/** The file systems of one host. */
export class SpaceMeter {
  readonly #options: SpaceMeterOptions;
  readonly #measurement: Measurement<MeasuredSpace>;
  #shortages: Shortage[] = [];

  constructor(options: SpaceMeterOptions) {
    this.#options = options;
    this.#measurement = new Measurement(options.journal);
  }

  /** Its part of the host's facts, as of the last {@link poll}. */
  get facts(): Pick<HostFacts, 'shortages'> {
    return this.#shortages.length === 0 ? {} : { shortages: this.#shortages };
  }

  /**
   * Measures the file systems of the places that a host needs (store, boot, data and state), and omits a place that
   * fails or hangs.
   */
  async measure(): Promise<FileSystemSpace[]> {
    const { config, root = '/', measure = measureSpace } = this.#options;
    const found = (await spacePaths(config, root)).map(([place, path]) =>
      this.#measurement.of(`the space of ${place}`, () => measure(path, [place])),
    );
    return byFileSystem((await Promise.all(found)).filter((one) => one !== undefined));
  }

  /** Renews the {@link facts}. A file system that does not answer keeps its shortages. */
  async poll(): Promise<Pick<HostFacts, 'shortages'>> {
    const all = await this.measure();
    const measured = new Set(all.flatMap(({ places }) => places));
    const unmeasured = this.#shortages.filter(({ places }) => !places.some((place) => measured.has(place)));
    this.#shortages = [...all.flatMap((space) => shortagesOf(space, this.#shortages)), ...unmeasured];
    return this.facts;
  }

  /** Polls until `signal` fires. Calls `onChange` when the {@link facts} change. */
  watch(signal: AbortSignal, onChange: () => void): void {
    const watcher = new Watcher({
      inspect: () => this.poll(),
      report: onChange,
      onError: (error) =>
        this.#options.journal.log('warn', 'metrics.notMeasured', { what: 'free space', error: describeError(error) }),
      pollMs: POLL_MS,
    });
    signal.addEventListener('abort', () => void watcher.stop());
    if (!signal.aborted) void watcher.start();
  }
}
