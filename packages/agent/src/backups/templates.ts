/**
 * Stores templates (images that were made from a VM) in a repository, and reads them back. Each is stored like a VM
 * with one volume.
 */
import { assert } from '@n3x/core/base/assert';
import { savedTemplates } from '@n3x/core/machine/backup/templates';
import { clip } from '@n3x/core/machine/state/transaction';
import type { Manifest } from '@n3x/core/model/backup/backup-job';
import type { BackupTarget } from '@n3x/core/model/backup/backup-target';
import type { Image } from '@n3x/core/model/image/image';
import { storedMib } from '@n3x/core/model/image/image-names';
import { vmSpecSchema } from '@n3x/core/model/vm/vm';
import type { BackupResult } from '@n3x/core/ports/backups';
import { surveyImage } from '../drivers/storage/copy/image-survey.ts';
import type { ImageSink } from '../drivers/storage/images/image-store.ts';
import { damagedError } from './archive.ts';
import { listTemplates, TEMPLATE_TAG } from './catalog.ts';
import { readBackup } from './download.ts';
import { writeIntoImages } from './image-writer.ts';
import type { Restic } from './restic.ts';
import { type Uploaded, upload } from './upload.ts';
import type { Work } from './work.ts';

async function saveTemplate(work: Work, restic: Restic, stage: string, image: Image): Promise<Uploaded> {
  const { name, id, createdAtMs, moment: { atMs = createdAtMs, consistency = 'stopped' } = {} } = image;
  const { cluster } = work.loop().state;
  assert(cluster !== undefined, 'this host belongs to no cluster, so it has no images');
  const pooled = await work.templates.whole(id);
  const volumes = [{ name: 'disk', sizeMib: storedMib(pooled.content.bytes), fsType: 'none' as const }];
  const spec = vmSpecSchema.parse({ source: { kind: 'inline', volumes } });
  const manifest: Manifest = {
    format: 1,
    name,
    uid: id,
    spec,
    pins: [],
    cluster: cluster.id,
    atMs,
    consistency,
    volumes,
  };
  const { data } = await surveyImage(pooled, undefined, true, work.signal);
  return await upload({
    restic,
    manifest,
    stage,
    tag: TEMPLATE_TAG,
    facts: { cluster: cluster.name, schedule: null },
    snapshot: id,
    images: async () => [{ pooled, bytes: pooled.content.bytes, data }],
    // Count no bytes, because a job's progress covers only its VM. The call still throws when the job has ended.
    count: () => work.count(0),
  });
}

/**
 * Stores the images that a target lacks. Rejects only when the work is cancelled. Other failures are returned, because
 * they do not spoil the VM's backup.
 */
export async function saveTemplates(
  work: Work,
  target: BackupTarget,
  images: readonly Image[] = [],
): Promise<Pick<BackupResult, 'templates'>> {
  if (images.length === 0) return {};
  const restic = work.restic(target);
  let failure: string | undefined;
  const noteFailure = (error: unknown): undefined => {
    work.signal.throwIfAborted();
    failure ??= clip(error instanceof Error ? error.message : String(error), 256);
  };
  const listed = await listTemplates(restic).catch(noteFailure);
  const alreadySaved = savedTemplates(work.loop().state, listed ?? []);
  const result = {
    saved: alreadySaved.filter((one) => images.some(({ id }) => id === one.image)),
    added: 0,
    hasSteps: false,
  };
  // Without a listing it is unknown what the target lacks, so store nothing.
  for (const image of listed === undefined ? [] : images) {
    if (alreadySaved.some((one) => one.image === image.id)) continue;
    const uploaded = await saveTemplate(work, restic, await work.stage(target.name), image).catch(noteFailure);
    // Steps are partial snapshots that an upload leaves in the repository. A failed upload may have left some.
    result.hasSteps ||= uploaded?.hasSteps ?? true;
    if (uploaded === undefined) continue;
    result.saved.push({ image: image.id, backup: uploaded.id });
    result.added += 1;
  }
  return { templates: { ...result, ...(failure !== undefined && { failure }) } };
}

/** Writes a template's backup into an image that is all zeros. The image is durable when this resolves. */
export function readTemplate(restic: Restic, backup: string, { path, bytes, onWritten }: ImageSink): Promise<void> {
  return writeIntoImages([path], (write) =>
    readBackup(restic, backup, {
      piece: async (position, offset, data) => {
        if (position > 0 || offset + data.length > bytes)
          throw damagedError('the template', 'it is larger than its image');
        await write(position, offset, data);
        onWritten(offset + data.length);
      },
    }),
  );
}
