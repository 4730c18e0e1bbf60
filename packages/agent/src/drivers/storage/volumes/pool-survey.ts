/**
 * Lists the volumes and copies in the pools of a host, each pool independently. A pool that fails is reported, and
 * never counts as empty. A place is the directory of a volume or of a copy.
 */

import { dirname } from 'node:path';
import { describeError } from '@n3x/core/base/errors';
import type { FailedPool, FoundVolumes, ObservedCopy, ObservedVolume } from '@n3x/core/ports/volumes';
import { access, constants, shortCallsEnded } from '../../../base/disk.ts';
import { DriverFailure } from '../../../base/failure.ts';
import { exists, unlessMissing } from '../../../base/files.ts';
import { readMark } from '../../../base/mark.ts';
import { observedCopy, readCopy } from '../copy/copy-store.ts';
import type { Pool } from '../pools/pool.ts';
import type { PoolDriver } from '../pools/pool-driver.ts';
import type { PoolMarks } from '../pools/pool-marks.ts';
import type { PoolReads } from '../pools/pool-reads.ts';
import type { Place, VolumePlaces } from './volume-places.ts';

/** What a survey of the pools needs. */
export interface SurveyContext {
  readonly reads: PoolReads;
  readonly places: VolumePlaces;
  readonly marks: PoolMarks | undefined;
  driver(pool: string): PoolDriver;
  /** Runs before the directories of a pool are read. */
  prepare(pool: Pool): Promise<void>;
  /** The volume in a directory. Undefined when it is incomplete. */
  read(pool: string, place: Place): Promise<ObservedVolume | undefined>;
  /** Gets the error of each volume that cannot be read. */
  onError(uid: string, error: unknown): void;
}

/** The findings so far. */
interface Findings {
  readonly volumes: ObservedVolume[];
  readonly copies: ObservedCopy[];
  /** The uids of this host's volumes that could not be read. */
  readonly unreadable: string[];
}

/** Everything in the pools. Never rejects. */
export async function surveyPools(surveyor: SurveyContext, pools: readonly Pool[]): Promise<FoundVolumes> {
  const all = await Promise.all(pools.map((pool) => surveyPool(surveyor, pool)));
  const failed = all.flatMap((one) => one.failure ?? []);
  const unreadable = all.flatMap((one) => one.unreadable);
  return {
    volumes: all.flatMap((one) => one.volumes),
    copies: all.flatMap((one) => one.copies),
    ...(failed.length > 0 && { failed }),
    ...(unreadable.length > 0 && { unreadable }),
  };
}

async function surveyPool(surveyor: SurveyContext, pool: Pool): Promise<Findings & { readonly failure?: FailedPool }> {
  const { reads, places, marks } = surveyor;
  const found: Findings = { volumes: [], copies: [], unreadable: [] };
  const errors: unknown[] = [];
  /**
   * Runs one step, and collects its error instead of ending the survey, so that whatever is readable is still reported.
   */
  const step = <T>(work: () => Promise<T>) => reads.run(pool.name, work).catch((error) => void errors.push(error));
  const verifyMark = async () => await marks?.verify(pool);
  // Only the first error is reported, so ask the driver first: it knows best why a directory is empty.
  await step(async () => await surveyor.driver(pool.name).verify?.());
  // The disk may be mounted or unmounted during the survey, so the mark file that identifies the pool is checked before
  // and after.
  await step(verifyMark);
  await step(() => surveyor.prepare(pool));
  for (const place of (await step(() => places.all(pool.path))) ?? []) {
    if (place.kind === 'volume' || place.kind === 'copy')
      await step(() => readPlace(surveyor, pool.name, place, found));
  }
  await step(verifyMark);
  // Reads may still work on a disk where `open` and `mkdir` hang, so wait for those calls too.
  await step(() => shortCallsEnded(pool.path));
  // Check that the pool is writable, because ext4 turns read-only after errors of its disk.
  await step(() => unlessMissing(access(pool.path, constants.W_OK), 'EACCES', 'EPERM'));
  // The images of a block pool are on another disk than its directory. If volumes are unreadable, check that disk too.
  if (found.unreadable.length > 0) await step(() => surveyor.driver(pool.name).room());
  const [error] = errors;
  if (error === undefined) return found;
  const message = error instanceof DriverFailure ? error.message : `${describeError(error)}: check its disk`;
  return { ...found, failure: { pool: pool.name, message } };
}

/** Adds the volume or copy in one directory to `found`. */
async function readPlace(surveyor: SurveyContext, pool: string, place: Place, found: Findings): Promise<void> {
  const { uid, kind, path } = place;
  try {
    const mark = await readMark(path);
    const creator = mark === undefined ? {} : { mark };
    if (kind === 'volume') {
      const volume = await surveyor.read(pool, place);
      if (volume !== undefined) found.volumes.push({ ...volume, ...creator });
    } else {
      const copy = await readCopy(path);
      if (copy?.uid === uid) found.copies.push({ ...observedCopy(pool, copy), ...creator });
      // A move between pools may have renamed the copy to the volume since the listing. Look for the volume, because
      // reporting neither would suggest that the rename never happened.
      const renamed = copy === undefined ? await surveyor.places.own(dirname(path), uid, 'volume') : undefined;
      if (renamed !== undefined && !(await exists(path)) && !found.volumes.some((one) => one.uid === uid))
        await readPlace(surveyor, pool, { uid, kind: 'volume', path: renamed }, found);
    }
  } catch (error) {
    surveyor.onError(uid, error);
    if (await surveyor.places.isOwn(path).catch(() => true)) found.unreadable.push(uid);
  }
}
