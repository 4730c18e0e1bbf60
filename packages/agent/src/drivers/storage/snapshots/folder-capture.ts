/**
 * Gets the folders of a snapshot at its moment. Where a folder's file system takes snapshots, that is all. Elsewhere a
 * tree follows the folder while the guest runs, and catches up in the guest's pause.
 * docs/internals/decisions/folders.md has the measurements.
 */

import { join } from 'node:path';
import { describeError } from '@n3x/core/base/errors';
import type { SnapshotAction } from '@n3x/core/ports/snapshots';
import { DriverFailure } from '../../../base/failure.ts';
import { confine, type Helper } from '../folders/confine.ts';
import type { FileSystemSnapshot } from '../folders/file-system-snapshot.ts';
import { deleteSnapshot, planSnapshot, prepareSnapshot, sourceOf } from '../folders/file-system-snapshot.ts';
import { writeIndex } from '../folders/folder-index.ts';
import { FolderTree, INDEX, TREE } from '../folders/folder-tree.ts';
import { syncFileSystem } from '../folders/tools.ts';
import type { Changes } from '../folders/tree-changes.ts';
import type { FolderSource } from '../pools/readable-folder.ts';
import { refuseMountsIn } from '../volumes/fixed-folders.ts';
import { siteFingerprint } from '../volumes/site.ts';
import type { FoundVolume } from '../volumes/volume-data.ts';
import { createFolder, remeasure, sharesBlocks } from '../volumes/volume-data.ts';
import type { VolumeStore } from '../volumes/volume-store.ts';
import { FolderPart } from './folder-part.ts';
import type { SpareTrees } from './spare-trees.ts';

/** A pass with more changes than these is followed by another one before the pause, while they become fewer. */
const FEW = { files: 1_000, bytes: 32 * 1_048_576 };
const PASSES_MAX = 6;

/** The snapshot of a folder's file system has failed, as it does in a subvolume with a swap file. A copy may still work. */
export class NoFileSystemSnapshot extends DriverFailure {}

function withoutSnapshot(error: unknown): never {
  throw new NoFileSystemSnapshot('HostError', describeError(error), true, error);
}

/** What the capture of each folder needs. */
export interface CaptureContext {
  readonly volumes: VolumeStore;
  readonly spares: SpareTrees;
  readonly action: Extract<SnapshotAction, { type: 'take' }>;
  readonly signal: AbortSignal;
  readonly isRunning: boolean;
  /** Set after a {@link NoFileSystemSnapshot}. */
  readonly mustCopy: boolean;
}

/** The capture of one folder. Call its methods in the order of their declaration. */
export class FolderCapture implements AsyncDisposable {
  readonly #context: CaptureContext;
  readonly #volume: FoundVolume;
  readonly #directory: string;
  readonly #held = new AsyncDisposableStack();
  readonly #isShared: boolean;
  readonly #promisedMib: number | undefined;
  #snapshot: FileSystemSnapshot | undefined;
  #signal: Helper | undefined;
  #copy: { readonly tree: FolderTree; readonly path: string; readonly clones: boolean } | undefined;
  #live: FolderPart['record']['live'];
  #atMs = 0;

  /** `directory` is that of the volume in the snapshot. */
  constructor(context: CaptureContext, volume: FoundVolume, directory: string) {
    const wanted = context.action.volumes.find(({ uid }) => uid === volume.uid);
    this.#context = context;
    this.#volume = volume;
    this.#directory = directory;
    this.#isShared = wanted?.declared?.isShared === true;
    this.#promisedMib = wanted?.promisedMib;
  }

  get #isLeftOut(): boolean {
    return this.#isShared && this.#context.action.withShared !== true;
  }

  get #isView(): boolean {
    return this.#context.action.mayStayView === true && !this.#isLeftOut;
  }

  /** Does all that the moment need not wait for. That may take long. */
  async prepare(): Promise<void> {
    const { isRunning, mustCopy } = this.#context;
    const { files: folder } = this.#volume;
    if (this.#isLeftOut) return;
    if (folder === undefined)
      throw new DriverFailure('HostError', `the folder ${this.#volume.stamp.name} is being moved: try again`, true);
    await refuseMountsIn(folder);
    this.#snapshot = mustCopy ? undefined : await planSnapshot(folder, this.#directory).catch(withoutSnapshot);
    if (this.#snapshot !== undefined) {
      await FolderPart.write(this.#directory, { form: 'ended', atMs: 0, snapshot: this.#snapshot });
      this.#signal = this.#held.use(await prepareSnapshot(this.#snapshot));
    } else if (!this.#isView || (isRunning && !this.#isShared)) {
      const copy = await this.#openTree({ path: folder });
      for (let pass = 0, last: Changes | undefined; pass < PASSES_MAX; pass++) {
        const now = await copy.tree.follow({ ...copy, isLive: true });
        const isFalling = (key: 'changed' | 'newBytes', few: number) =>
          now[key] > few && now[key] < (last?.[key] ?? Infinity) * 0.75;
        if (!isRunning || !(isFalling('changed', FEW.files) || isFalling('newBytes', FEW.bytes))) break;
        last = now;
      }
    }
  }

  /** Whether the guest must stand still during {@link fix}, even if it has no other volume. */
  get needsPause(): boolean {
    return this.#copy !== undefined;
  }

  /** Writes out what the host has cached, which a snapshot of the file system would wait for. */
  async flush(): Promise<void> {
    if (this.#snapshot?.type === 'btrfs' && this.#context.isRunning) await syncFileSystem(this.#snapshot.of);
  }

  /** Fixes the moment. Call it while nothing starts, stops or moves the guest. */
  async fix(): Promise<void> {
    const { directory: volume, files: path = '' } = this.#volume;
    this.#atMs = Date.now();
    if (this.#isLeftOut) return;
    await this.#signal?.ask().catch(withoutSnapshot);
    await this.#copy?.tree.follow({ ...this.#copy, isLive: false });
    if (this.#snapshot === undefined && this.#copy === undefined)
      this.#live = this.#isShared ? { path } : { path, volume, fingerprint: await siteFingerprint(volume) };
    // The volume may have left its site since it was found, and another one may lie there.
    if (path !== (await this.#context.volumes.find(this.#volume))?.files)
      throw new DriverFailure(
        'HostError',
        `the folder ${this.#volume.stamp.name} has moved meanwhile: try again`,
        true,
      );
  }

  /** Makes the part durable, and records it. That may take long. */
  async finish(): Promise<void> {
    const atMs = this.#atMs;
    const snapshot = this.#snapshot;
    if (this.#isLeftOut) {
      await writeIndex(await createFolder(this.#directory), join(this.#directory, TREE, INDEX));
      await syncFileSystem(this.#directory);
      return await FolderPart.write(this.#directory, { form: 'tree', atMs, isLeftOut: true });
    }
    // A lasting snapshot of a subvolume would keep the old data of everything else in it, so the pool gets a tree.
    if (snapshot?.type === 'btrfs' && !this.#isView) {
      const copy = await this.#openTree(sourceOf(snapshot));
      await copy.tree.follow({ ...copy, isLive: false, atMs });
    }
    // A power cut could otherwise take back writes to the folder, and leave the change times that its index has.
    if (snapshot === undefined && this.#volume.files !== undefined) await syncFileSystem(this.#volume.files);
    await this.#copy?.tree.settle();
    const clones = this.#copy?.clones === true;
    await this.#held.disposeAsync();
    if (snapshot !== undefined && this.#copy !== undefined) await deleteSnapshot(snapshot);
    const form =
      this.#copy !== undefined
        ? { form: 'tree' as const }
        : snapshot
          ? { form: 'snapshot' as const, snapshot }
          : { form: 'live' as const, live: this.#live };
    await FolderPart.write(this.#directory, { ...form, atMs, ...(this.#isView && { isView: true, isReusable: true }) });
    const way = snapshot?.type ?? (this.#copy && (clones ? 'reflinks' : 'copy'));
    void remeasure(this.#volume, way).catch(() => undefined);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#held.disposeAsync();
  }

  async #openTree(source: FolderSource) {
    const { volumes, spares, signal } = this.#context;
    const { pool, stamp, sited } = this.#volume;
    const confined = this.#held.use(await confine({ source, writable: sited.pool }));
    const checkRoom = (bytes: number) =>
      volumes.requireRoomForFiles(pool, `the copy of the folder ${stamp.name}`, bytes, this.#promisedMib);
    const open = () => FolderTree.open(confined.writable(join(this.#directory, TREE)), { signal, checkRoom });
    let tree: FolderTree | undefined;
    await spares.take(pool, this.#directory, async (other) => {
      tree = await open();
      await tree.linkTo(confined.writable(other));
    });
    this.#copy = { tree: tree ?? (await open()), path: confined.source, clones: await sharesBlocks(this.#volume) };
    return this.#copy;
  }
}
