/**
 * Stores and reads the folders of a backup. restic reads each folder itself, into a snapshot of its own, called a part. So
 * plain restic can list, mount and restore its files. The backup's main snapshot is written last, and has no data for a
 * folder. Tags connect them: `n3x-part=KEY/POSITION`, and `n3x-parts=KEY/COUNT` (catalog.ts).
 */

import { basename, join } from 'node:path';
import { Writable } from 'node:stream';
import { N3xError } from '@n3x/core/base/errors';
import { parseJson } from '@n3x/core/base/json';
import { shortId } from '@n3x/core/model/backup/vm-backups';
import { z } from 'zod';
import { lstat, mkdir, rename } from '../base/disk.ts';
import { unlessMissing } from '../base/files.ts';
import { confine } from '../drivers/storage/folders/confine.ts';
import { TREE } from '../drivers/storage/folders/folder-tree.ts';
import { removeTree } from '../drivers/storage/folders/tools.ts';
import type { PooledImage } from '../drivers/storage/pools/snapshot-images.ts';
import { pooledPath } from '../drivers/storage/volumes/site.ts';
import { damagedError } from './archive.ts';
import { partsOf } from './catalog.ts';
import type { Restic } from './restic.ts';
import { hasProblem, ResticError } from './restic-error.ts';
import type { Upload } from './upload.ts';
import { backupArguments, runIn, summaryIn, variablesFor } from './upload.ts';

/** Linux takes no path above 4,096 bytes, and n3x puts its own directories before it. */
const PATH_BYTES_MAX = 4_000;

const statusSchema = z.object({
  message_type: z.enum(['status', 'summary']),
  bytes_done: z.number().optional(),
  total_bytes_processed: z.number().optional(),
});
const errorSchema = z.object({ message_type: z.literal('error'), item: z.string() });

/** What a backup records about its folders. */
export interface FolderUpload extends Pick<Upload, 'restic' | 'manifest' | 'facts' | 'count'> {
  readonly key: string;
  /** Whether to read the files that look unchanged too. */
  readonly isFull: boolean;
}

/** Rejects with the first file that restic could not read. In a changing folder, one that has been deleted meanwhile does not count. */
async function refuseUnread(stderr: string, root: string, name: string, isChanging: boolean): Promise<void> {
  for (const line of stderr.split('\n')) {
    const item = errorSchema.safeParse(parseJson(line)).data?.item.replace('/proc/self/cwd/', '');
    if (item === undefined) continue;
    const isTooLong = Buffer.byteLength(item) > PATH_BYTES_MAX;
    if (isChanging && !isTooLong && (await unlessMissing(lstat(join(root, item)))) === undefined) continue;
    const path = item.replace(/^\/?[^/]+\//, '');
    throw new N3xError(
      'N3X_DRIVER',
      isTooLong
        ? `the path ${path.slice(0, 200)}… in the folder ${name} has over 4,000 bytes: shorten it`
        : `restic cannot read ${path} in the folder ${name}: check its disk`,
    );
  }
}

/** Stores the folder of the volume at a position. Returns the bytes that were new to the repository. */
export async function uploadFolder(
  upload: FolderUpload,
  position: number,
  folder: NonNullable<PooledImage['folder']>,
): Promise<number> {
  const { restic, manifest, facts, key } = upload;
  const volume = manifest.volumes[position]?.name ?? '';
  // restic finds the parent, whose unchanged files it does not read, by this name and the cluster's.
  const name = `${volume}@${manifest.uid.replace(/[^\w-]/g, '_')}`;
  const [confined, variables] = await Promise.all([
    folder.source().then((source) => confine({ source, name })),
    variablesFor(restic),
  ]);
  await using _held = confined;
  let countedBytes = 0;
  const onLine = (line: string): void => {
    const status = statusSchema.safeParse(parseJson(line)).data;
    const bytes = Math.max(countedBytes, status?.total_bytes_processed ?? status?.bytes_done ?? 0);
    if (!restic.isAborted) upload.count(bytes - countedBytes);
    countedBytes = bytes;
  };
  const args = [
    ...backupArguments(manifest, facts, [`n3x-part=${key}/${position}`]),
    ...(upload.isFull ? ['--force'] : []),
    name,
  ];
  const { code, stdout, stderr } = await restic.run(args, {
    ...runIn(confined.root, variables),
    onLine,
    isPrivileged: true,
  });
  // A view that has ended explains all else.
  await folder.confirm();
  if (code !== 0) await refuseUnread(stderr, confined.root, volume, folder.isChanging === true);
  if (code !== 0 && folder.isChanging !== true)
    throw new N3xError('N3X_DRIVER', `restic cannot read all files of the folder ${volume}: check its disk`);
  return summaryIn(stdout).data_added;
}

/** The snapshot with the folder at a position of a backup, and the path of the folder in it. */
export async function findPart(
  restic: Restic,
  backup: string,
  position: number,
): Promise<{ id: string; path: string }> {
  const part = (await partsOf(restic, [backup])).find((one) => one.position === position);
  if (part !== undefined) return part;
  throw damagedError(`backup ${shortId(backup)}`, 'the restic snapshot with one of its folders is missing');
}

/** Writes a folder of a backup into the directory of a new volume in a pool. */
export async function restoreFolder(
  restic: Restic,
  backup: string,
  position: number,
  { pool, directory }: { pool: string; directory: string },
) {
  const [{ id, path }, help] = await Promise.all([
    findPart(restic, backup, position),
    restic.run(['restore', '--no-lock', '--help']),
  ]);
  const incoming = join(directory, TREE, 'incoming');
  await mkdir(incoming, { recursive: true, mode: 0o700 });
  {
    await using confined = await confine({ writable: pool });
    // restic keeps holes since 0.15.
    const sparse = help.stdout.includes('--sparse') ? ['--sparse'] : [];
    await restic.run(['restore', '--no-lock', '--quiet', ...sparse, '--target', confined.writable(incoming), id], {
      isPrivileged: true,
    });
  }
  const files = join(incoming, basename(path));
  if ((await unlessMissing(lstat(files)))?.isDirectory() !== true)
    throw damagedError(`backup ${shortId(backup)}`, 'one of its folders is empty');
  await rename(files, pooledPath(directory, true));
  await removeTree(incoming);
}

/** Reads all data of a folder of a backup, which restic checks. */
export async function readFolder(
  restic: Restic,
  backup: string,
  position: number,
  count: (bytes: number) => void,
): Promise<void> {
  const { id, path } = await findPart(restic, backup, position);
  const dump = (archive: 'tar' | 'zip') => {
    const output = new Writable({
      write({ length }: Buffer, _encoding, done) {
        if (!restic.isAborted && archive === 'tar') count(length);
        done();
      },
    });
    return restic.run(['dump', '--no-lock', '--archive', archive, id, path], { output });
  };
  // tar is faster, but cannot hold everything, such as an extended attribute with `=` in its name.
  const reading = dump('tar').catch((error: unknown) => {
    if (!hasProblem(error, 'other')) throw error;
    return dump('zip');
  });
  await reading.catch(async (error: unknown) => {
    if (!hasProblem(error, 'other') || !(error instanceof ResticError)) throw error;
    await restic.open();
    throw new N3xError(
      'N3X_CORRUPT',
      `backup ${shortId(backup)} cannot be read from ${restic.target.name}: ${error.said}`,
    );
  });
}
