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
import { type KvmProbeOptions, type KvmResult, PROBE_MS, probeKvm } from './kvm.ts';
import { askProcessor, readProcessor } from './processor.ts';
import { findQemu, type HostQemu } from './qemu.ts';

/**
 * VM starts wait for this many tries, and the KVM test gets more time with each. After that, a host whose KVM is broken
 * uses emulation.
 */
const PATIENT_TRIES = 3;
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

type Probed = Pick<HostFacts, 'features' | 'qemu' | 'processor' | 'hardware' | 'vsock' | 'doubt'>;

/**
 * Creates a cache for one probe. The returned function gives the cached answer, or runs the probe. If the probe fails,
 * it adds the error to `doubts`, and tries again at the next call.
 */
function untilAnswered<T>(): (doubts: string[], probe: () => Promise<T>) => Promise<T | undefined> {
  let kept: { readonly answer: T } | undefined;
  return async (doubts, probe) => {
    try {
      kept ??= { answer: await probe() };
    } catch (error) {
      doubts.push(describeError(error));
    }
    return kept?.answer;
  };
}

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
  /** The driver reads `kvm` and `qemu`. They change together with the facts. */
  kvm = false;
  qemu: HostQemu | undefined;
  readonly #options: ProbeOptions;
  readonly #end = new AbortController();
  readonly #askQemu = untilAnswered<HostQemu | undefined>();
  readonly #askEmulation = untilAnswered<string[]>();
  readonly #askHardware = untilAnswered<Probed['hardware']>();
  #askProcessor = untilAnswered<Probed['processor']>();
  #tested: KvmResult | undefined;
  #found: Probed = { features: [] };
  #polls = 0;
  /** Number of consecutive rounds in which a probe got no answer. */
  #failures = 0;

  private constructor(options: ProbeOptions) {
    this.#options = options;
  }

  /** Resolves after the first try of each probe. */
  static async create(options: ProbeOptions): Promise<HostProbes> {
    const probes = new HostProbes(options);
    await probes.#inspect();
    return probes;
  }

  /** Returns `facts` with the results of the probes so far. */
  addTo(facts: HostFacts): HostFacts {
    return { ...facts, ...this.#found, features: [...new Set([...this.#found.features, ...facts.features])] };
  }

  /** Repeats the unanswered probes until `signal` aborts. */
  watch(signal: AbortSignal, onChange: () => void): void {
    const watcher = new Watcher({
      inspect: () => this.#inspect(),
      report: onChange,
      onError: (error) => this.#options.journal.log('warn', 'daemon.probeFailed', { message: describeError(error) }),
      pollMs: () => (this.#failures > 0 ? backoffDelay(this.#failures, DOUBT_BACKOFF) : backoffDelay(this.#polls)),
    });
    signal.addEventListener('abort', () => {
      void watcher.stop();
      this.#end.abort();
    });
    if (!signal.aborted) void watcher.start();
  }

  async #testKvm(doubts: string[]): Promise<boolean> {
    if (this.#tested?.works === true && !this.#tested.lacksQemu) return true;
    const { kvm, journal } = this.#options;
    const patienceMs = PROBE_MS * Math.min(this.#failures + 1, PATIENT_TRIES);
    const result = await probeKvm({ ...kvm, patienceMs, signal: this.#end.signal });
    const { works, reason, isDoubtful } = result;
    if (reason !== this.#tested?.reason && !this.#end.signal.aborted) {
      journal.log(isDoubtful ? 'warn' : 'info', 'daemon.kvm', { works, reason });
    }
    // KVM and the emulator offer different processors.
    if (works !== this.#tested?.works) this.#askProcessor = untilAnswered<Probed['processor']>();
    this.#tested = result;
    if (isDoubtful) doubts.push(`KVM fails its test (${reason})`);
    return works;
  }

  async #inspect(): Promise<Probed | undefined> {
    const { nix, runnerGid, journal } = this.#options;
    const { signal } = this.#end;
    const run: Exec = (argv, options) => (this.#options.exec ?? exec)(argv, { ...options, signal });
    const doubts: string[] = [];
    const kvm = await this.#testKvm(doubts);
    const qemu = await this.#askQemu(doubts, () => findQemu(run));
    const plain = await readProcessor(kvm);
    const asked = plain && qemu && (await this.#askProcessor(doubts, () => askProcessor(plain, qemu.qemu, run)));
    // Only doubts about KVM, QEMU and the processor delay VM starts, because a guest keeps its CPU model for life. The
    // facts below do not affect that.
    const holdsStarts = doubts.length > 0 && this.#failures + 1 < PATIENT_TRIES;
    const emulation = await this.#askEmulation(doubts, () => emulationFeatures(nixSystem(), nix, run));
    const hardware = await this.#askHardware(doubts, () => readHostHardware('/', run));
    const vsock = await hasVsock(runnerGid);
    if (signal.aborted) return undefined;

    const message = `${doubts.join(', and ').slice(0, 230)}; n3xd tries again`;
    if (doubts.length > 0 && message !== this.#found.doubt?.message)
      journal.log('warn', 'daemon.probeFailed', { message });
    this.#polls += 1;
    this.#failures = doubts.length > 0 ? this.#failures + 1 : 0;
    this.kvm = kvm;
    this.qemu = qemu;
    this.#found = {
      features: [...(kvm ? ['kvm'] : []), ...(emulation ?? [])],
      vsock,
      ...(qemu && { qemu: qemu.facts }),
      ...(plain && { processor: asked ?? plain }),
      ...(hardware && { hardware }),
      ...(doubts.length > 0 && { doubt: { message, holdsStarts } }),
    };
    return this.#found;
  }
}
