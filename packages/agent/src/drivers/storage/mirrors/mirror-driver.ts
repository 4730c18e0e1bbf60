/**
 * The mirror driver of a host. It performs the mirror reconciler's actions with the engine of each pool (DRBD or Ceph),
 * and reports what it finds.
 */

import type { DriverOutcome } from '@n3x/core/ports/driver';
import type { JournalPort } from '@n3x/core/ports/journal';
import type { FoundMirrors, MirrorAction, MirrorPort, ObservedMirror } from '@n3x/core/ports/mirrors';
import type { Exec } from '../../../base/exec.ts';
import { DriverFailure, failedOutcome } from '../../../base/failure.ts';
import { ADDRESSES, NetlinkWatch } from '../../../base/netlink-watch.ts';
import { Watcher } from '../../../base/watcher.ts';
import type { Pool } from '../pools/pool.ts';
import type { PoolMarks } from '../pools/pool-marks.ts';
import { DrbdEngine } from './drbd-engine.ts';
import { deviceBytes, type Engine, type FoundMirror, MIB } from './engine.ts';
import { MirrorData, type MirrorDataOptions } from './mirror-data.ts';
import { PeerPorts } from './peer-ports.ts';
import { RbdEngine } from './rbd-engine.ts';

/**
 * The shortest and the longest time in ms between two polls. A guest whose mirror has lost its peer waits for the next
 * poll. A host without mirrors takes the longest: only an action or a mount brings one.
 */
const POLL_MS = 1_000;
const POLL_MAX_MS = 10_000;

export interface MirrorDriverOptions extends Pick<MirrorDataOptions, 'source'> {
  /** All pools of the host. It takes the mirrored ones. */
  readonly pools: readonly Pool[];
  /** Checks that the disk of a pool is mounted. */
  readonly marks: Pick<PoolMarks, 'check'>;
  readonly exec: Exec;
  readonly journal: JournalPort;
  /** Changes the owner of a device to the user that the runners run as. */
  readonly own: (path: string) => Promise<void>;
  /** Tells the guest of a VM, if it runs, the new size of one of its devices. */
  readonly announce?: (vm: string, device: string, bytes: number) => Promise<void>;
  /** Finds this host on the storage network, and throws while it has no address there. Null without such a network. */
  readonly storage: (() => { readonly ip: string }) | null;
  /** Called when an action has ended, with the token that `perform` got for it. */
  readonly onDone: (token: number, outcome: DriverOutcome) => void;
  /** Called with all mirrors when one has changed. */
  readonly onObserved: (found: FoundMirrors) => void;
}

/** The mirror driver. Without mirrored pools it does nothing. */
export class MirrorDriver implements MirrorPort {
  readonly data: MirrorData;
  readonly #options: MirrorDriverOptions;
  readonly #ports: PeerPorts;
  readonly #pools = new Map<string, { readonly engine: Engine; readonly type: string; readonly path: string }>();
  /** The mirrors of each pool when it could last be read. */
  readonly #lastSeen = new Map<string, readonly ObservedMirror[]>();
  readonly #unreadablePools = new Set<string>();
  #hasNone = false;
  #addresses: NetlinkWatch | undefined;
  readonly #watcher = new Watcher({
    inspect: () => this.#inspect(),
    report: (found) => this.#options.onObserved(found),
    onError: (error) => this.#options.journal.log('error', 'mirror.lookFailed', { error: String(error) }),
    // Pause for twice as long as the last poll took, so that polls leave a slow host time for other work.
    pollMs: (tookMs) => (this.#hasNone ? POLL_MAX_MS : Math.min(Math.max(POLL_MS, 2 * tookMs), POLL_MAX_MS)),
  });

  constructor(options: MirrorDriverOptions) {
    this.#options = options;
    const { exec, marks, source } = options;
    this.#ports = new PeerPorts(exec, options.journal);
    this.data = new MirrorData({ exec, source, pool: (name) => this.#pools.get(name) });
    for (const pool of options.pools) {
      const { name, path, keys } = pool;
      if (keys?.type !== 'drbd' && keys?.type !== 'rbd') continue;
      const engine =
        keys.type === 'rbd'
          ? new RbdEngine({ path, exec, access: keys })
          : new DrbdEngine({ path, exec, checkPool: () => marks.check(pool) });
      this.#pools.set(name, { engine, path, type: keys.type });
    }
  }

  /** Reports all mirrors now, for a new listener, and from then on when they change. */
  watch(): void {
    if (this.#pools.size === 0 || this.#watcher.isStopped) return;
    void this.#watcher.start();
    if (this.#options.storage !== null)
      this.#addresses ??= new NetlinkWatch(ADDRESSES, () => this.#hasNone && void this.#watcher.observe());
  }

  /** Stops reporting. Mirrors stay as they are, and running guests keep them. */
  close(): void {
    void this.#watcher.stop();
    this.#addresses?.close();
  }

  perform(token: number, action: MirrorAction): void {
    void this.#perform(token, action);
  }

  /** The device for a VM that is about to start. Rejects with `VolumeMissing` unless the mirror is open for `epoch`. */
  async device(pool: string, name: string, epoch: number): Promise<string> {
    const found = (await this.#pools.get(pool)?.engine.inspect())?.find((one) => one.name === name);
    if (found?.device === undefined || found.epoch !== epoch) {
      throw new DriverFailure('VolumeMissing', `the mirror ${name} is not open for epoch ${epoch} on this host`, true);
    }
    await this.#options.own(found.device);
    return found.device;
  }

  async #perform(token: number, action: MirrorAction): Promise<void> {
    let outcome: DriverOutcome = { ok: true };
    try {
      await this.#act(action);
    } catch (error) {
      outcome = failedOutcome(error);
    }
    await this.#watcher.observe();
    if (!this.#watcher.isStopped) this.#options.onDone(token, outcome);
  }

  async #act(action: MirrorAction): Promise<void> {
    const { pool: poolName, engine: type } = action.mirror;
    const pool = this.#pools.get(poolName);
    if (pool?.type !== type) {
      throw new DriverFailure('PoolMissing', `the configuration of this host has no ${type} pool ${poolName}`, true);
    }
    if (action.type === 'format') return await this.data.format(action);
    if (action.type !== 'announce') return await pool.engine.act(action);
    const { device } = (await pool.engine.inspect()).find(({ name }) => name === action.mirror.name) ?? {};
    const bytes = device === undefined ? undefined : await deviceBytes(device);
    if (device !== undefined && bytes !== undefined) await this.#options.announce?.(action.vm, device, bytes);
  }

  async #inspect(): Promise<FoundMirrors> {
    const mirrors: ObservedMirror[] = [];
    this.#hasNone = false;
    for (const [pool, { engine }] of this.#pools) {
      try {
        this.#lastSeen.set(pool, await Promise.all((await engine.inspect()).map((found) => toObserved(pool, found))));
        this.#unreadablePools.delete(pool);
      } catch (error) {
        // A pool that was never read must not count as empty.
        if (!this.#lastSeen.has(pool)) throw error;
        if (!this.#unreadablePools.has(pool))
          this.#options.journal.log('error', 'mirror.lookFailed', { pool, error: String(error) });
        this.#unreadablePools.add(pool);
        this.#lastSeen.set(pool, this.#lastSeen.get(pool)?.map(withoutComparison) ?? []);
      }
      mirrors.push(...(this.#lastSeen.get(pool) ?? []));
    }
    this.#hasNone = mirrors.length === 0 && this.#unreadablePools.size === 0;
    void this.#ports.admit(mirrors);
    const { storage } = this.#options;
    return { mirrors, ...(storage === null ? {} : { storageAddress: addressOf(storage) }) };
  }
}

async function toObserved(pool: string, { device, ...found }: FoundMirror): Promise<ObservedMirror> {
  const bytes = device === undefined ? undefined : await deviceBytes(device);
  return { ...found, pool, ...(bytes !== undefined && { sizeMib: Math.floor(bytes / MIB) }) };
}

/** Removes `hasCompared` from an outdated observation, so that it cannot confirm a later comparison. */
function withoutComparison(mirror: ObservedMirror): ObservedMirror {
  if (mirror.drbd === undefined) return mirror;
  const { hasCompared: _, ...drbd } = mirror.drbd;
  return { ...mirror, drbd };
}

/** Returns this host's address on the storage network, or null while it has none. The reconciler reports that. */
function addressOf(storage: () => { readonly ip: string }): string | null {
  try {
    return storage().ip;
  } catch {
    return null;
  }
}
