/**
 * Probes the host facts for which n3xd must run a program, or wait for a kernel module. The first probes run while the
 * host boots and is busiest, so they may get no answer. Such a probe is reported as a "doubt" and repeated. Only
 * answers are cached.
 */

import { type BackoffLimits, backoffDelay } from '@n3x/core/base/backoff';
import { describeError } from '@n3x/core/base/errors';
import type { HostFacts } from '@n3x/core/model/host/host';
import type { JournalPort } from '@n3x/core/ports/journal';
import { access, constants, stat } from '../../base/disk.ts';
import { type Exec, exec } from '../../base/exec.ts';
import { Watcher } from '../../base/watcher.ts';
import type { NixOptions } from '../../nix/nix-calls.ts';
import { readHostHardware } from './board.ts';
import { emulationFeatures } from './emulation.ts';
import { nixSystem } from './facts.ts';
import { KVM_PROBE_TIMEOUT_MS, type KvmProbeOptions, type KvmResult, probeKvm } from './kvm.ts';
import { askProcessor, readProcessor } from './processor.ts';
import { findQemu, type HostQemu } from './qemu.ts';

/**
 * While there are doubts, VM starts wait for this many rounds of probes, and the KVM test gets more time with each.
 * After that, a host whose KVM is broken uses emulation.
 */
const ROUNDS_BEFORE_STARTS = 3;
/** A hanging test guest keeps a core busy, so retries back off to 15 minutes. */
const DOUBT_BACKOFF: BackoffLimits = [1000, 900_000];
const VSOCK = '/dev/vhost-vsock';

/** What the probes need. */
export interface ProbeOptions {
  readonly kvm: KvmProbeOptions;
  readonly nix: Pick<NixOptions, 'binary' | 'extraConfig'>;
  /** The group of the runners, if they run as another user than n3xd. */
  readonly runnerGid?: number | undefined;
  readonly journal: JournalPort;
  readonly exec?: Exec;
}

type ProbedFacts = Pick<HostFacts, 'features' | 'qemu' | 'processor' | 'hardware' | 'vsock' | 'doubt'>;

/**
 * Creates a cache for one probe. The returned function gives the cached answer, or runs the probe. If the probe fails,
 * it adds the error to `doubts`, and tries again at the next call.
 */
function createProbeCache<T>(): (doubts: string[], probe: () => Promise<T>) => Promise<T | undefined> {
  let cached: { readonly answer: T } | undefined;
  return async (doubts, probe) => {
    try {
      cached ??= { answer: await probe() };
    } catch (error) {
      doubts.push(describeError(error));
    }
    return cached?.answer;
  };
}

/** Whether both n3xd and the runners may write to the vsock device. */
async function hasVsock(runnerGid: number | undefined): Promise<boolean> {
  try {
    await access(VSOCK, constants.W_OK);
    const { gid, mode } = await stat(VSOCK);
    return runnerGid === undefined || (mode & (gid === runnerGid ? constants.S_IWGRP : constants.S_IWOTH)) !== 0;
  } catch {
    // The device is missing or not accessible.
    return false;
  }
}

/** The probes of one daemon. */
export class HostProbes {
  /** Whether KVM works. The VM driver reads this and `qemu`. Both change together with the facts. */
  kvm = false;
  qemu: HostQemu | undefined;
  readonly #options: ProbeOptions;
  readonly #shutdown = new AbortController();
  readonly #askQemu = createProbeCache<HostQemu | undefined>();
  readonly #askEmulation = createProbeCache<string[]>();
  readonly #askHardware = createProbeCache<ProbedFacts['hardware']>();
  #askProcessor = createProbeCache<ProbedFacts['processor']>();
  #lastKvmResult: KvmResult | undefined;
  #probedFacts: ProbedFacts = { features: [] };
  #rounds = 0;
  /** Number of consecutive rounds in which a probe got no answer. */
  #failures = 0;

  private constructor(options: ProbeOptions) {
    this.#options = options;
  }

  /** Resolves after the first try of each probe. */
  static async create(options: ProbeOptions): Promise<HostProbes> {
    const probes = new HostProbes(options);
    await probes.#runProbes();
    return probes;
  }

  /** Returns `facts` with the results of the probes so far. */
  addTo(facts: HostFacts): HostFacts {
    return {
      ...facts,
      ...this.#probedFacts,
      features: [...new Set([...this.#probedFacts.features, ...facts.features])],
    };
  }

  /**
   * Repeats the probes with growing pauses, until `signal` aborts. Those that have answered return their cached result.
   */
  watch(signal: AbortSignal, onChange: () => void): void {
    const watcher = new Watcher({
      inspect: () => this.#runProbes(),
      report: onChange,
      onError: (error) => this.#options.journal.log('warn', 'daemon.probeFailed', { message: describeError(error) }),
      pollMs: () => (this.#failures > 0 ? backoffDelay(this.#failures, DOUBT_BACKOFF) : backoffDelay(this.#rounds)),
    });
    signal.addEventListener('abort', () => {
      void watcher.stop();
      this.#shutdown.abort();
    });
    if (!signal.aborted) void watcher.start();
  }

  /** Returns whether KVM works. It tests again each time, until a test succeeds with a QEMU at hand. */
  async #testKvm(doubts: string[]): Promise<boolean> {
    if (this.#lastKvmResult?.works === true && !this.#lastKvmResult.lacksQemu) return true;
    const { kvm, journal } = this.#options;
    const patienceMs = KVM_PROBE_TIMEOUT_MS * Math.min(this.#failures + 1, ROUNDS_BEFORE_STARTS);
    const result = await probeKvm({ ...kvm, patienceMs, signal: this.#shutdown.signal });
    const { works, reason, isDoubtful } = result;
    if (reason !== this.#lastKvmResult?.reason && !this.#shutdown.signal.aborted) {
      journal.log(isDoubtful ? 'warn' : 'info', 'daemon.kvm', { works, reason });
    }
    // KVM and the emulator offer different processors.
    if (works !== this.#lastKvmResult?.works) this.#askProcessor = createProbeCache<ProbedFacts['processor']>();
    this.#lastKvmResult = result;
    if (isDoubtful) doubts.push(`KVM fails its test (${reason})`);
    return works;
  }

  /** Runs one round of all probes, and returns the facts. Undefined if n3xd stops meanwhile. */
  async #runProbes(): Promise<ProbedFacts | undefined> {
    const { nix, runnerGid, journal } = this.#options;
    const { signal } = this.#shutdown;
    const run: Exec = (argv, options) => (this.#options.exec ?? exec)(argv, { ...options, signal });
    const doubts: string[] = [];
    const kvm = await this.#testKvm(doubts);
    const qemu = await this.#askQemu(doubts, () => findQemu(run));
    const kernelProcessor = await readProcessor(kvm);
    const qemuProcessor =
      kernelProcessor &&
      qemu &&
      (await this.#askProcessor(doubts, () => askProcessor(kernelProcessor, qemu.qemu, run)));
    // Only doubts about KVM, QEMU and the processor delay VM starts, because a guest keeps its CPU model for life. The
    // facts below do not affect that.
    const holdsStarts = doubts.length > 0 && this.#failures + 1 < ROUNDS_BEFORE_STARTS;
    const emulation = await this.#askEmulation(doubts, () => emulationFeatures(nixSystem(), nix, run));
    const hardware = await this.#askHardware(doubts, () => readHostHardware('/', run));
    const vsock = await hasVsock(runnerGid);
    if (signal.aborted) return undefined;

    const message = `${doubts.join(', and ').slice(0, 230)}; n3xd tries again`;
    if (doubts.length > 0 && message !== this.#probedFacts.doubt?.message)
      journal.log('warn', 'daemon.probeFailed', { message });
    this.#rounds += 1;
    this.#failures = doubts.length > 0 ? this.#failures + 1 : 0;
    this.kvm = kvm;
    this.qemu = qemu;
    this.#probedFacts = {
      features: [...(kvm ? ['kvm'] : []), ...(emulation ?? [])],
      vsock,
      ...(qemu && { qemu: qemu.facts }),
      ...(kernelProcessor && { processor: qemuProcessor ?? kernelProcessor }),
      ...(hardware && { hardware }),
      ...(doubts.length > 0 && { doubt: { message, holdsStarts } }),
    };
    return this.#probedFacts;
  }
}
