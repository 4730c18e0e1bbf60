/**
 * Prepares shares for a snapshot. A share is a volume that the host mounts and writes to, instead of the hypervisor.
 * For an instant snapshot, the host only has to flush it. For a full copy it must be frozen, and the guest's writes to
 * it wait meanwhile.
 */
import { DriverFailure } from '../../../base/failure.ts';
import { flushShare, freezeShare, mountPointOf, type VmHost } from '../volumes/share-mounts.ts';
import type { FoundVolume } from '../volumes/volume-store.ts';

/** Maximum time in ms for which a share is frozen. A Linux guest reports a task as hung after 120 s. */
const FROZEN_MS_MAX = 100_000;

function tooSlow(): DriverFailure {
  const message = `a copy of its shares would block the guest's writes for more than ${FROZEN_MS_MAX / 1000} s: stop the VM first, or use a pool on XFS, btrfs, ZFS or LVM thin`;
  return new DriverFailure('Unsupported', message, false);
}

/** The mounted shares among some volumes. Disposing of it thaws them. */
export class MountedShares implements AsyncDisposable {
  readonly #host: VmHost | undefined;
  readonly #shares: readonly FoundVolume[];
  readonly #fullyCopied: readonly FoundVolume[];
  /** A function for each frozen share. It thaws the share, and returns whether the share was still frozen. */
  readonly #thaws: (() => Promise<boolean>)[] = [];

  /** `copyPools` names the pools whose snapshots are full copies. */
  constructor(host: VmHost | undefined, volumes: readonly FoundVolume[], copyPools: ReadonlySet<string>) {
    this.#host = host;
    this.#shares = volumes.filter(({ stamp }) => stamp.fsType === 'share');
    this.#fullyCopied = this.#shares.filter(({ pool }) => copyPools.has(pool));
  }

  /** Whether a volume is a share whose snapshot is a full copy. */
  isCopied(volume: FoundVolume): boolean {
    return this.#fullyCopied.includes(volume);
  }

  /** Rejects if the copies are expected to take too long for a running guest. */
  async checkDuration(): Promise<void> {
    let estimateMs = 0;
    for (const { driver, directory } of this.#fullyCopied) estimateMs += await driver.snapshotMs(directory);
    if (estimateMs > FROZEN_MS_MAX) throw tooSlow();
  }

  /** Writes the host's cache to the volumes. */
  async flush(): Promise<void> {
    for (const { image } of this.#shares) {
      const point = await mountPointOf(image);
      if (point !== undefined) await flushShare(point);
    }
  }

  /** Flushes all shares, and freezes those whose snapshot is a full copy. */
  async hold(): Promise<void> {
    await this.flush();
    for (const { image } of this.#fullyCopied) {
      const point = await mountPointOf(image);
      if (point !== undefined && this.#host !== undefined)
        this.#thaws.push(await freezeShare(this.#host, point, FROZEN_MS_MAX));
    }
  }

  /**
   * Thaws the frozen shares. Rejects if one had thawed earlier at the time limit, because its image may have changed
   * since.
   */
  async release(): Promise<void> {
    if ((await this.#thaw()).includes(false)) throw tooSlow();
  }

  #thaw(): Promise<boolean[]> {
    return Promise.all(this.#thaws.splice(0).map((thaw) => thaw()));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#thaw();
  }
}
