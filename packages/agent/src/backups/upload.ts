/**
 * Stores a VM in a repository. restic reads files, so the pieces of the images are staged in a folder. A piece that the
 * parent snapshot has is only a hole with the right name, size and time: restic takes its content from the parent. New
 * pieces go in steps, after which they become holes too. So the folder stays small, whatever the size of the volumes.
 */

import { join } from 'node:path';
import { INDEX_FILE, MANIFEST_FILE } from '@n3x/core/api/vm-archive';
import { N3xError } from '@n3x/core/base/errors';
import { parseJson } from '@n3x/core/base/json';
import type { Manifest } from '@n3x/core/model/backup-job';
import type { BackupFacts } from '@n3x/core/ports/backups';
import { z } from 'zod';
import { mkdir, open, rm, statfs, writeFile } from '../base/disk.ts';
import { manifestFile } from './archive.ts';
import { listStored, STEP_TAG, tagsOf, WHOLE_TAG } from './catalog.ts';
import { folderOf, type Image, type Index, type Piece, piecesOf, sha256 } from './pieces.ts';
import type { Restic } from './restic.ts';

/** Most bytes of new pieces in one step. A step also takes at most a quarter of the free space. */
const STEP_BYTES = 2 * 1024 ** 3;
/** The time of every piece, in seconds. Its name already says what it contains. */
const PIECE_TIME = 1_000_000_000;
/** restic's exit code for a snapshot that it has made although a file gave trouble. */
const INCOMPLETE = 3;

const summarySchema = z.object({
  message_type: z.literal('summary'),
  files_unmodified: z.number(),
  data_added: z.number(),
  snapshot_id: z.string().min(8),
});

/** One backup. */
export interface Upload {
  readonly restic: Restic;
  /** A folder that it may create and delete. */
  readonly stage: string;
  readonly manifest: Manifest;
  readonly facts: BackupFacts;
  readonly images: readonly Image[];
  /** The earlier backup that the `changes` of the images refer to. */
  readonly parent: { readonly id: string; readonly index: Index } | undefined;
  readonly source: Index['source'];
  /** Is told of bytes that were read, and throws when the job has ended. */
  readonly count: (bytes: number) => void;
  readonly stepBytes?: number;
}

/** A finished backup. */
export interface Uploaded {
  readonly id: string;
  /** Bytes that the repository did not have, before compression. */
  readonly addedBytes: number;
  /** Whether it has left steps in the repository. */
  readonly hasSteps: boolean;
}

/** restic has read a hole, because the repository has lost the data of the parent. */
class ParentLost extends N3xError {
  constructor(target: string) {
    super('N3X_CORRUPT', `backup target ${target} loses data: run \`n3xctl backup verify --target ${target}\``);
  }
}

/** The folder of one attempt. */
class Stage {
  readonly #upload: Upload;
  /** Names of the pieces that are holes. */
  readonly #holes = new Set<string>();
  #fresh: Piece[] = [];
  #parentId: string | undefined;
  freshBytes = 0;
  addedBytes = 0;

  constructor(upload: Upload) {
    this.#upload = upload;
    this.#parentId = upload.parent?.id;
  }

  /** Stages a piece, as a hole if it has no data. Does nothing if it is a hole already. */
  async put({ name, length, data }: Piece): Promise<void> {
    if (this.#holes.has(name)) return;
    await using file = await open(join(this.#upload.stage, name), 'w', 0o600);
    if (data === undefined) {
      await file.truncate(length);
      this.#holes.add(name);
    } else {
      await file.writeFile(data);
      this.#fresh.push({ name, length });
      this.freshBytes += length;
    }
    await file.utimes(PIECE_TIME, PIECE_TIME);
  }

  /** Removes the pieces of the parent that the new backup does not have. */
  async keepOnly(pieces: Index['pieces']): Promise<void> {
    for (const name of [...this.#holes].filter((one) => !(one in pieces))) {
      await rm(join(this.#upload.stage, name));
      this.#holes.delete(name);
    }
  }

  /** Makes a snapshot of the folder, and returns the first digits of its id. */
  async store(tag: string): Promise<string> {
    const { restic, stage, manifest, facts } = this.#upload;
    const args = [
      ...['backup', '--json', '--quiet', '--ignore-inode', '--ignore-ctime', '--host', facts.cluster],
      ...['--time', new Date(manifest.atMs).toISOString().slice(0, 19).replace('T', ' ')],
      ...['--tag', [tag, ...tagsOf(manifest, facts)].join(',')],
      ...(this.#parentId === undefined ? ['--force'] : ['--parent', this.#parentId]),
    ];
    const { code, stdout } = await restic.run([...args, '.'], { cwd: stage, alsoFine: INCOMPLETE });
    const summary = stdout
      .split('\n')
      .flatMap((line) => summarySchema.safeParse(parseJson(line)).data ?? [])
      .at(-1);
    if (summary === undefined) throw new N3xError('N3X_DRIVER', 'restic has not said which snapshot it has made');
    if (code === INCOMPLETE || summary.files_unmodified !== this.#holes.size) {
      await restic.run(['forget', summary.snapshot_id]);
      throw new ParentLost(restic.target.name);
    }
    this.#parentId = summary.snapshot_id;
    this.addedBytes += summary.data_added;
    for (const piece of this.#fresh.splice(0)) await this.put(piece);
    this.freshBytes = 0;
    return summary.snapshot_id;
  }
}

async function attempt(upload: Upload): Promise<Uploaded> {
  const { restic, manifest, images, source, count } = upload;
  const earlier = upload.parent?.index.pieces ?? {};
  await rm(upload.stage, { recursive: true, force: true });
  await mkdir(upload.stage, { recursive: true, mode: 0o700 });
  for (const position of images.keys()) await mkdir(join(upload.stage, folderOf(position)), { recursive: true });
  const { bavail, bsize } = await statfs(upload.stage);
  const stepBytes = upload.stepBytes ?? Math.min(STEP_BYTES, (bavail * bsize) / 4);
  const stage = new Stage(upload);
  // Each step is the parent of the next, so it must have all earlier pieces that may still be needed.
  for (const [name, length] of Object.entries(earlier)) {
    if (images.some((_, position) => name.startsWith(folderOf(position)))) await stage.put({ name, length });
  }
  const first = manifestFile(manifest);
  const index: Index = { manifest: await sha256(first), pieces: {}, ...(source === undefined ? {} : { source }) };
  let hasSteps = false;
  for (const [position, image] of images.entries()) {
    for await (const piece of piecesOf(image, position, earlier, count)) {
      if (stage.freshBytes > 0 && stage.freshBytes + piece.length > stepBytes) {
        await stage.store(STEP_TAG);
        hasSteps = true;
      }
      index.pieces[piece.name] = piece.length;
      await stage.put(piece);
    }
  }
  await stage.keepOnly(index.pieces);
  await writeFile(join(upload.stage, MANIFEST_FILE), first);
  await writeFile(join(upload.stage, INDEX_FILE), JSON.stringify(index));
  const digits = await stage.store(WHOLE_TAG);
  // Old versions of restic report only the first digits.
  const id =
    digits.length === 64 ? digits : (await listStored(restic)).stored.find((one) => one.id.startsWith(digits))?.id;
  if (id === undefined) throw new ParentLost(restic.target.name);
  return { id, addedBytes: stage.addedBytes, hasSteps };
}

/** Makes one backup. If the repository has lost data of the parent, it stores everything again. */
export async function upload(asked: Upload): Promise<Uploaded> {
  try {
    return await attempt(asked);
  } catch (error) {
    if (!(error instanceof ParentLost) || asked.parent === undefined) throw error;
    const images = asked.images.map((image) => ({ ...image, changes: undefined }));
    return { ...(await attempt({ ...asked, images, parent: undefined })), hasSteps: true };
  } finally {
    await rm(asked.stage, { recursive: true, force: true });
  }
}
