/**
 * Delays builds until the host has enough free memory. A build that would run alone never waits, because there is no
 * reason to expect memory to become free. If it runs out of memory, the kernel kills it before any guest
 * (`nix-calls.ts`).
 */
import { freemem } from 'node:os';
import { formatSizeMib } from '@n3x/core/model/quantity';
import type { ObservedVm } from '@n3x/core/ports/driver';
import { Slots } from '../base/slots.ts';

/** Memory in MiB for one build. The evaluation of a NixOS guest takes about 725. */
const BUILD_MIB = 1024;
/** Time in ms between two polls of the memory while a build waits. */
const POLL_MS = 2_000;

/** Admits a host's builds according to its free memory. */
export class BuildRoom {
  readonly #onChange: () => void;
  readonly #availableMib: () => number;
  /** One build at a time looks at the memory, in order of arrival. */
  readonly #queue = new Slots(1);
  readonly #waiting = new Set<string>();
  #running = 0;
  #wake: (() => void) | undefined;

  /** `onChange` is called when a build starts or stops waiting. */
  constructor(onChange: () => void, availableMib = (): number => freemem() / 1_048_576) {
    this.#onChange = onChange;
    this.#availableMib = availableMib;
  }

  /** Returns the VM with `buildWaits` set if its build is waiting for memory, and otherwise unchanged. */
  withWaitReason(vm: ObservedVm): ObservedVm {
    if (!this.#waiting.has(vm.name)) return vm;
    const lack = `its host has less than ${formatSizeMib(BUILD_MIB)} of free memory per build`;
    return { ...vm, buildWaits: `waits for another build to end: ${lack}` };
  }

  /**
   * Whether there is memory for one more build. Running builds count in full, because they may not have allocated their
   * memory yet.
   */
  get #hasMemory(): boolean {
    return this.#running === 0 || this.#availableMib() >= (this.#running + 1) * BUILD_MIB;
  }

  /** Runs the build of a VM once there is enough memory. Rejects with the signal's reason if that fires first. */
  async run<T>(vm: string, work: () => Promise<T>, signal: AbortSignal): Promise<T> {
    if (this.#waiting.size === 0 && this.#hasMemory) this.#running += 1;
    else await this.#waitForMemory(vm, signal);
    try {
      return await work();
    } finally {
      this.#running -= 1;
      this.#wake?.();
    }
  }

  async #waitForMemory(vm: string, signal: AbortSignal): Promise<void> {
    this.#waiting.add(vm);
    this.#onChange();
    try {
      await this.#queue.run(async () => {
        while (!this.#hasMemory) await this.#pause(signal);
        this.#running += 1;
      }, signal);
    } finally {
      this.#waiting.delete(vm);
      this.#onChange();
    }
  }

  async #pause(signal: AbortSignal): Promise<void> {
    signal.throwIfAborted();
    const { promise, resolve } = Promise.withResolvers<void>();
    const wake = (): void => resolve();
    const timer = setTimeout(wake, POLL_MS);
    this.#wake = wake;
    signal.addEventListener('abort', wake, { once: true });
    await promise;
    clearTimeout(timer);
    signal.removeEventListener('abort', wake);
    signal.throwIfAborted();
  }
}
