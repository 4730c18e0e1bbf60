/** Measures the usage of this host and its VMs on request. It keeps and runs nothing while nobody asks. */
import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises';
import {
  type HostSample,
  hostFiles,
  hostSample,
  type Sources,
  trafficOf,
  type VmProcess,
  type VmSample,
  vmSample,
  WANTED_LINES,
} from './counters.ts';
import { KernelFiles, readAtOnce } from './kernel-files.ts';
import { findSources, VMS_PER_TURN } from './sources.ts';

/**
 * Time in ms for which a sample answers further requests. It is also the shortest interval over which a rate is
 * computed.
 */
const FRESH_MS = 500;
/** Longest interval over which a rate is computed, in ms. */
const RECENT_MS = 12_000;
/**
 * Time in ms after the last request until the meter releases its shell and samples. Longer than the usual time between
 * scrapes.
 */
const LINGER_MS = 150_000;

/** All counters at one moment. */
export interface Sample {
  /** On the clock of `performance.now()`. */
  readonly atMs: number;
  readonly host: HostSample;
  /** The VMs that have a process, by name. */
  readonly vms: ReadonlyMap<string, VmSample>;
}

/** The usage of a host. Methods reject with `N3X_DRIVER`. */
export interface HostMeter {
  /** The current counters. Callers at the same time share one reading. */
  sample(): Promise<Sample>;
  /** A recent sample and the current one, for rates. Takes half a second if there is no recent one. */
  interval(): Promise<readonly [before: Sample, now: Sample]>;
}

/** The meter of a real host. */
export class UsageMeter implements HostMeter {
  readonly #processes: () => Iterable<VmProcess>;
  readonly #root: string;
  readonly #files = new KernelFiles();
  #sources = new Map<number, Sources>();
  #previous: Sample | undefined;
  #last: Sample | undefined;
  #reading: Promise<Sample> | undefined;
  #linger: NodeJS.Timeout | undefined;

  /** `root` is the directory that has `proc` and `sys`. Only tests set it. */
  constructor(processes: () => Iterable<VmProcess>, root = '') {
    this.#processes = processes;
    this.#root = root;
  }

  async sample(): Promise<Sample> {
    if (this.#last !== undefined && performance.now() - this.#last.atMs < FRESH_MS) return this.#last;
    this.#reading ??= this.#read().finally(() => {
      this.#reading = undefined;
    });
    return await this.#reading;
  }

  async interval(): Promise<readonly [Sample, Sample]> {
    const first = await this.sample();
    if (this.#previous !== undefined && first.atMs - this.#previous.atMs <= RECENT_MS) return [this.#previous, first];
    while (performance.now() < first.atMs + FRESH_MS)
      await sleep(Math.max(1, first.atMs + FRESH_MS - performance.now()));
    return [first, await this.sample()];
  }

  /** Ends the shell and drops all samples, until the next request. */
  close(): void {
    clearTimeout(this.#linger);
    this.#files.close();
    this.#sources = new Map();
    this.#previous = undefined;
    this.#last = undefined;
  }

  async #read(): Promise<Sample> {
    clearTimeout(this.#linger);
    this.#linger = setTimeout(() => this.close(), LINGER_MS).unref();
    const paths = hostFiles(this.#root);
    const all = new Map<number, Sources>();
    const unknown: VmProcess[] = [];
    for (const vm of this.#processes()) {
      const known = this.#sources.get(vm.pid);
      if (known?.uid === vm.uid && known.runner === vm.runner) all.set(vm.pid, known);
      else unknown.push(vm);
    }
    if (unknown.length > 0) {
      for (const found of await findSources(this.#root, unknown, this.#files)) all.set(found.pid, found);
    }
    for (const { cpu, memory, disk } of all.values()) paths.push(cpu, memory, disk);
    this.#sources = all;
    const lines = all.size === 0 ? readAtOnce(WANTED_LINES, paths) : await this.#files.read(WANTED_LINES, paths);
    const atMs = performance.now();
    const traffic = trafficOf(this.#root, lines);
    const vms = new Map<string, VmSample>();
    let count = 0;
    for (const sources of all.values()) {
      if (count++ % VMS_PER_TURN === 0) await nextTurn();
      const sample = vmSample(sources, lines, traffic);
      if (sample !== undefined) vms.set(sources.name, sample);
    }
    this.#previous = this.#last;
    this.#last = { atMs, host: hostSample(this.#root, lines), vms };
    return this.#last;
  }
}
