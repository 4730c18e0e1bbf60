/**
 * The target's side of a live migration. It opens all links to the source. peer.ts lists the messages that they
 * exchange.
 */

import type { Duplex } from 'node:stream';
import { describeError } from '@n3x/core/base/errors';
import type { AttachedVolume } from '@n3x/core/model/volume/volume';
import { open } from '../../../base/disk.ts';
import { connectOwned } from '../../../base/owned-socket.ts';
import { pause } from '../../../base/waiting.ts';
import { processSocket } from '../../qmp/process-arguments.ts';
import { unpack, withDeparture } from '../../storage/changes/marks.ts';
import { TrackedDisk } from '../../storage/changes/tracked-disk.ts';
import { CopyChannel } from '../../storage/copy/copy-channel.ts';
import { CopyLink, type VolumeSource } from '../../storage/copy/copy-link.ts';
import { TRUST_MS } from '../../storage/copy/copy-receipt.ts';
import { decode, encode, MAX_QUESTION_BYTES } from '../../storage/copy/range-frames.ts';
import { type Received, receiveRanges } from '../../storage/copy/range-receiver.ts';
import { DirectoryPool } from '../../storage/pools/directory-pool.ts';
import type { IncomingCopy } from '../../storage/volumes/incoming-copy.ts';
import { Peer } from './peer.ts';
import {
  cpuFeatures,
  drivesToCopy,
  enableCapabilities,
  openMoveSocket,
  pollMigration,
  reaches,
  storeDiskOf,
} from './qemu.ts';
import { guardReceiver } from './receiver-guard.ts';
import { relay, relayOnceUsed } from './relay.ts';
import type { Guest, Session } from './session.ts';
import { storeDiskHash } from './store-disk.ts';

const DISKS_SOCKET = 'receive-disks.sock';
const MEMORY_SOCKET = 'receive-memory.sock';
/** Time limit in ms for the source to accept a link. */
const DIAL_MS = 20_000;
/** Time limit in ms for the work after the source has released the guest. */
const FINISH_MS = 20_000;
/** Time in ms between two syncs of a copy. The last one is part of the guest's pause, and must find little to do. */
const SYNC_MS = 500;

/** The order to receive a guest. */
export interface ReceiveOrder {
  readonly guest: Guest;
  /** The id of the cluster. */
  readonly cluster: string;
  readonly source: VolumeSource;
  readonly volumes: readonly Pick<AttachedVolume, 'uid' | 'name' | 'mirror'>[];
  /** One for each volume without a mirror. */
  readonly copies: readonly IncomingCopy[];
  /** Resolves when the host could run the guest. */
  prepare(): Promise<unknown>;
  /** Called when the differences of a volume have been received, with their statistics. */
  onCompared(uid: string, received: Received, beganMs: number): void;
}

async function dialOnce({ guest, source }: ReceiveOrder, session: Session, purpose: string): Promise<Duplex> {
  const duplex = await source.open();
  // Close after a delay, so that the last message can still be sent.
  session.own(() => setTimeout(() => duplex.destroy(), 250).unref());
  const channel = new CopyChannel(duplex, MAX_QUESTION_BYTES);
  await channel.send(encode('live', { vm: guest.name, move: session.transfer.move, purpose }));
  const answer = await channel.next();
  if (answer === undefined) throw new Error('it has closed the link');
  decode('live', answer);
  return channel.release();
}

/**
 * Opens a link to the source, and retries until the time limit. The source accepts no link before it has applied the
 * log entry that began the move. `purpose` is `words`, `memory`, a volume's uid, or `compare-` or `check-` and a uid.
 */
async function dial(order: ReceiveOrder, session: Session, purpose: string): Promise<Duplex> {
  let lastError: unknown = 'it does not answer';
  const timer = setTimeout(
    () => session.end(`${order.source.name} sends nothing: ${describeError(lastError)}`),
    DIAL_MS,
  );
  try {
    for (; ; await pause(200, session.signal)) {
      session.signal.throwIfAborted();
      const link = await session.within(dialOnce(order, session, purpose)).catch((error: unknown) => {
        lastError = error;
      });
      if (link) return link;
    }
  } finally {
    clearTimeout(timer);
  }
}

/** Brings a copy up to date by receiving the ranges that differ from the source's volume. */
async function compare(
  order: ReceiveOrder,
  session: Session,
  { volume: { uid, pool }, image, base }: IncomingCopy,
): Promise<void> {
  const duplex = await dial(order, session, `compare-${uid}`);
  const source = { name: order.source.name, open: () => Promise.resolve(duplex) };
  const wanted = { uid, move: session.transfer.move };
  const beganMs = performance.now();
  // A block may differ from the base only because the guest has just written it.
  const { baseDiffered: _, ...received } = await CopyLink.use(
    `volume ${uid}`,
    { source, signal: session.signal },
    (link) =>
      receiveRanges({ link, image, pool, wanted, base, trustMs: TRUST_MS.replica, onDurable: () => Promise.resolve() }),
  );
  order.onCompared(uid, received, beganMs);
}

/**
 * Syncs a copy now and then, and once more after `finalSync` aborts. The file stays open, so no failed write goes unnoticed.
 */
async function keepSynced({ image }: IncomingCopy, session: Session, finalSync: AbortSignal): Promise<void> {
  await using file = await open(await image.driver.open(image.directory), 'r');
  const wakeUp = AbortSignal.any([finalSync, session.signal]);
  for (let isLast = false; !isLast;) {
    await pause(SYNC_MS, wakeUp);
    session.signal.throwIfAborted();
    isLast = finalSync.aborted;
    await file.datasync();
  }
}

/** Begins to record the writes to the copies that are files. Returns those. */
async function track({ guest, copies }: ReceiveOrder, session: Session): Promise<IncomingCopy[]> {
  const tracked: IncomingCopy[] = [];
  for (const copy of copies) {
    const { driver, directory } = copy.image;
    const image = await driver.open(directory);
    const disk = driver instanceof DirectoryPool && (await TrackedDisk.of({ ...guest, hypervisor: 'qemu' }, { image }));
    if (!disk) continue;
    await disk.continueFrom(session.arrivalState);
    tracked.push(copy);
  }
  return tracked;
}

/** Receives a guest. Resolves when all of it is here, and the source has released it. The guest stays paused. */
export async function receive(order: ReceiveOrder, session: Session): Promise<void> {
  const { guest, copies } = order;
  const connectToQemu = async (link: Duplex, socket: string): Promise<void> =>
    relay(link, await connectOwned(processSocket(guest.pid, socket)), session);
  const endGuard = guardReceiver(guest, session);
  const qemu = await openMoveSocket(guest, session);
  const finalSync = new AbortController();
  const synced = Promise.all(copies.map((copy) => keepSynced(copy, session, finalSync.signal)));
  synced.catch((error: unknown) => session.end(error));
  // With this capability, QEMU starts to use the drives that it does not export only at `cont`, and then drops what
  // this host has cached of a mirror.
  await enableCapabilities(qemu, 'late-block-activate');
  await qemu.execute('nbd-server-start', { addr: { type: 'unix', data: { path: DISKS_SOCKET } } });
  const drives = await drivesToCopy(qemu, order.volumes);
  for (const { uid, node } of drives) {
    await qemu.execute('block-export-add', {
      type: 'nbd',
      id: `n3x-${uid}`,
      'node-name': node,
      name: uid,
      writable: true,
    });
  }
  await qemu.execute('migrate-incoming', { uri: `unix:${MEMORY_SOCKET}` });

  const peer = new Peer(await dial(order, session, 'words'), order.source.name, session);
  const memory = await dial(order, session, 'memory');
  const links: Duplex[] = [];
  for (const { uid } of drives) links.push(await dial(order, session, uid));
  for (const link of links) await connectToQemu(link, DISKS_SOCKET);
  const based = copies.filter(({ isCompared }) => isCompared);
  const storeDisk = await session.within(storeDiskHash(await storeDiskOf(qemu), session.signal));
  peer.say({
    word: 'ready',
    tracks: true,
    storeDisk,
    features: await cpuFeatures(qemu),
    based: based.map(({ volume }) => volume.uid),
  });
  const { checks } = await peer.hear('compare');
  if (checks === undefined && based.length > 0) {
    const { name } = order.source;
    throw new Error(`the n3xd of ${name} can lose writes in this copy: upgrade that host first, or use --cold`);
  }
  for (const copy of based) await session.within(compare(order, session, copy));
  // A copy only counts after the hand-over. So it can be recorded as complete now, outside of the guest's pause.
  const cancelPrepareLimit = session.limit(600_000, 'its pool or its network does not answer');
  for (const { image } of copies) await session.within(image.finish());
  await session.within(order.prepare());
  cancelPrepareLimit();
  // QEMU waits only briefly for a handshake, so these links come last.
  const checkLinks: Duplex[] = [];
  for (const { uid } of checks ? drives : []) checkLinks.push(await dial(order, session, `check-${uid}`));
  for (const link of checkLinks) await connectToQemu(link, DISKS_SOCKET);
  peer.say({ word: 'compared', checks });

  let tracked: IncomingCopy[] = [];
  if ((await Promise.race([peer.hear('track'), peer.hear('memory')])).word === 'track') {
    tracked = await session.within(track(order, session));
    peer.say({ word: 'tracking' });
  }
  const { marks } = await peer.hear('memory');
  // Once the memory link is connected, a newer QEMU does nothing else until the first bytes arrive. A source whose guest
  // stops just then would wait for the flush of its copies, and never send any.
  await relayOnceUsed(memory, () => connectOwned(processSocket(guest.pid, MEMORY_SOCKET)), session);
  const { pausedMs, left } = await peer.hear('letGo');
  session.pausedAtMs = performance.now() - pausedMs;
  for (const { volume } of tracked) {
    const packed = marks[volume.uid];
    const identity = left[volume.uid];
    if (packed === undefined || identity === undefined) continue;
    session.marks.set(volume.uid, () =>
      withDeparture(unpack(packed), order.cluster, identity, volume.sizeMib * 1_048_576),
    );
  }
  const cancelFinishLimit = session.limit(FINISH_MS, 'its copies did not reach the disk in time');
  await pollMigration(qemu, reaches('completed'), 5);
  await qemu.execute('nbd-server-stop');
  finalSync.abort();
  await session.within(synced);
  endGuard();
  // Check that QEMU is alive: the guard may have killed it while this process was stalled.
  await qemu.runState();
  cancelFinishLimit();
  session.signal.throwIfAborted();
  // The phase `whole` means that this host has everything, durably.
  session.tell({ phase: 'whole' });
}
