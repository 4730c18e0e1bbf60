/** Actions that read a snapshot: backups and exports. */
import { pipeline } from 'node:stream/promises';
import { INDEX_FILE } from '@n3x/core/api/vm-archive';
import { N3xError } from '@n3x/core/base/errors';
import { parseJson } from '@n3x/core/base/json';
import type { Snapshot } from '@n3x/core/model/snapshot';
import type { BackupActionOf, BackupResult } from '@n3x/core/ports/backups';
import { writeArchive } from './archive.ts';
import { saveState } from './cluster-state.ts';
import { type Image, indexSchema } from './pieces.ts';
import { keepReserve } from './reserve.ts';
import { type Restic, ResticError } from './restic.ts';
import { type Upload, upload } from './upload.ts';
import type { Work } from './work.ts';

/** After this many ms a backup reads all data again, whatever the pool says about changes. */
const TRUST_MS = 30 * 86_400_000;
const MIB = 1_048_576;

/** The images of a snapshot, with their changes since `base` as far as the pools know them. */
async function imagesOf({ images, signal }: Work, snapshot: Snapshot | undefined, base?: Snapshot): Promise<Image[]> {
  const found: Image[] = [];
  for (const [position, { uid, name, sizeMib }] of (snapshot?.parts ?? []).entries()) {
    const part = await images.part({ snapshot: snapshot?.id ?? '', uid });
    if (part === undefined) throw new N3xError('N3X_DRIVER', `the snapshot of volume ${name} is gone from its pool`);
    const { driver, directory } = part;
    const was = base?.parts[position];
    const isSame = base !== undefined && was?.uid === uid && was.sizeMib === sizeMib;
    const old = isSame ? await images.part({ snapshot: base.id, uid }) : undefined;
    // A volume that was grown has its new size in the log before its image has it.
    const bytes = Math.min(sizeMib * MIB, (await driver.size(directory))?.bytes ?? sizeMib * MIB);
    const changes = old && (await driver.changes(old.directory, directory, signal));
    found.push({ pooled: part, bytes, data: await driver.data(directory, signal), changes });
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
export async function save(work: Work, action: BackupActionOf<'save'>): Promise<BackupResult> {
  const { target, manifest, snapshot, facts } = action;
  const { cluster, atMs } = manifest;
  const restic = work.restic(target);
  const parent = await parentIn(restic, action.parent?.id);
  await keepReserve(restic);
  const last = parent?.index.source;
  const base = action.parent?.base;
  const isTrusted =
    last?.cluster === cluster && last.snapshot === base?.id && Math.abs(atMs - last.readAtMs) < TRUST_MS;
  const images = await imagesOf(work, snapshot, isTrusted ? base : undefined);
  const readAtMs = last !== undefined && images.some(({ changes }) => changes !== undefined) ? last.readAtMs : atMs;
  const stage = await work.stage(snapshot?.parts[0]?.pool, target.name);
  const source = snapshot && { cluster, snapshot: snapshot.id, readAtMs };
  const made = await upload({ restic, manifest, facts, images, parent, stage, source, count: work.count });
  return action.withState ? { made, state: await saveState(work, target, stage) } : { made };
}

/** Sends the VM to the client. */
export async function sendFile(work: Work, { manifest, snapshot }: BackupActionOf<'export'>): Promise<void> {
  const client = await work.client();
  await pipeline(writeArchive(manifest, await imagesOf(work, snapshot), work.count), client, { signal: work.signal });
}
