/** The source's side of a live migration. peer.ts lists the messages that it exchanges with the target. */

import { bootMs } from '../../../base/boot-clock.ts';
import { ownJobs, removeMirrors } from '../../guests/disk-mirrors.ts';
import { endViews } from '../../guests/disk-views.ts';
import { withControl } from '../../guests/guest-pause.ts';
import type { Qmp } from '../../qmp/qmp.ts';
import { DiskSender } from './disk-sender.ts';
import { PATIENCE_MS, Peer } from './peer.ts';
import {
  cpuFeatures,
  drivesToCopy,
  enableCapabilities,
  openMoveSocket,
  pollMigration,
  reaches,
  resumeMoved,
  storeDiskOf,
} from './qemu.ts';
import { MIB, type Sending } from './sending.ts';
import type { Guest } from './session.ts';
import { storeDiskHash } from './store-disk.ts';

/** Time limit in ms for the target to clone its replicas and start its QEMU. */
const READY_MS = 600_000;
/** Time limit in ms for a migration that sends no memory, or does not end when it is cancelled. */
const STUCK_MS = 30_000;
/** Time limit in ms for the guest's pause. */
const PAUSE_MS = 10_000;
/**
 * The allowed downtime in ms for sending the last memory. The next entry applies each time that the guest's memory size
 * has been sent. After the last entry, the move fails.
 */
const DOWNTIMES_MS = [50, 200, 500, 1_000, 1_000, 1_000] as const;
/** The bandwidth in MiB per second that means no limit. Without a value, QEMU would limit it to 128. */
const UNLIMITED_MIB = 1_048_576;
const ENDED_STATUSES = ['none', 'completed', 'failed', 'cancelled'];

/**
 * Throws if the target's CPU lacks features of the guest's. QEMU would accept that, and the guest would crash later.
 */
function refuseSmallerCpu(
  guestFeatures: Record<string, number>,
  targetFeatures: Record<string, number>,
  to: string,
): void {
  for (const [register, bits] of Object.entries(guestFeatures)) {
    const missing = (bits & ~(targetFeatures[register] ?? 0)) >>> 0;
    if (missing === 0) continue;
    throw new Error(
      `the guest has CPU features that ${to} lacks (CPUID ${register}: 0x${missing.toString(16)}): migrate it offline with --cold`,
    );
  }
}

/**
 * Throws unless the guest runs or is in an `allowed` state. If a migration is cancelled in its last step, QEMU forgets
 * why the guest had stopped. So a stopped guest must not reach that step.
 */
async function requireRunning(qemu: Qmp, ...allowed: readonly string[]): Promise<void> {
  const state = await qemu.runState();
  if (state !== 'running' && !allowed.includes(state)) throw new Error(`its guest is not running (${state})`);
}

/** Sends the guest's memory. Resolves when QEMU has paused the guest to send the remainder. */
async function sendMemory(sending: Sending, qemu: Qmp, disks: DiskSender): Promise<void> {
  await enableCapabilities(qemu, 'pause-before-switchover', 'auto-converge');
  await qemu.execute('migrate-set-parameters', {
    'max-bandwidth': (sending.order.mibPerSecond || UNLIMITED_MIB) * MIB,
    'downtime-limit': DOWNTIMES_MS[0],
    'cpu-throttle-initial': 30,
    'cpu-throttle-increment': 20,
  });
  const uri = `unix:${await sending.offer('memory')}`;
  // A guest that has stopped because this host's pool is full may move: the target repeats the failed write.
  await requireRunning(qemu, 'io-error');
  await qemu.execute('migrate', { uri });
  let sentBytes = 0;
  let sentAtMs = performance.now();
  let polledAtMs = 0;
  await pollMigration(qemu, async (migration) => {
    if (reaches('pre-switchover')(migration)) return true;
    await requireRunning(qemu, 'io-error', 'finish-migrate');
    const nowMs = performance.now();
    if (nowMs - sentAtMs > STUCK_MS)
      throw new Error(`${sending.order.to} has stopped receiving the memory of the guest`);
    if (migration.ram === undefined || nowMs - polledAtMs < 500) return false;
    polledAtMs = nowMs;
    const { total, remaining, transferred } = migration.ram;
    if (transferred > sentBytes) {
      sentBytes = transferred;
      sentAtMs = nowMs;
    }
    sending.tell('memory', total - remaining, total);
    const downtimeMs = DOWNTIMES_MS[Math.floor(transferred / total)];
    if (downtimeMs === undefined) {
      throw new Error(
        'the guest changes its memory faster than it can be copied: try when it is quieter, or with more bandwidth',
      );
    }
    await qemu.execute('migrate-set-parameters', { 'downtime-limit': downtimeMs });
    await disks.keepUp();
    return false;
  });
}

/**
 * Sends a guest. Resolves when the source has released it to the target. After a rejection, the guest has not been
 * released, and never will be.
 */
export async function send(sending: Sending): Promise<void> {
  const { session, order } = sending;
  // End the guest's views, through which snapshots read its disks. Connecting also waits for the guard process of a
  // snapshot, which holds the control socket until it has resumed the guest.
  await session.within(withControl(order.guest, endViews));
  const qemu = await openMoveSocket(order.guest, session);
  await requireRunning(qemu);
  const drives = await drivesToCopy(qemu, order.volumes);

  const cancelReadyLimit = session.limit(READY_MS, `${order.to} did not get ready`);
  const peer = new Peer(await sending.link('words'), order.to, session);
  const ownDisk = await session.within(storeDiskHash(await storeDiskOf(qemu), session.signal));
  const { features, based, storeDisk, tracks } = await peer.hear('ready');
  cancelReadyLimit();
  refuseSmallerCpu(await cpuFeatures(qemu), features, order.to);
  if (storeDisk !== ownDisk)
    throw new Error(`${order.to} has another build of its store disk: migrate it offline with --cold`);
  const disks = new DiskSender(sending, qemu, peer, drives);
  await disks.copy(based);

  peer.patienceMs = PATIENCE_MS.short;
  peer.say({ word: 'memory', marks: tracks === true ? await disks.marks() : {} });
  await sendMemory(sending, qemu, disks);
  session.limit(PAUSE_MS, `the guest was paused for ${PAUSE_MS / 1000} s`);
  await disks.finish();
  await qemu.execute('migrate-continue', { state: 'pre-switchover' });
  const [{ downtime: pausedMs = 0 }, left] = await Promise.all([
    pollMigration(qemu, reaches('completed'), 5),
    session.within(disks.leftImages()),
  ]);
  if (!order.hasQuorum()) throw new Error('the cluster had no quorum for the hand-over');
  session.signal.throwIfAborted();
  session.tell({ phase: 'letGo', sinceMs: bootMs() });
  peer.say({ word: 'letGo', pausedMs, left });
}

/**
 * Undoes a failed or abandoned send, even one of an earlier n3xd, and resumes the guest here. The sender's links must
 * be closed, or QEMU may wait for them.
 */
export async function takeBack(guest: Guest): Promise<void> {
  using qemu = await openMoveSocket(guest);
  await qemu.execute('migrate_cancel');
  const deadline = performance.now() + STUCK_MS;
  await pollMigration(qemu, async ({ status }) => {
    if (performance.now() > deadline) throw new Error(`its migration is still ${status}`);
    return ENDED_STATUSES.includes(status) && (await qemu.runState()) !== 'finish-migrate';
  });
  // A move leaves the guest `paused` only while it removes its jobs. Without jobs, somebody else has paused it.
  const isPausedByHand = (await qemu.runState()) === 'paused' && (await ownJobs(qemu)).length === 0;
  if (!isPausedByHand) await resumeMoved(qemu);
  // Removing the jobs pauses the guest briefly. That needs no note for the next n3xd, because the record of the
  // transfer covers it.
  await removeMirrors({ ...guest, hypervisor: 'qemu', note: () => Promise.resolve() });
}
