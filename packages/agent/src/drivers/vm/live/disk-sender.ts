/**
 * Sends the volumes of a running guest with QEMU's mirror jobs. They copy in the background, so a slow or silent target
 * does not hold up the guest's writes.
 */

import type { HostVolume } from '@n3x/core/model/volume/volume';
import { isFull } from '../../../base/files.ts';
import { Pace } from '../../../base/pace.ts';
import { supportsViews } from '../../guests/disk-bitmaps.ts';
import {
  areJobsReady,
  detachMirrors,
  MIRROR_PREFIX,
  type MirrorJob,
  ownJobs,
  startJobs,
} from '../../guests/disk-mirrors.ts';
import type { Drive } from '../../guests/guest-disks.ts';
import { NbdClient } from '../../guests/nbd-client.ts';
import type { Qmp } from '../../qmp/qmp.ts';
import { hasFlaw } from '../../qmp/versions.ts';
import { identityOfImage } from '../../storage/changes/change-log.ts';
import { type PackedMarks, packForMessage } from '../../storage/changes/marks.ts';
import { baseOf } from '../../storage/changes/sent-base.ts';
import { TrackedDisk } from '../../storage/changes/tracked-disk.ts';
import { CopyChannel } from '../../storage/copy/copy-channel.ts';
import { dropCached } from '../../storage/copy/image-file.ts';
import { checkJob } from '../../storage/copy/job-check.ts';
import { decode, MAX_QUESTION_BYTES } from '../../storage/copy/range-frames.ts';
import { sendRanges } from '../../storage/copy/range-sender.ts';
import { DirectoryPool } from '../../storage/pools/directory-pool.ts';
import { isDiskFile } from '../../storage/snapshots/view-choice.ts';
import type { FoundVolume } from '../../storage/volumes/volume-data.ts';
import { PATIENCE_MS, type Peer } from './peer.ts';
import { MIB, type Sending } from './sending.ts';

const POLL_MS = 100;
/** The disks count as caught up with this many bytes left. These are sent during the guest's pause. */
const BACKLOG_BYTES = 8 * MIB;
/** If the backlog reaches no new minimum for this many ms, each write of the guest is made to wait for the target. */
const BRAKE_MS = 5_000;
/** After this many ms without a new minimum, the move fails. */
const STUCK_MS = 60_000;

type Disk = HostVolume & Drive & { readonly id: string };

/** The QEMU mirror jobs of one move. `removeMirrors` removes them. */
export class DiskSender {
  readonly #sending: Sending;
  readonly #qemu: Qmp;
  readonly #peer: Peer;
  readonly #disks: readonly Disk[];
  /** The directories of the volumes whose marks have been sent, by uid. */
  readonly #tracked = new Map<string, string>();
  #isWriteBlocking = false;

  constructor(sending: Sending, qemu: Qmp, peer: Peer, drives: readonly (HostVolume & Drive)[]) {
    this.#sending = sending;
    this.#qemu = qemu;
    this.#peer = peer;
    this.#disks = drives.map((drive, at) => ({ ...drive, id: `${MIRROR_PREFIX}${at}` }));
  }

  /**
   * Copies the disks, and resolves when the target has caught up and is checked. `based` has the uids of the volumes
   * that the target may already have most of, from a snapshot. Those are compared, and only the differences are sent.
   */
  async copy(based: readonly string[]): Promise<void> {
    const qemu = this.#qemu;
    const peer = this.#peer;
    // QEMU serves no device during the NBD handshake, so the guest waits, and the target gets less time to answer.
    peer.patienceMs = PATIENCE_MS.short;
    for (const { id, uid } of this.#disks) {
      const server = { type: 'unix', path: await this.#sending.offer(uid) };
      const holes = { discard: 'unmap', 'detect-zeroes': 'unmap' };
      await qemu.execute('blockdev-add', { driver: 'nbd', 'node-name': id, export: uid, server, ...holes });
    }
    peer.patienceMs = PATIENCE_MS.long;
    const basedDisks = based.flatMap((uid) => this.#disks.find((one) => one.uid === uid) ?? []);
    // A paused job still records each write. So it later resends whatever changes after the comparison has read it.
    for (const disk of basedDisks) await this.#mirror(disk, 'prefilled');
    peer.say({ word: 'compare', checks: await supportsViews(qemu) });
    for (const disk of basedDisks) await this.#sending.session.within(this.#compare(disk));
    const { checks } = await peer.hear('compared');
    const copies = checks ? await this.#openCopies() : [];
    // The small granularity costs memory. So only a QEMU gets it that could otherwise crash in write-blocking mode.
    const way = (await hasFlaw(qemu, 'abortsOnShortZeros')) ? 'fineBackground' : 'background';
    for (const disk of this.#disks) {
      await (basedDisks.includes(disk) ? qemu.execute('job-resume', { id: disk.id }) : this.#mirror(disk, way));
    }
    if (this.#disks.length > 0) await this.#catchUp();
    // Remove the speed limit, so that the remaining writes do not lengthen the pause.
    for (const { id } of this.#disks) await qemu.execute('block-job-set-speed', { device: id, speed: 0 });
    // QEMU finishes the requests to the target before it shows a bitmap, and the guest waits for that.
    peer.patienceMs = PATIENCE_MS.short;
    for (const [disk, copy] of copies) await this.#sending.session.within(this.#check(disk, copy));
  }

  /**
   * Returns the changes of each volume so far. The target first begins to record the writes that reach it, and those
   * are all that come later.
   */
  async marks(): Promise<Record<string, PackedMarks>> {
    this.#peer.say({ word: 'track' });
    await this.#peer.hear('tracking');
    const found: Record<string, PackedMarks> = {};
    for (const disk of this.#disks) {
      const image = await this.#imageOf(disk);
      const marks = await this.#sending.session.within(
        this.#track(image).then((one) => one?.marks().catch(() => undefined)),
      );
      if (marks === undefined) continue;
      found[disk.uid] = packForMessage(marks, this.#disks.length);
      this.#tracked.set(disk.uid, image.directory);
    }
    return found;
  }

  /** The identities of the images that stay here. The guest must be paused. */
  async leftImages(): Promise<Record<string, string>> {
    const found = [...this.#tracked].map(async ([uid, directory]) => [uid, await identityOfImage(directory)] as const);
    return Object.fromEntries(await Promise.all(found));
  }

  /**
   * Call this now and then during the copy of the memory. It slows the guest's writes if the backlog has grown. Rejects
   * if a job has failed.
   */
  async keepUp(): Promise<void> {
    if ((await this.#inspect()).leftBytes > 4 * BACKLOG_BYTES) await this.#blockWrites();
  }

  /** Sends the remaining data and detaches the jobs. The guest must be paused. */
  async finish(): Promise<void> {
    if (this.#disks.length > 0) await detachMirrors(this.#qemu, this.#disks.length);
  }

  async #track(image: FoundVolume): Promise<TrackedDisk | undefined> {
    return isDiskFile(image)
      ? await TrackedDisk.of({ ...this.#sending.order.guest, hypervisor: 'qemu' }, image)
      : undefined;
  }

  #mirror(disk: Disk, way: MirrorJob['way']): Promise<void> {
    // The speed limit is divided among the disks by their size.
    const share = disk.bytes / this.#disks.reduce((sum, one) => sum + one.bytes, 0);
    const speed = Math.ceil(this.#sending.order.mibPerSecond * MIB * share);
    return startJobs(this.#qemu, [{ ...disk, target: disk.id, way, speed }]);
  }

  async #imageOf(disk: Disk): Promise<FoundVolume> {
    const image = await this.#sending.order.store.find(disk);
    if (image === undefined) throw new Error(`its volume ${disk.name} is gone`);
    return image;
  }

  /** Connects to the target's QEMU once more for each disk. The connections end with the session. */
  async #openCopies(): Promise<ReadonlyMap<Disk, NbdClient>> {
    const copies = new Map<Disk, NbdClient>();
    for (const disk of this.#disks) {
      const link = await this.#sending.link(`check-${disk.uid}`);
      copies.set(disk, await this.#sending.session.within(NbdClient.over(link, disk.uid)));
    }
    return copies;
  }

  /** Rejects unless the target's QEMU reads what the guest has written since the disk's job began. */
  async #check(disk: Disk, copy: NbdClient): Promise<void> {
    const { order, session } = this.#sending;
    const pace = new Pace(order.mibPerSecond);
    await checkJob({
      guest: order.guest,
      job: disk,
      volume: disk.name,
      source: (await this.#imageOf(disk)).image,
      copy: {
        async read(ranges, bytes) {
          await pace.take(bytes.length, session.signal);
          await copy.read(ranges, bytes);
        },
      },
      signal: session.signal,
      watch: () => this.keepUp(),
    });
  }

  /** Sends the ranges of a disk that differ from the target's copy. */
  async #compare(disk: Disk): Promise<void> {
    const sending = this.#sending;
    const volume = await this.#imageOf(disk);
    const image = { ...volume, history: (await this.#track(volume))?.history(sending.order.store.cluster) };
    const channel = new CopyChannel(await sending.link(`compare-${disk.uid}`), MAX_QUESTION_BYTES);
    const opening = decode('open', (await channel.next()) ?? Buffer.of());
    const pace = new Pace(sending.order.mibPerSecond);
    const check = async (): Promise<void> => sending.tell('disks', pace.passedBytes, disk.bytes);
    if (!(image.driver instanceof DirectoryPool)) await dropCached(await image.driver.open(image.directory));
    await sendRanges(
      { channel, image, pace, check },
      Buffer.from(opening.key, 'hex'),
      await baseOf(opening, image),
      opening.trustsBase,
    );
    await channel.close();
  }

  async #inspect(): Promise<{ isReady: boolean; doneBytes: number; leftBytes: number }> {
    const { to } = this.#sending.order;
    const isReady = await areJobsReady(this.#qemu, this.#disks.length).catch((cause: unknown) => {
      throw new Error(isFull(cause) ? `the pool of ${to} is full` : `the copy of its disks to ${to} broke off`, {
        cause,
      });
    });
    const jobs = await ownJobs(this.#qemu);
    const doneBytes = jobs.reduce((sum, { offset }) => sum + offset, 0);
    return { isReady, doneBytes, leftBytes: jobs.reduce((sum, { len }) => sum + len, 0) - doneBytes };
  }

  async #catchUp(): Promise<void> {
    const totalBytes = this.#disks.reduce((sum, { bytes }) => sum + bytes, 0);
    let best = { doneBytes: 0, leftBytes: totalBytes, atMs: performance.now() };
    for (;;) {
      // An error that lasts also fails the next query.
      await this.#qemu.event('BLOCK_JOB_READY', POLL_MS).catch(() => undefined);
      const { isReady, doneBytes, leftBytes } = await this.#inspect();
      if (isReady && leftBytes <= BACKLOG_BYTES) return;
      this.#sending.tell('disks', doneBytes, doneBytes + leftBytes);
      // A smaller backlog is progress. So is any data of the first pass over the disks, because a job learns its size
      // only after its start.
      const hasProgressed = leftBytes < best.leftBytes || (doneBytes > best.doneBytes && doneBytes < totalBytes);
      if (hasProgressed) best = { doneBytes, leftBytes, atMs: performance.now() };
      if (performance.now() - best.atMs > BRAKE_MS && doneBytes > best.doneBytes) await this.#blockWrites();
      if (performance.now() - best.atMs > STUCK_MS) {
        throw new Error('the copy of its disks does not catch up: try when it writes less, or with more bandwidth');
      }
    }
  }

  /** Makes each write of the guest wait for the target. QEMU can do that since 8.2. */
  async #blockWrites(): Promise<void> {
    if (this.#isWriteBlocking) return;
    this.#isWriteBlocking = true;
    if (await hasFlaw(this.#qemu, 'fixesCopyMode')) return;
    this.#peer.patienceMs = PATIENCE_MS.short;
    for (const { id } of this.#disks) {
      await this.#qemu.execute('block-job-change', { id, type: 'mirror', 'copy-mode': 'write-blocking' });
    }
  }
}
