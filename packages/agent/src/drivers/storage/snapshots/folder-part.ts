/**
 * One folder of a snapshot. `folder.json` in its directory says where the files of the snapshot's moment are:
 *
 * - `tree`: in a copy next to it (../folders/folder-tree.ts).
 * - `snapshot`: in a snapshot of the folder's file system.
 * - `live`: in the folder itself, because its guest is stopped, or because others write to it anyway.
 * - `ended`: nowhere any more.
 */

import { randomUUID } from 'node:crypto';
import { join } from 'node:path';
import { z } from 'zod';
import { writeFileAtomically } from '../../../base/atomic-file.ts';
import { realpath, rm } from '../../../base/disk.ts';
import { DriverFailure } from '../../../base/failure.ts';
import { exists, readJsonFile } from '../../../base/files.ts';
import { deleteSnapshot, fileSystemSnapshotSchema, sourceOf } from '../folders/file-system-snapshot.ts';
import { indexTo } from '../folders/folder-index.ts';
import { FILES, INDEX, TREE } from '../folders/folder-tree.ts';
import type { FolderSource, ReadableFolder } from '../pools/readable-folder.ts';
import { siteFingerprint } from '../volumes/site.ts';

export const FOLDER_FILE = 'folder.json';

const recordSchema = z.object({
  format: z.literal(1),
  /** Tells this part from a later one in its directory. */
  token: z.string(),
  form: z.enum(['tree', 'snapshot', 'live', 'ended']),
  atMs: z.number(),
  /** Set if it is read once, and then ended. */
  isView: z.literal(true).optional(),
  /** Set if the next snapshot of the volume is expected soon, and may have its tree. */
  isReusable: z.literal(true).optional(),
  /** Set for a shared folder whose files the snapshot does not have. Its tree is empty. */
  isLeftOut: z.literal(true).optional(),
  /** It may also exist for a while beside a tree that is copied from it. */
  snapshot: fileSystemSnapshotSchema.optional(),
  /** For a guest's own folder: the directory of its volume, and the fingerprint of that at the moment. */
  live: z.object({ path: z.string(), volume: z.string().optional(), fingerprint: z.string().optional() }).optional(),
});
type PartRecord = z.infer<typeof recordSchema>;

/** `ReadableFolder` describes the methods without a comment. */
export class FolderPart implements ReadableFolder {
  readonly #directory: string;
  readonly record: PartRecord;
  /** It takes no space in its pool as its guest writes. */
  readonly grows = false;

  private constructor(directory: string, record: PartRecord) {
    this.#directory = directory;
    this.record = record;
  }

  /** The folder in the directory of a snapshot's volume. Undefined when that has none. */
  static async in(directory: string): Promise<FolderPart | undefined> {
    const record = await readJsonFile(join(directory, FOLDER_FILE), recordSchema);
    return record && new FolderPart(directory, record);
  }

  /** Records a part. Call this before taking a snapshot of a file system, so that a crash leaves no unrecorded one. */
  static async write(directory: string, fields: Omit<PartRecord, 'format' | 'token'>): Promise<void> {
    const record: PartRecord = { ...fields, format: 1, token: randomUUID() };
    await writeFileAtomically(join(directory, FOLDER_FILE), `${JSON.stringify(record)}\n`, 0o644);
  }

  /** The directory of its tree, if it has one. */
  get tree(): string | undefined {
    return this.record.form === 'tree' ? join(this.#directory, TREE) : undefined;
  }

  /** Whether others may change its files while they are read. */
  get isChanging(): boolean {
    return this.record.form === 'live' && this.record.live?.fingerprint === undefined;
  }

  async source(): Promise<FolderSource> {
    await this.confirm();
    const { form, snapshot, live } = this.record;
    if (form === 'snapshot' && snapshot !== undefined) return sourceOf(snapshot);
    return { path: live?.path ?? (await realpath(join(this.#directory, TREE, FILES))) };
  }

  async index(files: string, signal: AbortSignal): Promise<string> {
    if (this.tree !== undefined) return join(this.tree, INDEX);
    const file = join(this.#directory, INDEX);
    const { form, atMs } = this.record;
    return (await exists(file)) ? file : await indexTo(file, files, { signal, ...(form === 'snapshot' && { atMs }) });
  }

  /** Whether it can still be read. */
  async isOpen(): Promise<boolean> {
    const { form, token, live } = this.record;
    if (form === 'ended' || token !== (await FolderPart.in(this.#directory))?.record.token) return false;
    return live?.volume === undefined || live.fingerprint === (await siteFingerprint(live.volume));
  }

  async confirm(): Promise<void> {
    if (!(await this.isOpen()))
      throw new DriverFailure('VolumeMissing', 'the snapshot has ended, or its VM has started or moved', true);
  }

  /** Gives up its files. Its tree stays, for `SpareTrees`. */
  async end(): Promise<void> {
    if (this.record.form !== 'ended') await FolderPart.write(this.#directory, { ...this.record, form: 'ended' });
    await this.free();
  }

  /** Like {@link end}, before its directory is deleted. It writes nothing, so it also works in a full pool. */
  async free(): Promise<void> {
    if (this.record.snapshot !== undefined) await deleteSnapshot(this.record.snapshot);
    await rm(join(this.#directory, INDEX), { force: true });
  }
}
