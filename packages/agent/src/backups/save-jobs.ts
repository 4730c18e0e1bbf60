/** Jobs that read a snapshot: backups and exports. */
import { pipeline } from 'node:stream/promises';
import { INDEX_FILE } from '@n3x/core/api/vm-archive';
import { assert } from '@n3x/core/base/assert';
import { N3xError } from '@n3x/core/base/errors';
import { parseJson } from '@n3x/core/base/json';
import type { Manifest } from '@n3x/core/model/backup-job';
import { poolAbilities } from '@n3x/core/model/pool';
import { isPending, type Snapshot } from '@n3x/core/model/snapshot';
import { writeArchive } from './archive.ts';
import { type Done, sizeText, until, type Work } from './job.ts';
import { type Image, indexSchema } from './pieces.ts';
import { type Restic, ResticError } from './restic.ts';
import { type Upload, upload } from './upload.ts';

/** Time limit in ms for a snapshot, which may be a full copy. */
const SNAPSHOT_MS = 12 * 3_600_000;
/** After this many ms a backup reads all data again, whatever the pool says about changes. */
const TRUST_MS = 30 * 86_400_000;
const MIB = 1_048_576;

/** Waits until the snapshot of the job is taken. Undefined for a VM without volumes. */
async function snapshotOf(work: Work): Promise<Snapshot | undefined> {
  const id = work.job.snapshot;
  if (id === undefined) return undefined;
  return await until(work, 'the snapshot was not taken', SNAPSHOT_MS, (state) => {
    const snapshot = state.table('snapshot').get(id);
    if (snapshot === undefined) throw new N3xError('N3X_CONFLICT', 'its snapshot was deleted');
    if (snapshot.failure !== undefined) throw new N3xError('N3X_DRIVER', `its snapshot failed: ${snapshot.failure}`);
    return isPending(snapshot) ? undefined : snapshot;
  });
}

function manifestOf({ job, cluster }: Work, snapshot: Snapshot | undefined): Manifest {
  assert(job.saved !== undefined, 'an active job that saves a VM has its spec');
  const volumes = (snapshot?.parts ?? []).map(({ name, sizeMib, fsType, madeAs }) => ({
    name,
    sizeMib,
    fsType,
    madeAs,
  }));
  const { atMs = job.createdAtMs, consistency = 'stopped' } = snapshot?.moment ?? {};
  return { format: 1, ...job.saved, cluster: cluster.id, atMs, consistency, volumes };
}

/** The images of a snapshot, with their changes since `base` as far as the pools know them. */
async function imagesOf({ images }: Work, snapshot: Snapshot | undefined, base?: Snapshot): Promise<Image[]> {
  const found: Image[] = [];
  for (const [position, { uid, name, sizeMib }] of (snapshot?.parts ?? []).entries()) {
    const part = await images.part({ snapshot: snapshot?.id ?? '', uid });
    if (part === undefined) throw new N3xError('N3X_DRIVER', `the snapshot of volume ${name} is gone from its pool`);
    const { driver, directory } = part;
    const was = base?.parts[position];
    const isSame = base !== undefined && was?.uid === uid && was.sizeMib === sizeMib;
    const old = isSame ? await images.part({ snapshot: base.id, uid }) : undefined;
    const path = await driver.open(directory);
    // A volume that was grown has its new size in the log before its image has it.
    const bytes = Math.min(sizeMib * MIB, (await driver.size(directory))?.bytes ?? sizeMib * MIB);
    const changes = old && (await driver.changes(old.directory, directory));
    found.push({ path, bytes, data: await driver.data(directory), changes });
  }
  return found;
}

/** An earlier backup, if the repository still has it. Rejects when the repository cannot be used at all. */
async function parentIn(restic: Restic, id: string | undefined): Promise<Upload['parent']> {
  try {
    const index =
      id === undefined ? undefined : indexSchema.safeParse(parseJson(await restic.file(id, INDEX_FILE))).data;
    if (id !== undefined && index !== undefined) return { id, index };
  } catch (error) {
    if (!(error instanceof ResticError)) throw error;
  }
  await restic.open();
  return undefined;
}

/** Stores the VM in the repository. */
export async function runBackup(work: Work): Promise<Done> {
  const { job, cluster } = work;
  const restic = work.restic();
  const snapshot = await snapshotOf(work);
  const manifest = manifestOf(work, snapshot);
  const good = work
    .state()
    .vm(manifest.name)
    ?.backups?.good.find(({ target }) => target === job.target);
  const parent = await parentIn(restic, job.full ? undefined : good?.id);
  const last = parent?.index.source;
  const isTrusted =
    last?.cluster === cluster.id && last.snapshot === good?.base && Date.now() - last.readAtMs < TRUST_MS;
  const base = isTrusted ? work.state().table('snapshot').get(last.snapshot) : undefined;
  const images = await imagesOf(work, snapshot, base);
  const readAtMs =
    last !== undefined && images.some(({ changes }) => changes !== undefined) ? last.readAtMs : Date.now();
  let readBytes = 0;
  const { id, addedBytes, hasSteps } = await upload({
    ...{ restic, manifest, images, parent, clusterName: cluster.name, schedule: job.schedule },
    stage: work.stage(snapshot?.parts[0]?.pool),
    source: snapshot && { cluster: cluster.id, snapshot: snapshot.id, readAtMs },
    count: (bytes) => {
      readBytes += bytes;
      work.count(bytes);
    },
  });
  const host = work.state().host(job.hostId);
  const isBase = snapshot?.parts.every(({ pool }) => host && poolAbilities(host, pool)?.changes) === true;
  const note = snapshot?.moment?.note === undefined ? '' : `; ${snapshot.moment.note}`;
  return {
    message: `read ${sizeText(readBytes)}, stored ${sizeText(addedBytes)} of new data${note}`,
    made: { id, atMs: manifest.atMs, isBase },
    ...(hasSteps || job.starts > 1 ? { isUntidy: true } : {}),
  };
}

/** Sends the VM to the client. */
export async function runExport(work: Work): Promise<Done> {
  const client = await work.client();
  const snapshot = await snapshotOf(work);
  const manifest = manifestOf(work, snapshot);
  await pipeline(writeArchive(manifest, await imagesOf(work, snapshot), work.count), client, { signal: work.signal });
  const names = manifest.volumes.map(({ name }) => name);
  const note = snapshot?.moment?.note === undefined ? '' : `; ${snapshot.moment.note}`;
  return { message: `${names.length === 0 ? 'its spec' : `its spec and ${names.join(', ')}`}${note}` };
}
