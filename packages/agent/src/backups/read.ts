/** Restores volumes from a backup or an exported file, and verifies backups. */
import { N3xError } from '@n3x/core/base/errors';
import { parseJson } from '@n3x/core/base/json';
import type { Manifest } from '@n3x/core/model/backup/backup-job';
import { copyMib } from '@n3x/core/model/mirror/mirror';
import type { BackupActionOf, BackupResult, FilledVolume } from '@n3x/core/ports/backups';
import { z } from 'zod';
import { MIB } from '../drivers/storage/mirrors/engine.ts';
import type { RawImage } from '../drivers/storage/mirrors/held-device.ts';
import type { Filling } from '../drivers/storage/volumes/volume-store.ts';
import { readArchive, type Sink } from './archive.ts';
import { type ByteAddress, readBackup } from './download.ts';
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
    const fits = saved.every(({ sizeMib }, at) => sizeMib <= (sizes[at] ?? 0));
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
export function restore(work: Work, { target, backup, volumes }: BackupActionOf<'restore'>): Promise<void> {
  const restic = work.restic(target);
  return withEstimate(work, restic, backup, () =>
    fillVolumes(work, volumes, backup, (sink, from) => readBackup(restic, backup, sink, from)),
  );
}

/** Creates volumes from the client's file. */
export async function receiveFile(work: Work, { volumes }: BackupActionOf<'import'>): Promise<void> {
  const client = await work.client();
  await fillVolumes(work, volumes, undefined, (sink) => readArchive(client, 'the file', sink));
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
  const sink: Sink = {
    piece: (position, offset, { length }) => work.count(length, { position, offset: offset + length }),
  };
  await withEstimate(work, restic, backup, () => readBackup(restic, backup, sink, from));
  return {};
}
