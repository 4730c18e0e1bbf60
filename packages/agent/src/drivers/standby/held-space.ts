/**
 * Accounts for the disk space of the runners that a standby host holds in advance. A closure is all store paths that a
 * runner needs, with their sizes. A store path counts once, however many runners need it.
 */

import { COLLECT_GARBAGE } from '@n3x/core/model/host/space';
import { sizeText } from '@n3x/core/model/quantity';
import { DISK_FULL, OVER_LIMIT } from '@n3x/core/ports/standby';
import { statfs } from '../../base/disk.ts';
import { DriverFailure } from '../../base/failure.ts';
import { unlessMissing } from '../../base/files.ts';
import type { Closure } from '../../nix/store-exchange.ts';

const MIB = 1_048_576;
/** A copy leaves this share of the store's file system free, or {@link KEEP_FREE_MAX} if that is less. */
const KEEP_FREE_SHARE = 0.1;
const KEEP_FREE_MAX = 5 * 1024 * MIB;

/** Size and free space of a file system, in bytes. */
export interface DiskSpace {
  readonly size: number;
  readonly free: number;
}

/** The file system of the Nix store. Outside of NixOS, the store may not exist before the first build. */
export async function storeSpace(): Promise<DiskSpace> {
  const { bsize, blocks, bavail } = (await unlessMissing(statfs('/nix/store'))) ?? (await statfs('/'));
  return { size: bsize * blocks, free: bsize * bavail };
}

/** Throws `DiskFull` if a copy of `bytes` would take space that guests, logs and builds may need. */
export function requireFreeSpace(bytes: number, { size, free }: DiskSpace): void {
  const keep = Math.min(KEEP_FREE_MAX, size * KEEP_FREE_SHARE);
  if (free - bytes >= keep) return;
  const message = `needs ${sizeText(bytes)} for the runner and keeps ${sizeText(keep)} free, but its Nix store has ${sizeText(free)}: run ${COLLECT_GARBAGE} there`;
  throw new DriverFailure(DISK_FULL, message, true);
}

/**
 * Tracks the space of the held runners. It asks Nix to measure them all only the first time, and when the limit seems
 * to be reached.
 */
export class HeldSpace {
  readonly #measure: (runners: readonly string[]) => Promise<Closure>;
  /** Every path that is held, and perhaps some that no longer are. Undefined until it was measured. */
  #paths: Map<string, number> | undefined;
  #bytes = 0;
  /** Whether `#paths` has only paths that are held. */
  #isExact = false;

  /** `measure` gives the closure of runners in this host's store. */
  constructor(measure: (runners: readonly string[]) => Promise<Closure>) {
    this.#measure = measure;
  }

  /** Call this when a runner is no longer held. */
  released(): void {
    this.#isExact = false;
  }

  /** Call this when a runner is held. */
  add(closure: Closure): void {
    this.#bytes += this.#extraBytes(closure);
    for (const [path, bytes] of closure) this.#paths?.set(path, bytes);
  }

  #extraBytes(closure: Closure): number {
    let sum = 0;
    for (const [path, bytes] of closure) if (this.#paths?.has(path) !== true) sum += bytes;
    return sum;
  }

  /**
   * Throws `OverLimit` unless `closure` fits beside the `others`, the runners that stay held. `replaces` means that
   * `closure` replaces a runner that is held now and is not among them. If that replacement then fails, the tracked
   * total is too low.
   */
  async require(closure: Closure, others: readonly string[], replaces: boolean, limitMib: number): Promise<void> {
    const fits = (): boolean => this.#bytes + this.#extraBytes(closure) <= limitMib * MIB;
    // Measure the first time, and when the runner does not fit while the total may include paths that are no longer
    // held.
    if (this.#paths === undefined || (!fits() && (replaces || !this.#isExact))) {
      // Set this before the measurement, so that a release during it makes the total inexact again.
      this.#isExact = true;
      this.#paths = undefined;
      const paths = new Map(await this.#measure(others));
      this.#paths = paths;
      this.#bytes = [...paths.values()].reduce((sum, bytes) => sum + bytes, 0);
    }
    if (fits()) return;
    const message = `holds ${sizeText(this.#bytes)} of runners, and this one exceeds its limit of ${sizeText(limitMib * MIB)}: raise nix.standby_space there`;
    throw new DriverFailure(OVER_LIMIT, message, true);
  }
}
