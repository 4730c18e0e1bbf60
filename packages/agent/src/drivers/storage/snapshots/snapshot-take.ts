/**
 * Takes a snapshot of some volumes, all at one point in time, called its moment. Depending on the pool and on whether
 * the guest runs, each volume gets an instant snapshot, a full copy, or a view (volume-view.ts).
 */

import { assert } from '@n3x/core/base/assert';
import { describeError } from '@n3x/core/base/errors';
import type { Moment } from '@n3x/core/model/snapshot/snapshot';
import { TPM_VOLUME } from '@n3x/core/model/vm/boot-limits';
import type { HostVolume } from '@n3x/core/model/volume/volume';
import type { JournalPort } from '@n3x/core/ports/journal';
import { type SnapshotAction, UNCHANGED } from '@n3x/core/ports/snapshots';
import { open } from '../../../base/disk.ts';
import { DriverFailure } from '../../../base/failure.ts';
import { cloudDisks, findDisk, noDrive } from '../../guests/guest-disks.ts';
import { FREEZE_LIMIT_MS, whileFrozen } from '../../guests/guest-freeze.ts';
import {
  hasDiskControl,
  PAUSE_LIMIT_MS,
  requirePauseSupport,
  whilePaused,
  withControl,
} from '../../guests/guest-pause.ts';
import type { Guests, RunningGuest } from '../../guests/running-guests.ts';
import type { Qmp } from '../../qmp/qmp.ts';
import { TrackedDisk } from '../changes/tracked-disk.ts';
import type { MirrorData } from '../mirrors/mirror-data.ts';
import type { ImagePair, PoolDriver } from '../pools/pool-driver.ts';
import type { PooledImage } from '../pools/snapshot-images.ts';
import type { FoundVolume } from '../volumes/volume-data.ts';
import { isCopied } from '../volumes/volume-data.ts';
import type { VolumeStore } from '../volumes/volume-store.ts';
import { FolderCapture, NoFileSystemSnapshot } from './folder-capture.ts';
import { type LiveCopies, stoppedDuringCopy } from './live-copies.ts';
import { MirrorSource } from './mirror-source.ts';
import type { SnapshotStore } from './snapshot-store.ts';
import { isUnchanged } from './unchanged.ts';
import { drivesToView, filesToView, isDiskFile, isFirmwareVolume } from './view-choice.ts';
import { type Drive, type ViewedPart, ViewedVolumes } from './viewed-volumes.ts';
import { VolumeView, volumeFingerprint } from './volume-view.ts';

const MIB = 1_048_576;

/**
 * Rejects with `DiskFull` unless a pool can spare `bytes`. The pool must keep its reserve, and the space that its
 * volumes have not written yet. The latter does not apply if its configuration or a restore has overcommitted it.
 */
async function checkCopyRoom(
  { volumes: store, snapshots }: TakeContext,
  snapshotVolumes: TakeAction['volumes'],
  pool: string,
  bytes: number,
): Promise<void> {
  // The empty space in replaced volumes and old copies, which no guest will fill.
  const { unfillableMib = 0 } = snapshotVolumes.find((one) => one.pool === pool) ?? {};
  const { reserveMib = 0, overcommit = 1 } = store.pools.find(({ name }) => name === pool) ?? {};
  const volumes =
    overcommit > 1 ? [] : (await store.survey(() => undefined)).volumes.filter((one) => one.pool === pool);
  const unwrittenMib = volumes.reduce(
    (sum, { sizeMib = 0, usedBytes }) => sum + Math.max(0, sizeMib - usedBytes / MIB),
    0,
  );
  const freeMib = Math.floor((await store.freeBytes({ pool })) / MIB);
  const assignedMib = volumes.reduce((sum, { sizeMib = 0 }) => sum + sizeMib, 0) - unfillableMib;
  // Without volumes, the pool's size is not asked for. A Ceph pool's directory has no volumes, and its driver would
  // report the size of Ceph instead of the directory's.
  const isOvercommitted =
    volumes.length > 0 && assignedMib > (await store.driver(pool).room()).sizeBytes / MIB - reserveMib;
  const promisedMib = isOvercommitted ? 0 : Math.max(0, Math.ceil(unwrittenMib - unfillableMib));
  const neededMib = Math.ceil(bytes / MIB);
  if (freeMib - neededMib >= reserveMib + promisedMib) return;
  const advice = freeMib - neededMib < reserveMib ? '' : ", or raise the pool's `overcommit`";
  const message = `${snapshots.placeText(pool)} has ${freeMib} MiB free, keeps ${reserveMib} MiB in reserve and ${promisedMib} MiB for its volumes, and the copy needs ${neededMib} MiB: delete snapshots or volumes${advice}`;
  throw new DriverFailure('DiskFull', message, true);
}

/** If the guest's wait is estimated at more than this many ms, the snapshot gets a note that says so. */
const NOTE_ABOVE_MS = 2_000;
/**
 * A guest is not paused if the estimated pause is longer than this many ms. The other half of the limit allows for a
 * wrong estimate.
 */
const ESTIMATE_MAX_MS = PAUSE_LIMIT_MS / 2;

type TakeAction = Extract<SnapshotAction, { type: 'take' }>;

/** What a snapshot is taken with. */
export interface TakeContext {
  readonly volumes: VolumeStore;
  readonly snapshots: SnapshotStore;
  readonly guests: Guests;
  readonly journal: JournalPort;
  readonly mirrors?: Pick<MirrorData, 'hold'>;
}

/** What a full copy of a running guest needs. The copy ends soon after the signal. */
export interface Copying {
  readonly copies: LiveCopies;
  /** The uids of volumes that are known to be fragmented. */
  readonly fragmented: Set<string>;
  readonly signal: AbortSignal;
}

/** A volume, and the directory of its image in the snapshot. */
interface Part {
  readonly from: FoundVolume;
  readonly to: PooledImage;
}

/** Like {@link Part}, for a mirrored volume. */
interface MirrorPart {
  readonly from: MirrorSource;
  readonly to: PooledImage;
}

/** All volumes of a snapshot. */
interface Parts {
  /** The volumes that are neither mirrored nor in `drives`, `files` or `folders`. */
  readonly plain: readonly Part[];
  /** The drives of a running guest that QEMU captures itself, as views or as clones. */
  readonly drives: readonly ViewedPart[];
  /** The files of a stopped guest that become views. */
  readonly files: readonly Part[];
  /** The mirrored volumes that are not in `drives`. */
  readonly mirrored: readonly MirrorPart[];
  readonly folders: readonly FolderCapture[];
}

/** Performs a `take`. Rejects with a `DriverFailure` or a system error, and then leaves nothing. */
export async function takeSnapshot(context: TakeContext, action: TakeAction, copying: Copying): Promise<void> {
  if (await isUnchanged(context, action).catch(() => false))
    throw new DriverFailure(UNCHANGED, 'nothing was written since the last snapshot', false);
  await attempt(context, action, copying, false).catch((error: unknown) => {
    if (!(error instanceof NoFileSystemSnapshot)) throw error;
    return attempt(context, action, copying, true);
  });
}

async function attempt(context: TakeContext, action: TakeAction, copying: Copying, mustCopy: boolean): Promise<void> {
  const { snapshots, guests } = context;
  const { id, vm } = action;
  if (await snapshots.has(id)) return;
  // Drop the remains of an earlier attempt, which may take the space that this one needs.
  for (const { pool } of action.volumes) await context.volumes.preparePool(pool);
  await snapshots.drop(id);
  const found = await findVolumes(context.volumes, action);
  const unmirrored = found.filter(({ fsType }) => fsType !== 'folder');
  const hasFolders = unmirrored.length < found.length;
  await using held = new AsyncDisposableStack();
  const mirrorSources = await holdMirrors(context, action, held, copying.signal);
  const guest = vm === undefined ? undefined : await guests.hold(vm, async (running) => running);
  const mayStayView = action.mayStayView === true;
  const drives =
    guest === undefined
      ? []
      : await drivesToView(guest, { volumes: unmirrored, mirrors: mirrorSources }, { ...copying, mayStayView });
  const files = guest === undefined && mayStayView ? await filesToView(unmirrored) : [];
  // Some of the chosen drives still end as images, so only a subset stays a view and needs no space.
  const chosenUids = [...files, ...drives.map(({ volume }) => volume)].map(({ uid }) => uid);
  const views = [...files, ...drives.flatMap(({ volume, way }) => (way === 'view' ? volume : []))].map(
    ({ uid }) => uid,
  );
  const copied = await checkPools(snapshots, unmirrored, action, { views, isStopped: guest === undefined });
  for (const { volume } of mirrorSources) copied.add(volume.uid);
  const capturing = {
    ...context,
    action,
    mustCopy,
    signal: copying.signal,
    spares: snapshots.spares,
    isRunning: guest !== undefined,
  };
  const partsOf = (targets: readonly PooledImage[]): Parts => {
    const part = <From>(from: From, uid: string) => {
      const to = targets[action.volumes.findIndex((one) => one.uid === uid)];
      return to === undefined ? [] : { from, to };
    };
    return {
      plain: unmirrored.flatMap((from) => (chosenUids.includes(from.uid) ? [] : part(from, from.uid))),
      drives: drives.flatMap((from) => part(from, from.volume.uid)),
      files: files.flatMap((from) => part(from, from.uid)),
      mirrored: mirrorSources.flatMap((from) =>
        chosenUids.includes(from.volume.uid) ? [] : part(from, from.volume.uid),
      ),
      folders: found
        .flatMap((from) => (from.fsType === 'folder' ? part(from, from.uid) : []))
        .map(({ from, to }) => new FolderCapture(capturing, from, to.directory)),
    };
  };
  const make = (capture: (parts: Parts) => Promise<Moment>) =>
    snapshots.make(id, action.volumes, async (targets) => {
      const parts = partsOf(targets);
      if (mayStayView) await setMarks(context, action, guest, { unmirrored, drives, targets });
      await using captures = new AsyncDisposableStack();
      for (const folder of parts.folders) captures.use(folder);
      const moment = await capture(parts);
      for (const folder of parts.folders) await folder.finish();
      return moment;
    });
  if (guest !== undefined && (copied.size + drives.length > 0 || hasFolders))
    return await make((parts) => takeWithQemu({ ...context, ...copying }, guest, action, parts, copied));
  if (vm !== undefined && copied.size > 0 && action.shouldRun === true) {
    const message = `${vm} is about to start, and would have to wait for a full copy: try again when it runs, or stop it first`;
    throw new DriverFailure('HostError', message, true);
  }
  // The flush may take long, so it comes before anything that makes the guest wait.
  const estimateMs = guest === undefined ? 0 : await flushAndEstimate(unmirrored);
  await make(async ({ plain, files, mirrored, folders }) => {
    for (const folder of folders) await folder.prepare();
    const clone = async (): Promise<void> => {
      await cloneAll(plain);
      await fixFolders(folders);
      for (const { from, to } of files) await viewFile(from, to);
      for (const { from, to } of mirrored) await from.copy(to);
    };
    if (vm === undefined) return await captureStopped(clone);
    return await guests.hold(vm, (currentGuest) => {
      if (currentGuest === undefined) return captureStopped(clone);
      if (copied.size > 0 || hasFolders)
        throw new DriverFailure('HostError', `${vm} has just started: try again`, true);
      // The instant snapshot of a single image is atomic, so only several volumes need a pause.
      return captureRunning(currentGuest, action, { estimateMs, mustPause: action.volumes.length > 1 }, clone);
    });
  });
}

/** Sets the marks by which the next backup or replica finds its changes. One without a mark compares all data. */
async function setMarks(
  { volumes: { cluster }, journal }: TakeContext,
  { id: moment, volumes }: TakeAction,
  guest: RunningGuest | undefined,
  found: { unmirrored: readonly FoundVolume[]; drives: readonly Drive[]; targets: readonly PooledImage[] },
): Promise<void> {
  for (const [position, { uid }] of volumes.entries()) {
    const file = found.unmirrored.find((one) => one.uid === uid && isDiskFile(one));
    const source = file ?? found.drives.find(({ volume }) => volume.uid === uid)?.volume;
    const part = found.targets[position]?.directory;
    if (source === undefined || part === undefined) continue;
    const mark = async (): Promise<void> => {
      const disk =
        guest === undefined ? file && TrackedDisk.atRest(file.directory) : await TrackedDisk.of(guest, source);
      await disk?.mark(part, { cluster, moment, position, bytes: source.bytes });
    };
    await mark().catch((error: unknown) =>
      journal.log('warn', 'snapshot.notMarked', { snapshot: moment, uid, error: describeError(error) }),
    );
  }
}

/** Records a view of a stopped guest's file. */
async function viewFile({ directory: volume, bytes, usedBytes }: FoundVolume, to: PooledImage): Promise<void> {
  await VolumeView.record(to, { format: 1, volume, bytes, usedBytes, file: await volumeFingerprint(volume) });
}

/**
 * Returns why a volume that needs a full copy is not among the drives that QEMU captures: the guest cannot write to it.
 * `late` lists the volumes that the guest was started without. Rejects if the guest may write to it.
 */
async function whyNoDrive(
  guest: RunningGuest,
  { late = [] }: TakeAction,
  { uid, name }: Pick<HostVolume, 'uid' | 'name'>,
  image: string,
): Promise<'unplugged' | 'readOnly'> {
  const { hypervisor, unserved } = guest;
  const canAsk = await hasDiskControl(guest);
  const disk = canAsk ? await withControl(guest, (control) => findDisk(control, guest, image)) : undefined;
  if (disk === undefined && hypervisor !== 'qemu') {
    const isKnown = hypervisor === 'cloud-hypervisor' && late.includes(uid);
    if (isKnown && !(await cloudDisks(guest, image)).some(({ isImage }) => isImage)) return 'unplugged';
    const otherwise = `stop ${guest.name} first, or use a pool on XFS, btrfs, ZFS or LVM thin`;
    const why =
      unserved?.[uid] === undefined
        ? `it was started without one: restart ${guest.name} once`
        : `${unserved[uid]}: ${otherwise}`;
    const message =
      hypervisor === 'cloud-hypervisor'
        ? `the volume ${name} of a running VM needs a storage daemon for this, and ${why}`
        : `${hypervisor} cannot copy the volumes of a running VM: ${otherwise}`;
    throw new DriverFailure('Unsupported', message, false);
  }
  if (disk === undefined && late.includes(uid)) return 'unplugged';
  if (disk === undefined) throw noDrive(guest.name, name);
  if (disk.isReadOnly) return 'readOnly';
  const message = `the drive of ${guest.name} with the volume ${name} has another size or format: try again after a growth, or stop the VM first`;
  throw new DriverFailure('HostError', message, true);
}

/**
 * Takes the snapshot of a running guest with the help of its QEMU. At one moment, QEMU captures the `drives`, and the
 * other volumes get their snapshot. The `drives` alone need no pause for that. The long copies follow while the guest runs.
 */
async function takeWithQemu(
  context: TakeContext & Copying,
  guest: RunningGuest,
  action: TakeAction,
  { plain, drives, mirrored, folders }: Parts,
  copied: ReadonlySet<string>,
): Promise<Moment> {
  const { guests, copies, signal } = context;
  // The small UEFI and TPM volumes are copied in the pause, and so is a new volume that waits for the next start.
  const atMoment: Part[] = [];
  const afterwards: Part[] = [];
  for (const part of plain) {
    const { uid, stamp, image } = part.from;
    const isSlowDisk = copied.has(uid) && !isFirmwareVolume(stamp);
    const staysAsItIs = isSlowDisk && (await whyNoDrive(guest, action, stamp, image)) === 'readOnly';
    (staysAsItIs ? afterwards : atMoment).push(part);
  }
  for (const { from } of mirrored) {
    if (!isFirmwareVolume(from.volume) && (await whyNoDrive(guest, action, from.volume, from.image)) === 'unplugged')
      throw noDrive(guest.name, from.volume.name);
  }
  const mirroredFirmware = mirrored.filter(({ from }) => isFirmwareVolume(from.volume));
  const checkRoom = (pool: string, bytes: number) => checkCopyRoom(context, action.volumes, pool, bytes);
  await using views = new ViewedVolumes(guest, drives, { signal, checkRoom });
  await views.prepare();
  const moment = await copies.after(guest, async () => {
    for (const folder of folders) await folder.prepare();
    for (const folder of folders) await folder.flush();
    await views.flush();
    const estimateMs = await flushAndEstimate(atMoment.map(({ from }) => from));
    // Pause for a copy that is not atomic, or if there are several volumes and not all are among the `drives`.
    const mustPause =
      mirroredFirmware.length > 0 ||
      atMoment.some(({ from }) => copied.has(from.uid)) ||
      folders.some(({ needsPause }) => needsPause) ||
      action.volumes.length > Math.max(1, drives.length);
    const fixMoment = async (control: Qmp | undefined): Promise<void> => {
      await views.start(control);
      await cloneAll(atMoment);
      await fixFolders(folders);
      for (const { from, to } of mirroredFirmware) await from.copy(to);
    };
    return await guests.hold(guest.name, async (now) => {
      if (now?.pid !== guest.pid) throw stoppedDuringCopy(guest.name);
      await views.lend();
      const fixed = await captureRunning(guest, action, { estimateMs, mustPause }, fixMoment);
      await views.publish();
      return fixed;
    });
  });
  await cloneAll(afterwards);
  for (const part of mirrored) if (!mirroredFirmware.includes(part)) await part.from.copy(part.to);
  await views.finish();
  return moment;
}

/** Opens the devices of the mirrored volumes. They stay open until `held` is disposed of. */
async function holdMirrors(
  context: TakeContext,
  { volumes }: TakeAction,
  held: AsyncDisposableStack,
  signal: AbortSignal,
): Promise<MirrorSource[]> {
  const all: MirrorSource[] = [];
  for (const { mirror, ...volume } of volumes) {
    if (mirror === undefined) continue;
    assert(context.mirrors !== undefined, 'a host with mirrors has their driver');
    const device = held.use(await context.mirrors.hold(volume.pool, mirror));
    // UEFI and TPM volumes are copied while the guest waits, and take almost no space.
    const checkRoom = async (bytes: number) => {
      if (!isFirmwareVolume(volume)) await checkCopyRoom(context, volumes, volume.pool, bytes);
    };
    const source = new MirrorSource({ ...volume, mirror }, context.volumes.pool(volume.pool), device, {
      signal,
      checkRoom,
    });
    await source.checkSize();
    all.push(source);
  }
  return all;
}

/** Finds the volumes without a mirror. Rejects if one is missing, or has an older epoch than its last writer. */
async function findVolumes(store: VolumeStore, { volumes }: TakeAction): Promise<FoundVolume[]> {
  const all: FoundVolume[] = [];
  for (const volume of volumes.filter(({ mirror }) => mirror === undefined)) {
    const found = await store.findAs(volume);
    if (found === undefined) {
      const where = volume.declared?.path.startsWith('/') ? `at ${volume.declared.path}` : `in the pool ${volume.pool}`;
      throw new DriverFailure('VolumeMissing', `the volume ${volume.name} is not ${where}`, true);
    }
    if (found.epoch < volume.writer) {
      const message = `the volume ${volume.name} on this host is older than the last write to it: it is from an old disk or a copy`;
      throw new DriverFailure('VolumeStale', message, true);
    }
    all.push(found);
  }
  return all;
}

/**
 * Rejects unless every pool supports snapshots and has enough free space. Returns the uids of the volumes whose snapshots are copies.
 * `views` has the uids of the volumes that need no space.
 */
async function checkPools(
  snapshots: SnapshotStore,
  found: readonly FoundVolume[],
  action: TakeAction,
  { views, isStopped }: { readonly views: readonly string[]; readonly isStopped: boolean },
): Promise<Set<string>> {
  const copying = new Set<string>();
  for (const pool of new Set(found.map((volume) => volume.pool))) {
    const volumes = found.filter((volume) => volume.pool === pool);
    const abilities = await volumes[0]?.driver.abilities();
    if (abilities === undefined || abilities.snapshots === 'none') {
      const why = abilities?.note === undefined ? '' : `: ${abilities.note}`;
      throw new DriverFailure('Unsupported', `the pool ${pool} cannot take snapshots${why}`, false);
    }
    for (const volume of volumes) if (await isCopied(volume)) copying.add(volume.uid);
    // The files of a stopped guest are read in place, so its backup works in a pool that is nearly full.
    if (
      isStopped &&
      volumes.every(({ uid, stamp }) => views.includes(uid) || isFirmwareVolume(stamp)) &&
      views.length > 0
    )
      continue;
    const usedBytes = volumes.reduce(
      (sum, { uid, usedBytes }) => sum + (copying.has(uid) && !views.includes(uid) ? usedBytes : 0),
      0,
    );
    const promisedMib = action.volumes.find((volume) => volume.pool === pool)?.promisedMib;
    await (volumes.some(({ uid }) => copying.has(uid))
      ? snapshots.checkRoom(pool, usedBytes, promisedMib)
      : snapshots.checkRoom(pool, 0));
  }
  return copying;
}

/** Writes out what the host has cached, so that this is not part of the pause. Returns the estimated pause in ms. */
async function flushAndEstimate(found: readonly FoundVolume[]): Promise<number> {
  let estimateMs = 0;
  for (const { driver, directory } of found) {
    await using image = await open(await driver.open(directory), 'r');
    await image.datasync();
    estimateMs += await driver.snapshotMs(directory);
  }
  return estimateMs;
}

/** Lets each pool take the snapshots of its parts. */
async function cloneAll(parts: readonly Part[]): Promise<void> {
  const byDriver = new Map<PoolDriver, ImagePair[]>();
  for (const { from, to } of parts) {
    // swtpm truncates its file to what it uses, and a snapshot must have the size of its volume.
    if (from.stamp.name === TPM_VOLUME.name) await from.driver.grow(from.directory, from.stamp.sizeMib * 1_048_576);
    // A small firmware volume gets a copy without shared blocks, so that it stays writable in a full pool.
    const isApart = isFirmwareVolume(from.stamp) && from.stamp.sizeMib <= TPM_VOLUME.sizeMib;
    const pair = { from: from.directory, to: to.directory, isApart };
    byDriver.set(to.driver, [...(byDriver.get(to.driver) ?? []), pair]);
  }
  // Every pool must have finished before the directories may be deleted.
  const results = await Promise.allSettled([...byDriver].map(([driver, pairs]) => driver.snapshot(pairs)));
  for (const result of results) if (result.status === 'rejected') throw result.reason;
}

async function fixFolders(folders: readonly FolderCapture[]): Promise<void> {
  const results = await Promise.allSettled(folders.map((folder) => folder.fix()));
  for (const result of results) if (result.status === 'rejected') throw result.reason;
}

async function captureStopped(clone: () => Promise<void>): Promise<Moment> {
  const atMs = Date.now();
  await clone();
  return { atMs, consistency: 'stopped' };
}

/**
 * Runs the callback that captures the volumes of a running guest, and returns the snapshot's moment. Meanwhile it
 * freezes the guest's file systems if `quiesce` is set, and pauses the guest if `mustPause` is.
 */
async function captureRunning(
  guest: RunningGuest,
  { quiesce }: TakeAction,
  { estimateMs, mustPause }: { readonly estimateMs: number; readonly mustPause: boolean },
  fixMoment: (control: Qmp | undefined) => Promise<void>,
): Promise<Moment> {
  if (mustPause) requirePauseSupport(guest);
  if (mustPause && estimateMs > ESTIMATE_MAX_MS) {
    const message = `${guest.name} would be paused for about ${Math.round(estimateMs / 1000)} s, because its images are fragmented: stop it first, or take snapshots of single volumes`;
    throw new DriverFailure('Unsupported', message, false);
  }
  let atMs = 0;
  let pausedMs = 0;
  const capture = async (): Promise<void> => {
    atMs = Date.now();
    if (mustPause) pausedMs = await whilePaused(guest, fixMoment);
    else await fixMoment(undefined);
  };
  const freezeResult = quiesce === undefined ? await capture() : await whileFrozen(guest, capture, FREEZE_LIMIT_MS);
  pausedMs = Math.round(Math.max(pausedMs, freezeResult?.frozenMs ?? 0));
  const slowNote = `the guest had to wait, because its images are fragmented (estimate: ${Math.round(estimateMs / 1000)} s)`;
  const isExpected = quiesce === 'withAgent' && freezeResult?.isUnable === true;
  const notes = [
    !isExpected && freezeResult?.problem && `not quiesced: ${freezeResult.problem}`,
    estimateMs > NOTE_ABOVE_MS && slowNote,
  ];
  const note = notes.filter(Boolean).join('; ').slice(0, 256);
  const consistency = freezeResult !== undefined && freezeResult.problem === undefined ? 'quiesced' : 'running';
  return { atMs, consistency, ...(pausedMs > 0 && { pausedMs }), ...(note !== '' && { note }) };
}
