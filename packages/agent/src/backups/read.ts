/** Actions that read a backup or a file. */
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
import { type Place, readBackup } from './download.ts';
import { intoImages } from './image-writer.ts';
import { checkRepository, checkSlice } from './repository.ts';
import type { Restic } from './restic.ts';
import type { Work } from './work.ts';

/** Work that is over after this many ms needs no estimate, which costs a run of restic. */
const BRIEF_MS = 3_000;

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
  }, BRIEF_MS);
  try {
    await read();
  } finally {
    clearTimeout(timer);
  }
}

/** The image of a volume that lacks its data. A mirror has no record of its progress, and begins empty each time. */
type Unfilled = RawImage & Partial<Filling>;

/** Lets `write` fill all volumes. None counts until it has resolved. A volume that has its data already has no image. */
function withUnfilled(
  work: Work,
  [volume, ...others]: readonly FilledVolume[],
  source: string | undefined,
  write: (images: readonly (Unfilled | undefined)[]) => Promise<void>,
): Promise<void> {
  if (volume === undefined) return write([]);
  const rest = (image: Unfilled | undefined) =>
    withUnfilled(work, others, source, (images) => write([image, ...images]));
  const { mirror, origin, pool, sizeMib } = volume;
  if (mirror === undefined)
    return work.store.fill(volume, source, (image) => rest(image && { ...image, bytes: sizeMib * MIB }));
  return origin === undefined ? rest(undefined) : work.mirrors.restore(pool, mirror.name, work.signal, rest);
}

/** The first byte that is not durable, and the bytes that were written before it. Undefined at the very beginning. */
function resumeAt(images: readonly (Unfilled | undefined)[]): (Place & { readonly bytes: number }) | undefined {
  const first = images.findIndex((image) => image !== undefined && (image.durable?.offset ?? 0) < image.bytes);
  const position = first < 0 ? images.length : first;
  const offset = images[position]?.durable?.offset ?? 0;
  const bytes = Math.max(0, ...images.slice(0, position + 1).map((image) => image?.durable?.bytes ?? 0));
  return position + offset === 0 ? undefined : { position, offset, bytes };
}

/** A DRBD device takes all of a backup of DRBD, but not the last MiB of a plain volume with the same size. */
function tooSmall(name = ''): N3xError {
  const message = `volume ${name} is larger in the backup: enlarge it with \`n3xctl volume grow\`, and try again`;
  return new N3xError('N3X_INVALID', message);
}

/** With a `source`, it goes on where an earlier call for that source was. */
async function fill(
  work: Work,
  volumes: readonly FilledVolume[],
  source: string | undefined,
  read: (sink: Sink, from?: Place) => Promise<void>,
): Promise<void> {
  let saved: Manifest['volumes'] = [];
  const begin = (manifest: Manifest): void => {
    saved = manifest.volumes;
    const sizes = volumes.map(copyMib);
    const fits = saved.every(({ sizeMib }, at) => sizeMib <= (sizes[at] ?? 0));
    if (fits && saved.length === volumes.length) return;
    throw new N3xError('N3X_INVALID', 'the data is of other volumes than the VM has');
  };
  await withUnfilled(work, volumes, source, (images) => {
    const from = resumeAt(images);
    const before = from?.bytes ?? 0;
    work.count(before);
    const paths = images.map((image) => image?.path);
    const readInto = (write: Sink['piece']): Promise<void> => {
      const piece: Sink['piece'] = async (position, offset, data) => {
        if (offset + data.length > (images[position]?.bytes ?? Number.POSITIVE_INFINITY))
          throw tooSmall(saved[position]?.name);
        work.count(data.length);
        await write(position, offset, data);
      };
      return read({ begin, piece }, from);
    };
    return intoImages(paths, readInto, async ({ position, offset, bytes }) => {
      const image = images[position];
      await image?.note?.({ offset: offset === 'all' ? image.bytes : offset, bytes: before + bytes });
    });
  });
}

/** Creates volumes from a backup. */
export function restore(work: Work, { target, backup, volumes }: BackupActionOf<'restore'>): Promise<void> {
  const restic = work.restic(target);
  return withEstimate(work, restic, backup, () =>
    fill(work, volumes, backup, (sink, from) => readBackup(restic, backup, sink, from)),
  );
}

/** Creates volumes from the client's file. */
export async function receiveFile(work: Work, { volumes }: BackupActionOf<'import'>): Promise<void> {
  const client = await work.client();
  await fill(work, volumes, undefined, (sink) => readArchive(client, 'the file', sink));
}

/** Checks the structure of the repository, and reads one backup or all data. With `after`, it does one slice of that. */
export async function verify(
  work: Work,
  { target, backup, after, from }: BackupActionOf<'verify'>,
): Promise<BackupResult> {
  const restic = work.restic(target);
  if (backup === undefined && after !== undefined)
    return { slices: await checkSlice(restic, after === 'none' ? undefined : after, work.reach) };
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
