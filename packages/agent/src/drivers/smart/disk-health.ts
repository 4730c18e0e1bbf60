/** Watches the health of a host's disks. It asks each disk for its SMART data with smartctl, in a separate process. */
import { setTimeout as sleep } from 'node:timers/promises';
import { describeError } from '@n3x/core/base/errors';
import { type DiskTrouble, TROUBLED_DISKS_MAX } from '@n3x/core/model/host/disk-trouble';
import type { HostFacts } from '@n3x/core/model/host/host';
import type { JournalPort } from '@n3x/core/ports/journal';
import { z } from 'zod';
import { writeFileAtomically } from '../../base/atomic-file.ts';
import type { Exec } from '../../base/exec.ts';
import { readJsonFile } from '../../base/files.ts';
import { Slots } from '../../base/slots.ts';
import { withDeadline } from '../../base/waiting.ts';
import { Watcher } from '../../base/watcher.ts';
import { countsText, type DiskRecord, nextRecord, recordSchema, troubleOf } from './records.ts';
import type { Report } from './report.ts';
import {
  askDisk,
  type Disk,
  findSmartctl,
  listDisks,
  needsUnit,
  SMARTCTL_TIMEOUT_MS,
  type Smartctl,
} from './smartctl.ts';

/** Time in ms between two polls. */
const POLL_MS = 30 * 60_000;
/** Time in ms for which polls skip an idle rotating disk. A query may restart its spin-down timer. */
const IDLE_SKIP_MS = 24 * 3_600_000;
/** Maximum number of concurrent runs of smartctl. Each start blocks the event loop for some ms. */
const RUNS_MAX = 8;

/** What is known about a disk now. The report is `late` if the disk has not answered yet. */
export interface DiskState {
  readonly name: string;
  readonly report: Report | { readonly type: 'late' };
  /** Its last health, which may be older than the report. */
  readonly record: DiskRecord | undefined;
}

/** The disks that may have SMART. Without smartctl, nothing is known about them. */
export type DiskSurvey = { readonly lacksSmartctl: true } | { readonly disks: readonly DiskState[] };

/** What the watch needs. */
export interface DiskHealthOptions {
  readonly exec: Exec;
  /** The directory with `sys`, `dev`, `proc` and `run`. */
  readonly root: string;
  /** The file that keeps the records across restarts of n3xd. */
  readonly kept?: { readonly path: string; readonly journal: Pick<JournalPort, 'log'> };
}

/** The disks of one host. */
export class DiskHealth {
  readonly #options: DiskHealthOptions;
  readonly #slots = new Slots(RUNS_MAX);
  /** These three maps use the `key` of a disk. */
  readonly #records = new Map<string, DiskRecord>();
  readonly #running = new Map<string, Promise<Report>>();
  /** When each disk last reported its health, and its counts of reads and writes at that time. */
  readonly #lastAnswers = new Map<string, { readonly atMs: number; readonly activity: string | undefined }>();
  readonly #saveQueue = new Slots(1);
  #disks: readonly Disk[] = [];
  #savedJson = '{}';
  #signal: AbortSignal | undefined;
  #watcher: Watcher<object> | undefined;

  constructor(options: DiskHealthOptions) {
    this.#options = options;
  }

  /** Reads the records of the last n3xd, so that a restart ends no warning. Asks no disk, and never rejects. */
  async load(): Promise<void> {
    const { kept } = this.#options;
    if (kept === undefined) return;
    try {
      const records = (await readJsonFile(kept.path, z.record(z.string(), recordSchema))) ?? {};
      for (const [key, record] of Object.entries(records)) this.#records.set(key, record);
      this.#savedJson = JSON.stringify(records);
      if (this.#records.size > 0) this.#disks = await this.#list();
    } catch (error) {
      kept.journal.log('warn', 'disks.notLoaded', { path: kept.path, message: describeError(error) });
    }
  }

  /** The disks that need a person, the failing ones first. */
  get facts(): Pick<HostFacts, 'troubledDisks'> {
    const byId = new Map<string, DiskTrouble>();
    for (const { key, name } of this.#disks) {
      const record = this.#records.get(key);
      const trouble = record && troubleOf(name, record);
      // Report each id once. The namespaces of one NVMe disk, and several paths to one disk, have the same serial
      // number.
      if (trouble !== undefined && !byId.has(trouble.id)) byId.set(trouble.id, trouble);
    }
    const all = [...byId.values()].sort((a, b) => Number(b.isFailing) - Number(a.isFailing));
    return all.length === 0 ? {} : { troubledDisks: all.slice(0, TROUBLED_DISKS_MAX) };
  }

  /** Polls until `signal` aborts. Calls `onChange` when {@link facts} change, also after a {@link survey}. */
  watch(signal: AbortSignal, onChange: () => void): void {
    const watcher = new Watcher({
      inspect: async () => {
        await this.survey(SMARTCTL_TIMEOUT_MS, (disk) => !this.#isIdle(disk));
        return this.facts;
      },
      report: onChange,
      onError: (error) => this.#options.kept?.journal.log('warn', 'disks.notAsked', { message: describeError(error) }),
      pollMs: POLL_MS,
    });
    this.#signal = signal;
    this.#watcher = watcher;
    signal.addEventListener('abort', () => void watcher.stop());
    if (!signal.aborted) void watcher.start();
  }

  /** Asks the disks, and waits up to `limitMs` for them. A later answer still counts for the facts. */
  async survey(limitMs: number, isWanted: (disk: Disk) => boolean = () => true): Promise<DiskSurvey> {
    const { exec, root } = this.#options;
    const disks = await this.#list();
    this.#disks = disks;
    for (const map of [this.#records, this.#lastAnswers])
      for (const key of map.keys()) if (!disks.some((disk) => disk.key === key)) map.delete(key);
    this.#reportAndSave();
    if (disks.length === 0) return { disks: [] };
    const program = await findSmartctl(root);
    if (program === undefined) return { lacksSmartctl: true };
    const smartctl = { exec, program, hasUnit: await needsUnit(root), signal: this.#signal };
    const states = disks.filter(isWanted).map(async (disk): Promise<DiskState> => {
      const asking = withDeadline(this.#ask(smartctl, disk), limitMs, 'smartctl', () => undefined);
      const report = await asking.catch(() => ({ type: 'late' as const }));
      return { name: disk.name, report, record: this.#records.get(disk.key) };
    });
    return { disks: await Promise.all(states) };
  }

  /**
   * Lists the disks, and matches a dead disk to its record by name. The kernel still lists a dead disk, but may have
   * lost its size and its id. Its warning must stay until the disk is removed.
   */
  async #list(): Promise<Disk[]> {
    const all = await listDisks(this.#options.root);
    return all.flatMap((disk) => {
      // A record with this disk's name, whose key no listed disk has any more.
      const orphanedRecord = [...this.#records].find(
        ([key, { name }]) => name === disk.name && !all.some((one) => one.key === key),
      );
      // A disk without an id has its name as its key. It takes over that record's key.
      const key = (disk.key === disk.name ? orphanedRecord?.[0] : undefined) ?? disk.key;
      const record = this.#records.get(key);
      // Leave out a disk of size 0, unless its record has a problem.
      return disk.isEmpty && !(record && troubleOf(disk.name, record)) ? [] : { ...disk, key };
    });
  }

  /** Whether a rotating disk has had no read or write since its last report, and that report is recent enough. */
  #isIdle({ key, activity }: Disk): boolean {
    const last = this.#lastAnswers.get(key);
    return activity !== undefined && last?.activity === activity && performance.now() - last.atMs < IDLE_SKIP_MS;
  }

  /**
   * Runs smartctl for a disk, or joins the run in progress. A run may never end, so it frees its slot after `SMARTCTL_TIMEOUT_MS`.
   */
  #ask(smartctl: Smartctl, disk: Disk): Promise<Report> {
    const { key, activity } = disk;
    const known = this.#running.get(key);
    if (known !== undefined) return known;
    const { promise, resolve } = Promise.withResolvers<Report>();
    this.#running.set(key, promise);
    const run = async (): Promise<void> => {
      const report = await askDisk(smartctl, disk);
      this.#running.delete(key);
      if (report.type === 'health') {
        this.#lastAnswers.set(key, { atMs: performance.now(), activity });
        this.#records.set(key, { ...nextRecord(this.#records.get(key), report.health, Date.now()), name: disk.name });
        this.#reportAndSave();
      }
      resolve(report);
    };
    void this.#slots.run(() => Promise.race([run(), sleep(SMARTCTL_TIMEOUT_MS, undefined, { ref: false })]));
    return promise;
  }

  #reportAndSave(): void {
    this.#watcher?.report(this.facts);
    void this.#saveQueue.run(() => this.#save());
  }

  /** Writes only after a change, and only about disks with something to remember. */
  async #save(): Promise<void> {
    const { kept } = this.#options;
    const notable = [...this.#records].filter(
      ([key, one]) => troubleOf(key, one) !== undefined || countsText(one) !== '',
    );
    const text = JSON.stringify(Object.fromEntries(notable));
    if (kept === undefined || text === this.#savedJson) return;
    try {
      await writeFileAtomically(kept.path, `${text}\n`, 0o600);
      this.#savedJson = text;
    } catch (error) {
      kept.journal.log('warn', 'disks.notSaved', { path: kept.path, message: describeError(error) });
    }
  }
}
