/** Restores volumes from a backup or an exported file, and verifies backups. */

import { N3xError } from '@n3x/core/base/errors';
import { parseJson } from '@n3x/core/base/json';
import type { Manifest } from '@n3x/core/model/backup/backup-job';
import { copyMib } from '@n3x/core/model/mirror/mirror';
import type { BackupActionOf, BackupResult, FilledVolume } from '@n3x/core/ports/backups';
import { z } from 'zod';
import { isVacant } from '../drivers/microvm/place-state.ts';
import { syncFileSystem } from '../drivers/storage/folders/tools.ts';
import { MIB } from '../drivers/storage/mirrors/engine.ts';
import type { RawImage } from '../drivers/storage/mirrors/held-device.ts';
import { pooledPath } from '../drivers/storage/volumes/site.ts';
import { createFolder, measureFolder } from '../drivers/storage/volumes/volume-data.ts';
import type { Filling } from '../drivers/storage/volumes/volume-store.ts';
import { readArchive, type Sink } from './archive.ts';
import { type ByteAddress, readBackup } from './download.ts';
import { FolderUnpacker } from './folder-archive.ts';
import { readFolder, restoreFolder } from './folder-parts.ts';
import { writeIntoImages } from './image-writer.ts';
import { checkRepository, checkSlice } from './repository.ts';
import type { Restic } from './restic.ts';
import type { Work } from './work.ts';

/** The size of a backup is looked up only if reading it takes longer than this many ms, because that costs a run of restic. */
const ESTIMATE_AFTER_MS = 3_000;

const statsSchema = z.object({ total_size: z.number() });

/** Runs `read`, and meanwhile finds out how many bytes the backup has. */
async function withEstimate(work: Work, restic: Restic, id: string, read: () => Promise<void>): Promise<void> {
  const estimate = async (): Promise<void> => {
    const { stdout } = await restic.run(['stats', '--no-lock', '--json', id], { isImpatient: true });
    const stats = statsSchema.safeParse(parseJson(stdout.slice(stdout.indexOf('{')))).data;
    if (stats !== undefined) work.expect(stats.total_size);
  };
  const timer = setTimeout(() => {
    estimate().catch((error: unknown) => {
      if (!work.signal.aborted) restic.host.journal.log('warn', 'backup.sizeUnknown', { error: String(error) });
    });
  }, ESTIMATE_AFTER_MS);
  try {
    await read();
  } finally {
    clearTimeout(timer);
  }
}

/**
 * The open image that a volume is restored into. `durable` says how far an earlier attempt got, and `note` records
 * further progress. A mirror has neither, so its restore cannot resume.
 */
type RestoreTarget = RawImage & Partial<Filling>;

/** The directory of a new folder volume, which has no files yet. */
interface FolderTarget {
  readonly position: number;
  readonly volume: FilledVolume;
  readonly directory: string;
}

/** Whether the files of a volume stay in the backup, because others use its folder. */
async function staysEmpty({ declared }: FilledVolume, isTest: boolean): Promise<boolean> {
  return declared?.isShared === true && (isTest || (declared.path.startsWith('/') && !(await isVacant(declared.path))));
}

/** Runs `write` with the folders that need their files. They count as restored only after it has resolved. */
function withFolders(
  work: Work,
  volumes: readonly FilledVolume[],
  isTest: boolean,
  write: (folders: readonly FolderTarget[]) => Promise<void>,
  position = 0,
): Promise<void> {
  const volume = volumes[position];
  if (volume === undefined) return write([]);
  const next = (...own: FolderTarget[]) =>
    withFolders(work, volumes, isTest, (others) => write([...own, ...others]), position + 1);
  if (volume.fsType !== 'folder') return next();
  const fill = async (): Promise<void> => {
    if ((await work.store.find(volume)) !== undefined) return await next();
    await work.store.make(volume, async (_, directory) => {
      const isEmpty = await staysEmpty(volume, isTest);
      if (!isEmpty)
        await work.store.requireRoomForFiles(volume.pool, `the folder ${volume.name}`, volume.sizeMib * MIB);
      await (isEmpty ? createFolder(directory).then(() => next()) : next({ position, volume, directory }));
      await syncFileSystem(directory);
      return await measureFolder(directory, pooledPath(directory, true));
    });
  };
  return fill();
}

/**
 * Opens the images of all volumes and passes them to `write`, with undefined for a volume that is already restored. The volumes
 * count as restored only after `write` has resolved.
 */
function withRestoreTargets(
  work: Work,
  [volume, ...others]: readonly FilledVolume[],
  source: string | undefined,
  write: (images: readonly (RestoreTarget | undefined)[]) => Promise<void>,
): Promise<void> {
  if (volume === undefined) return write([]);
  const openOthers = (image: RestoreTarget | undefined) =>
    withRestoreTargets(work, others, source, (images) => write([image, ...images]));
  const { mirror, origin, pool, sizeMib } = volume;
  if (volume.fsType === 'folder') return openOthers(undefined);
  if (mirror === undefined)
    return work.store.fill(volume, source, (image) => openOthers(image && { ...image, bytes: sizeMib * MIB }));
  // A mirror without `origin` has its data already.
  return origin === undefined
    ? openOthers(undefined)
    : work.mirrors.restore(pool, mirror.name, work.signal, openOthers);
}

/** Where an interrupted restore resumes, and how many bytes it had written by then. Undefined if it starts from the beginning. */
function resumeAt(
  images: readonly (RestoreTarget | undefined)[],
): (ByteAddress & { readonly bytes: number }) | undefined {
  // The first volume that is not completely written. The restore resumes at its durable offset.
  const first = images.findIndex((image) => image !== undefined && (image.durable?.offset ?? 0) < image.bytes);
  const position = first < 0 ? images.length : first;
  const offset = images[position]?.durable?.offset ?? 0;
  const bytes = Math.max(0, ...images.slice(0, position + 1).map((image) => image?.durable?.bytes ?? 0));
  return position + offset === 0 ? undefined : { position, offset, bytes };
}

/** A DRBD device is slightly smaller than a plain volume of the same size, so the backup of a plain volume may not fit. */
function tooSmallError(name = ''): N3xError {
  const message = `volume ${name} is larger in the backup: enlarge it with \`n3xctl volume grow\`, and try again`;
  return new N3xError('N3X_INVALID', message);
}

/**
 * Writes the data that `read` delivers into the volumes. `source` is the id of the backup, if any: an interrupted call
 * with the same one is resumed.
 */
async function fillVolumes(
  work: Work,
  volumes: readonly FilledVolume[],
  source: string | undefined,
  read: (sink: Sink, from?: ByteAddress) => Promise<void>,
): Promise<void> {
  let saved: Manifest['volumes'] = [];
  const begin = (manifest: Manifest): void => {
    saved = manifest.volumes;
    const sizes = volumes.map(copyMib);
    const fits = saved.every(({ sizeMib, fsType }, at) =>
      fsType === 'folder'
        ? volumes[at]?.fsType === fsType
        : sizeMib <= (sizes[at] ?? 0) && volumes[at]?.fsType !== 'folder',
    );
    if (fits && saved.length === volumes.length) return;
    throw new N3xError('N3X_INVALID', 'the saved volumes do not match those of the VM in number or size');
  };
  await withRestoreTargets(work, volumes, source, (images) => {
    const from = resumeAt(images);
    const resumedBytes = from?.bytes ?? 0;
    work.count(resumedBytes);
    const paths = images.map((image) => image?.path);
    const readInto = (write: Sink['piece']): Promise<void> => {
      const piece: Sink['piece'] = async (position, offset, data) => {
        if (offset + data.length > (images[position]?.bytes ?? Number.POSITIVE_INFINITY))
          throw tooSmallError(saved[position]?.name);
        work.count(data.length);
        await write(position, offset, data);
      };
      return read({ begin, piece }, from);
    };
    return writeIntoImages(paths, readInto, async ({ position, offset, bytes }) => {
      const image = images[position];
      await image?.note?.({ offset: offset === 'all' ? image.bytes : offset, bytes: resumedBytes + bytes });
    });
  });
}

/** Creates volumes from a backup. */
export function restore(work: Work, { target, backup, volumes, isTest }: BackupActionOf<'restore'>): Promise<void> {
  const restic = work.restic(target);
  // The images come first, because a second attempt keeps what they have got.
  return withEstimate(work, restic, backup, () =>
    withFolders(work, volumes, isTest === true, (folders) =>
      fillVolumes(work, volumes, backup, async (sink, from) => {
        await readBackup(restic, backup, sink, from);
        for (const { position, volume, directory } of folders) {
          await restoreFolder(restic, backup, position, { pool: work.store.pool(volume.pool), directory });
          work.count(volume.sizeMib * MIB);
        }
      }),
    ),
  );
}

/** Creates volumes from the client's file. */
export async function receiveFile(work: Work, { volumes }: BackupActionOf<'import'>): Promise<void> {
  const client = await work.client();
  await withFolders(work, volumes, false, async (folders) => {
    await using held = new AsyncDisposableStack();
    const unpackers = new Map<number, { readonly unpacker: FolderUnpacker; readonly volume: FilledVolume }>();
    for (const { position, volume, directory } of folders)
      unpackers.set(position, { volume, unpacker: held.use(new FolderUnpacker(await createFolder(directory))) });
    await fillVolumes(work, volumes, undefined, async (sink) => {
      const piece: Sink['piece'] = async (position, offset, data) => {
        const { volume, unpacker } = unpackers.get(position) ?? {};
        // The file's own word on the size of a folder proves nothing.
        if (volume !== undefined)
          await work.store.requireRoomForFiles(volume.pool, `the folder ${volume.name}`, data.length);
        await unpacker?.write(data);
        await sink.piece(position, offset, data);
      };
      await readArchive(client, 'the file', { ...sink, piece });
      for (const { unpacker } of unpackers.values()) await unpacker.finish();
    });
  });
}

/**
 * Checks the structure of the repository, and reads the data of `backup`, or without one all data. With `after`, it
 * does only the next slice of that work: the first one for `none`, else the one after those done. `from` is how far an
 * earlier action has read the backup.
 */
export async function verify(
  work: Work,
  { target, backup, after, from }: BackupActionOf<'verify'>,
): Promise<BackupResult> {
  const restic = work.restic(target);
  if (backup === undefined && after !== undefined)
    return { slices: await checkSlice(restic, after === 'none' ? undefined : after, work.reportShare) };
  // A check of one backup has two slices: first the structure, then the backup's data. Without `after`, do both.
  if (typeof after !== 'object') await checkRepository(restic, backup === undefined);
  if (after === 'none') return { slices: { done: 1, total: 2 } };
  if (backup === undefined) return {};
  work.count(from?.bytes ?? 0);
  let saved: Manifest['volumes'] = [];
  const sink: Sink = {
    begin: (manifest) => {
      saved = manifest.volumes;
    },
    piece: (position, offset, { length }) => work.count(length, { position, offset: offset + length }),
  };
  await withEstimate(work, restic, backup, () => readBackup(restic, backup, sink, from));
  for (const [position, { fsType }] of saved.entries())
    if (fsType === 'folder') await readFolder(restic, backup, position, work.count);
  return {};
}
