/**
 * The volume driver of a host. It creates, grows, copies and removes volumes for the daemon's loop, attaches them to
 * starting VMs, and reports what it finds in the pools.
 */

import { join } from 'node:path';
import { assert } from '@n3x/core/base/assert';
import { backoffDelay } from '@n3x/core/base/backoff';
import { expendableParts } from '@n3x/core/host/volumes/own-data';
import { volumeProblem } from '@n3x/core/host/volumes/start-blocker';
import type { PoolFacts } from '@n3x/core/model/volume/pool';
import type { AttachedVolume, HostVolume } from '@n3x/core/model/volume/volume';
import { holdsFiles } from '@n3x/core/model/volume/volume';
import type { DriverVm } from '@n3x/core/ports/driver';
import type { JournalPort } from '@n3x/core/ports/journal';
import type { Incoming } from '@n3x/core/ports/live';
import type { MirrorSource } from '@n3x/core/ports/mirrors';
import type { SnapshotAction } from '@n3x/core/ports/snapshots';
import type { FoundVolumes, VolumeAction, VolumeOutcome, VolumePort } from '@n3x/core/ports/volumes';
import type { NodeId } from '@n3x/core/raft/types';
import { type Exec, exec } from '../../base/exec.ts';
import { DriverFailure, failedOutcome } from '../../base/failure.ts';
import { KeyedQueue } from '../../base/keyed-queue.ts';
import type { MemberView } from '../../base/mark.ts';
import type { Owner } from '../../base/owner.ts';
import { Slots } from '../../base/slots.ts';
import { Watcher } from '../../base/watcher.ts';
import { announceSize } from '../guests/guest-disks.ts';
import type { Guests } from '../guests/running-guests.ts';
import type { Layout } from '../microvm/layout.ts';
import type { VolumeSource } from './copy/copy-link.ts';
import { logReceived } from './copy/range-receiver.ts';
import type { DeclaredHost } from './declared/attach.ts';
import { sitePath } from './declared/measure.ts';
import { isUsedByOthers } from './declared/other-users.ts';
import { adoptPlace, releasePlace } from './declared/transfer.ts';
import { ImageStore } from './images/image-store.ts';
import type { RawImage } from './mirrors/held-device.ts';
import type { MirrorDriver } from './mirrors/mirror-driver.ts';
import { PoolMover } from './pool-moves/pool-mover.ts';
import type { Pool } from './pools/pool.ts';
import { IMAGE_FILE } from './pools/pool-driver.ts';
import type { PoolMarks } from './pools/pool-marks.ts';
import type { PoolReads } from './pools/pool-reads.ts';
import { LiveCopies } from './snapshots/live-copies.ts';
import { fetchSnapshot, findBase } from './snapshots/snapshot-fetch.ts';
import { restoreVolume } from './snapshots/snapshot-restore.ts';
import { SnapshotStore } from './snapshots/snapshot-store.ts';
import { FullPools } from './volumes/full-pools.ts';
import { createIncomingCopy, type IncomingCopy } from './volumes/incoming-copy.ts';
import { measurePools } from './volumes/pool-sizes.ts';
import { UnsoundPools } from './volumes/unsound-pools.ts';
import { copyVolume } from './volumes/volume-copy.ts';
import { ownFiles } from './volumes/volume-data.ts';
import { VolumeStore } from './volumes/volume-store.ts';

/** Time in ms between two checks that each pool answers and has room. They also read the volumes that have changed. */
const POLL_MS = 5_000;
/** Maximum number of concurrent copies into one pool, counted separately for volumes and for snapshots. Others wait. */
const MAX_COPIES = 2;
/**
 * A first replica or a comparison can take hours. After `afterMs`, up to `maximum` such fetches continue without
 * counting against the usual limit.
 */
const LONG_FETCH = { maximum: 8, afterMs: 10_000 } as const;

export interface VolumeDriverOptions {
  readonly pools: readonly Pool[];
  /** Name of this host, for messages. */
  readonly hostName: string;
  readonly journal: JournalPort;
  /** The user that the runners run as. */
  readonly owner?: Owner | undefined;
  /** Changes the owner of a file or device to that user. */
  readonly own: (path: string) => Promise<void>;
  /** Called when an action has ended, with the token that `perform` got for it. */
  readonly onDone: (token: number, outcome: VolumeOutcome) => void;
  /** Called with the complete content of the pools when it changed. */
  readonly onObserved: (found: FoundVolumes) => void;
  /** Checks that the disks of the pools are mounted. */
  readonly marks?: PoolMarks;
  /** Gives this host's id and the cluster's state, which tell its volumes from volumes that others left. */
  readonly member?: MemberView;
  /** The host to copy a volume from. */
  readonly source: (hostId: NodeId) => VolumeSource;
  /** The guests that are told when a volume has grown. */
  readonly guests?: () => Guests;
  /** Gives the VMs' directories. They say where each guest keeps data. */
  readonly layout?: () => Layout;
  /** Called when a guest has got a volume without a restart. */
  readonly onAdopted?: (vm: string, volume: HostVolume) => Promise<void>;
  /** Has the devices of mirrored volumes. */
  readonly mirrors?: Pick<MirrorDriver, 'device'>;
  readonly exec?: Exec;
  /** Limits the time of reads. */
  readonly reads?: PoolReads;
}

export class VolumeDriver implements VolumePort {
  readonly store: VolumeStore;
  readonly snapshots: SnapshotStore;
  readonly images: ImageStore;
  /** Runs the jobs with which QEMU copies the volumes of running guests. */
  readonly liveCopies: LiveCopies;
  readonly #mover: PoolMover;
  readonly #options: VolumeDriverOptions;
  /** The uids of the unreadable volumes that have been logged. */
  readonly #unreadable = new Set<string>();
  /** Names of the pools that had failed at the last poll. */
  #failedPools: readonly string[] = [];
  /** The size and abilities of the pools that were measured again after a failure, by name. */
  readonly #remeasured = new Map<string, PoolFacts>();
  /** Pools whose last measurement has failed, and when to repeat it. */
  readonly #unmeasured = new Map<string, { readonly attempts: number; readonly dueMs: number }>();
  readonly #fullPools = new FullPools();
  readonly #unsoundPools: UnsoundPools;
  /** The running actions that {@link close} waits for. */
  readonly #working = new Set<Promise<void>>();
  readonly #watcher = new Watcher({
    inspect: () => this.#inspect(),
    report: (found) => this.#options.onObserved(found),
    onError: (error) => this.#options.journal.log('error', 'volume.lookFailed', { error: String(error) }),
    pollMs: POLL_MS,
  });
  readonly #slots = new Map<string, Slots>();
  readonly #longFetches = new Slots(LONG_FETCH.maximum);
  /** Lets one fetch per pool check and claim free space at a time. */
  readonly #admissions = new KeyedQueue();
  /** The running copies of volumes from other hosts, and the controller that aborts them. */
  readonly #copies = new Set<Promise<void>>();
  #copyAbort = new AbortController();
  /** When to retry removing leftovers. LVM and ZFS keep a device for as long as a process has it open. */
  #sweepAtMs = Number.POSITIVE_INFINITY;
  #failedSweeps = 0;

  constructor(options: VolumeDriverOptions) {
    this.#options = options;
    const { pools, own, marks, member, reads } = options;
    this.store = new VolumeStore({
      pools,
      exec: options.exec ?? exec,
      own,
      owner: options.owner,
      isUsedByOthers: async (volume) =>
        options.layout !== undefined && (await isUsedByOthers(options.layout(), volume)),
      ...(marks === undefined ? {} : { marks }),
      ...(member === undefined ? {} : { member }),
      ...(reads === undefined ? {} : { reads }),
    });
    this.#unsoundPools = new UnsoundPools(options.journal);
    this.snapshots = new SnapshotStore(this.store, member);
    this.images = new ImageStore(this.store, member);
    this.liveCopies = new LiveCopies(options.journal);
    this.#mover = new PoolMover({
      store: this.store,
      copies: this.liveCopies,
      guests: () => options.guests?.(),
      linkOf: (vm, { name, declared }) => sitePath(this.#declaredHost().layout, vm, declared?.path ?? `${name}.img`),
      onChange: () => void this.observe(),
    });
  }

  /**
   * Call this before the host joins a cluster that it was not in. Volumes without a named creator do not belong to that
   * cluster.
   */
  async beforeJoiningCluster(): Promise<void> {
    await this.#options.marks?.disownAllUnnamed();
  }

  /** Starts to watch. The first report follows. */
  start(): void {
    void this.#sweep();
    void this.#watcher.start();
  }

  /** Removes the half-filled volumes that no job needs any more. */
  sweepAgain(): void {
    void this.#sweep();
  }

  /** Reports the pools even if nothing has changed, for a new listener. */
  observeAgain(): void {
    this.store.wake();
    void this.#watcher.observeAndReport();
  }

  perform(token: number, action: VolumeAction): void {
    const work = this.#perform(token, action);
    // These may copy or wait for minutes, which must not delay the end of n3xd. The next daemon repeats them.
    if (['restore', 'grow', 'adopt', 'release', 'copyToPool'].includes(action.type) || 'image' in action) return;
    this.#working.add(work);
    void work.finally(() => this.#working.delete(work));
  }

  /**
   * Prepares the volumes of a VM whose runner is about to start: checks each one again, records the VM's epoch in its
   * `stamp.json`, and links it at the path that `linkOf` returns. If this rejects, which it does with a
   * `DriverFailure`, the VM must not start.
   */
  async attach(vm: Pick<DriverVm, 'name' | 'epoch' | 'volumes'>, linkOf: (image: string) => string): Promise<void> {
    const volumes = await this.#linkMirrors(vm, linkOf);
    for (const volume of volumes) {
      this.#mover.starts(volume.uid);
      await this.unborrow(volume);
      const found = await this.store.find(volume);
      const problem = volumeProblem(vm.name, volume, found, this.#options.hostName);
      if (problem !== undefined) throw new DriverFailure(problem.reason, problem.message, true);
      // A declared volume, which backs an image or share of the guest's own configuration, has been linked by
      // `attachDeclared`.
      if (found === undefined || volume.declared !== undefined) continue;
      await this.store.openForRunner(found);
      await this.store.link(linkOf(`${volume.name}.img`), found.image);
    }
    for (const volume of volumes) await this.store.stamp(volume, vm.epoch);
    if (volumes.length > 0) void this.observe(volumes);
  }

  /** Call this before a guest gets a volume. It ends the sharing of files with snapshots, if it can without a copy. */
  async unborrow(volume: AttachedVolume): Promise<void> {
    const found = volume.mirror === undefined ? await this.store.find(volume) : undefined;
    if (found?.stamp.isBorrowed !== true) return;
    const member = this.#options.member?.();
    for (const part of member ? expendableParts(member.state, member.hostId, volume.uid) : [])
      await this.snapshots.useUp(part, found);
    await this.store.change(volume, ownFiles);
    this.snapshots.onProgress();
  }

  /** Links the devices of a VM's mirrors. Returns its other volumes. */
  async #linkMirrors(
    { epoch, volumes = [] }: Pick<DriverVm, 'epoch' | 'volumes'>,
    linkOf: (image: string) => string,
  ): Promise<AttachedVolume[]> {
    for (const { name, pool, mirror } of volumes) {
      if (mirror === undefined) continue;
      const device = await this.#options.mirrors?.device(pool, mirror, epoch);
      if (device === undefined) throw new DriverFailure('PoolMissing', 'this host keeps no mirrors', false);
      await this.store.link(linkOf(`${name}.img`), device);
    }
    return volumes.filter(({ mirror }) => mirror === undefined);
  }

  /** Like {@link attach}, for the receiver of a live migration. It gets new copies of the volumes that have no mirror. */
  async attachCopies(
    vm: Pick<DriverVm, 'epoch' | 'volumes'>,
    incoming: Incoming,
    linkOf: (image: string) => string,
  ): Promise<IncomingCopy[]> {
    const copies: IncomingCopy[] = [];
    for (const volume of await this.#linkMirrors(vm, linkOf)) {
      const { base, usedBytes = 0 } = incoming.copies[volume.uid] ?? {};
      const copy = await createIncomingCopy(this.store, volume, vm.epoch, {
        usedBytes,
        base: await findBase(this.snapshots, base),
      });
      const path = join(copy.image.directory, IMAGE_FILE);
      await this.#options.own(path);
      await this.store.link(linkOf(`${volume.name}.img`), path);
      copies.push(copy);
    }
    return copies;
  }

  /** The raw file or device of an image, which runners can read and not write. Rejects with `ImageMissing`. */
  imagePath(id: string): Promise<string> {
    return this.images.pathForRunner(id);
  }

  /**
   * Returns the image or snapshot that a new mirror is filled from. Rejects with a `DriverFailure` unless this host has
   * all of it.
   */
  async mirrorSource(from: MirrorSource): Promise<RawImage> {
    if ('image' in from) return await this.images.raw(from.image);
    const part = await this.snapshots.part(from);
    const size = await part?.driver.size(part.directory);
    if (part !== undefined && size !== undefined) return { path: await part.driver.open(part.directory), ...size };
    throw new DriverFailure('VolumeMissing', `this host does not have the snapshot ${from.snapshot}`, true);
  }

  /** Reads these volumes, or else all, and resolves once the content of the pools is reported. */
  observe(volumes?: readonly Pick<HostVolume, 'uid'>[]): Promise<void> {
    if (volumes === undefined) this.store.wake();
    for (const { uid } of volumes ?? []) this.store.wake(uid);
    return this.#watcher.observe();
  }

  /** Performs the snapshot driver's `fetch`. See {@link fetchSnapshot}. */
  fetch(action: Extract<SnapshotAction, { type: 'fetch' }>, signal: AbortSignal): Promise<void> {
    const { source, journal, member, pools } = this.#options;
    const isForMove = member?.()?.state.table('snapshot').get(action.id)?.purpose === 'move';
    const options = {
      action,
      signal,
      journal,
      pools,
      isForMove,
      folders: { store: this.store, spares: this.snapshots.spares },
      images: this.snapshots,
      admissions: this.#admissions,
    };
    const slots = this.#slotsOf('snapshots', action.volumes);
    const work = () => fetchSnapshot({ ...options, source: source(action.sourceId) });
    return slots.runOrMakeWay(work, this.#longFetches, LONG_FETCH.afterMs, signal);
  }

  /** Measures pools. Where that fails, later polls repeat it, and report the result. */
  async measure(pools: readonly Pool[]): Promise<PoolFacts[]> {
    const all = await measurePools(pools, this.#options.journal, this.store.reads);
    for (const { name, sizeMib, can } of all) {
      const attempts = (this.#unmeasured.get(name)?.attempts ?? 0) + 1;
      // A pool that has a size but cannot take snapshots only has a wrong setting. Retry that soon, because its admin
      // waits for a correction to show.
      const delayMs = sizeMib > 0 ? Math.min(POLL_MS, backoffDelay(attempts)) : backoffDelay(attempts);
      if (sizeMib > 0 && can?.snapshots !== 'none') this.#unmeasured.delete(name);
      else this.#unmeasured.set(name, { attempts, dueMs: performance.now() + delayMs });
    }
    return all;
  }

  /** Aborts running copies. Their durable parts stay. Resolves once they have ended. */
  async abortCopies(): Promise<void> {
    this.#mover.abortAll();
    this.#copyAbort.abort();
    this.#copyAbort = new AbortController();
    await Promise.all(this.#copies);
  }

  /** Stops reporting and aborts running copies. Resolves once no work is left. */
  async close(): Promise<void> {
    // A poll may hang with its disk.
    void this.#watcher.stop();
    this.store.events.close();
    await this.abortCopies();
    await Promise.all(this.#working);
  }

  /**
   * Returns the limiter for concurrent copies. There is one for each kind and set of pools, so that a stopped VM never
   * waits for replicas, and no copy waits for a pool that it does not need.
   */
  #slotsOf(kind: 'volumes' | 'snapshots', volumes: readonly { readonly pool: string }[]): Slots {
    const key = [kind, ...new Set(volumes.map(({ pool }) => pool).sort())].join();
    const slots = this.#slots.get(key) ?? new Slots(MAX_COPIES);
    this.#slots.set(key, slots);
    return slots;
  }

  async #inspect(): Promise<FoundVolumes> {
    const { pools, journal } = this.#options;
    const found = await this.store.survey((uid, error) => this.#logUnreadable(uid, error));
    const failedBefore = this.#failedPools;
    this.#failedPools = found.failed?.map(({ pool }) => pool) ?? [];
    for (const failed of found.failed ?? []) {
      if (!failedBefore.includes(failed.pool)) journal.log('error', 'volume.poolFailed', { ...failed });
    }
    const recovered = pools.filter(({ name }) => failedBefore.includes(name) && !this.#failedPools.includes(name));
    for (const { name } of recovered) journal.log('info', 'volume.poolBack', { pool: name });
    const isDue = ({ name }: Pool) =>
      !this.#failedPools.includes(name) && (this.#unmeasured.get(name)?.dueMs ?? Infinity) <= performance.now();
    const toMeasure = pools.filter((pool) => recovered.includes(pool) || isDue(pool));
    for (const facts of await this.measure(toMeasure)) this.#remeasured.set(facts.name, facts);
    if (recovered.length > 0 || this.#sweepAtMs <= performance.now()) void this.#sweep();
    const shortages = await this.#fullPools.findShortages(found, this.store);
    const measured = [...this.#remeasured.values()];
    const unsound = this.#unsoundPools.findProblems(found, this.store);
    return {
      ...found,
      ...shortages,
      ...(unsound.length > 0 && { unsound }),
      ...(measured.length > 0 && { measured }),
    };
  }

  async #perform(token: number, action: VolumeAction): Promise<void> {
    const { volume } = action;
    let outcome: VolumeOutcome = { ok: true };
    try {
      await this.#act(action);
    } catch (error) {
      outcome = failedOutcome(error);
      // A half-removed volume is no longer reported, so no later action would finish the removal. Schedule a sweep.
      if (['remove', 'discard', 'accept', 'switch'].includes(action.type)) this.#sweepAtMs = performance.now();
      if (!(error instanceof DriverFailure)) {
        const fields = { volume: volume.uid, action: action.type, error: String(error) };
        this.#options.journal.log('error', 'volume.actionFailed', fields);
      }
    }
    // Report the action's effect first, so that whoever learns of the completion finds current facts.
    await this.observe([volume]);
    if (!this.#watcher.isStopped) this.#options.onDone(token, outcome);
  }

  async #act(action: VolumeAction): Promise<void> {
    switch (action.type) {
      case 'create':
        if (action.image !== undefined) return await this.images.createVolume(action.volume, action.image);
        return await this.store.create(action.volume);
      case 'restore':
        return await restoreVolume(this.store, this.snapshots, action);
      case 'adopt':
        return await this.#adopt(action);
      case 'release':
        return await releasePlace(this.#declaredHost(), action);
      case 'grow':
        return await this.#grow(action);
      case 'remove':
        // Keeping the image only saves time later, so a failure, as in a full pool, must not prevent the removal.
        if (action.isSuperseded !== true) await this.snapshots.keepViewed(action.volume).catch(() => undefined);
        return await this.store.remove(action.volume, action.isSuperseded);
      case 'copy':
        return await this.#copy(action);
      case 'accept':
        return await this.store.accept(action.volume, action.move);
      case 'copyToPool':
        return await this.#mover.copy(action);
      case 'switch':
        return await this.#mover.switch(action);
      case 'discard':
        return await this.#mover.discard(action.volume);
    }
  }

  async #adopt(action: Extract<VolumeAction, { type: 'adopt' }>): Promise<void> {
    const adopt = async (): Promise<void> => {
      await adoptPlace(this.#declaredHost(), action);
      if (action.isInPlace) await this.#options.onAdopted?.(action.vm, action.volume);
    };
    if (action.isInPlace !== true) return await adopt();
    await (this.#options.guests?.().hold(action.vm, adopt) ?? adopt());
    const found = await this.store.find(action.volume);
    // The image has grown if it was no whole number of MiB.
    if (found?.sited.isFolder === false) await this.announce(action.vm, found.image, found.bytes);
  }

  async #grow({ volume, vm }: Extract<VolumeAction, { type: 'grow' }>): Promise<void> {
    // The image of a share becomes a folder, which has no limit.
    if (holdsFiles(volume.fsType)) return void (await this.store.findAs({ ...volume, fsType: 'folder' }));
    const { image, bytes } = await this.store.grow(volume);
    if (vm !== undefined) await this.announce(vm, image, bytes);
  }

  #declaredHost(): DeclaredHost {
    assert(this.#options.layout !== undefined, 'a host with declared volumes has VMs');
    return { layout: this.#options.layout(), store: this.store };
  }

  /** Tells a running guest the new size of an image. It never rejects. */
  async announce(vm: string, image: string, bytes: number): Promise<void> {
    try {
      await this.#options.guests?.().hold(vm, async (guest) => guest && (await announceSize(guest, image, bytes)));
    } catch (error) {
      // The guest sees the size at its next start.
      this.#options.journal.log('warn', 'volume.growthNotAnnounced', { image, vm, error: String(error) });
    }
  }

  /** Copies a volume from another host, for a move. */
  async #copy({ volume, move, sourceId, base }: Extract<VolumeAction, { type: 'copy' }>): Promise<void> {
    const { signal } = this.#copyAbort;
    const { store } = this;
    const copy = this.#slotsOf('volumes', [volume]).run(async () => {
      const source = this.#options.source(sourceId);
      const began = performance.now();
      const received = await copyVolume({
        store,
        volume,
        move,
        signal,
        source,
        base: await findBase(this.snapshots, base),
        onDurable: () => void this.observe([volume]),
      });
      if (received) logReceived(this.#options.journal, { volume: volume.uid, from: source.name }, received, began);
    });
    const settled = copy.then(
      () => undefined,
      () => undefined,
    );
    this.#copies.add(settled);
    try {
      await copy;
    } finally {
      this.#copies.delete(settled);
    }
  }

  /**
   * Removes what crashes and failures have left in the pools, and finishes interrupted moves between pools. After a
   * failure, it schedules a retry.
   */
  async #sweep(): Promise<void> {
    this.#sweepAtMs = Number.POSITIVE_INFINITY;
    try {
      await Promise.all([this.store.sweep(), this.#mover.settle()]);
      this.#failedSweeps = 0;
    } catch (error) {
      this.#sweepAtMs = performance.now() + backoffDelay(++this.#failedSweeps);
      this.#options.journal.log('error', 'volume.sweepFailed', { error: String(error) });
    }
  }

  /** Logs each unreadable volume only once, because the checks repeat. */
  #logUnreadable(uid: string, error: unknown): void {
    if (this.#unreadable.has(uid)) return;
    this.#unreadable.add(uid);
    this.#options.journal.log('error', 'volume.unreadable', { volume: uid, error: String(error) });
  }
}
