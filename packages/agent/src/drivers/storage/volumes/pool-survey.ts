/**
 * Lists the volumes and copies in the pools of a host, each pool independently. A pool that fails is reported, and
 * never counts as empty. A place is the directory of a volume or of a copy. It is read again only after a change.
 */

import { dirname, join } from 'node:path';
import { assert } from '@n3x/core/base/assert';
import { describeError } from '@n3x/core/base/errors';
import type { FailedPool, FoundVolumes, ObservedCopy, ObservedVolume } from '@n3x/core/ports/volumes';
import { access, constants, shortCallsEnded } from '../../../base/disk.ts';
import { DriverFailure } from '../../../base/failure.ts';
import { exists, unlessMissing } from '../../../base/files.ts';
import type { KernelEvents } from '../../../base/kernel-events.ts';
import { readMark } from '../../../base/mark.ts';
import { DEEP_REST_MS, DOZE_MS } from '../../../base/sleepers.ts';
import { COPY_FILE, observedCopy, readCopy } from '../copy/copy-store.ts';
import type { Pool } from '../pools/pool.ts';
import type { PoolDriver } from '../pools/pool-driver.ts';
import { MARK_FILE, type PoolMarks } from '../pools/pool-marks.ts';
import type { PoolReads } from '../pools/pool-reads.ts';
import { type PoolLook, PoolWatch, unsettled } from '../pools/pool-watch.ts';
import type { Place, VolumePlaces } from './volume-places.ts';

/** What a survey of the pools needs. */
export interface SurveyContext {
  readonly reads: PoolReads;
  readonly places: VolumePlaces;
  readonly marks: PoolMarks | undefined;
  readonly events: Pick<KernelEvents, 'changed'>;
  driver(pool: string): PoolDriver;
  /** Runs before the directories of a pool are read. Resolves with whether it will never change them again. */
  prepare(pool: Pool): Promise<boolean>;
  /** The volume in a directory. Undefined when it is incomplete. */
  read(pool: string, place: Place): Promise<PoolLook<ObservedVolume> | undefined>;
}

/** Gets the error of each volume that cannot be read. */
type OnError = (uid: string, error: unknown) => void;

/** What a place holds. */
interface PlaceFindings {
  readonly volume?: ObservedVolume;
  readonly copy?: ObservedCopy;
  /** The volume that a copy has become since the listing. */
  readonly renamed?: ObservedVolume | undefined;
  /** Its uid, if it is this host's and could not be read. */
  readonly unreadable?: string | undefined;
  /** Why its pool has not answered. */
  readonly failure?: string | undefined;
}

interface Findings {
  readonly volumes: readonly ObservedVolume[];
  readonly copies: readonly ObservedCopy[];
  /** The uids of this host's volumes that could not be read. */
  readonly unreadable: readonly string[];
  /** Why the pool has failed. */
  readonly failure: string | undefined;
}

/** Everything in the pools. Never rejects. */
export async function surveyPools(surveys: readonly PoolSurvey[], onError: OnError): Promise<FoundVolumes> {
  const all = await Promise.all(surveys.map(async (one) => ({ pool: one.pool.name, ...(await one.run(onError)) })));
  const failed = all.flatMap(({ pool, failure: message }): FailedPool[] =>
    message === undefined ? [] : [{ pool, message }],
  );
  const unreadable = all.flatMap((one) => one.unreadable);
  return {
    volumes: all.flatMap((one) => one.volumes),
    copies: all.flatMap((one) => one.copies),
    ...(failed.length > 0 && { failed }),
    ...(unreadable.length > 0 && { unreadable }),
  };
}

/** The surveys of one pool. While nothing happens in it, each only asks whether the pool answers and is writable. */
export class PoolSurvey {
  readonly pool: Pool;
  readonly #context: SurveyContext;
  /** Has one object: the pool's directory, with its mark and all that it holds. */
  readonly #directory: PoolWatch<Findings>;
  /** By the uid and the path. */
  readonly #places: PoolWatch<PlaceFindings>;

  constructor(context: SurveyContext, pool: Pool) {
    this.pool = pool;
    this.#context = context;
    this.#directory = new PoolWatch(context.events);
    this.#places = new PoolWatch(context.events);
  }

  /** The next survey reads the places of this volume, or without a uid all. */
  wake(uid?: string): void {
    this.#directory.wake();
    this.#places.wake((key) => uid === undefined || key.startsWith(`${uid} `));
  }

  /** Reports whatever is readable, and the first failure. Never rejects. */
  async run(onError: OnError): Promise<Findings> {
    const { name, path } = this.pool;
    const driver = () => this.#context.driver(name);
    // Ask the driver first: it knows best why a directory is empty.
    let failure = await this.#failureOf(async () => await driver().verify?.());
    if (failure !== undefined) this.wake();
    if (this.#places.isDue) this.#directory.wake();
    const [found] = await this.#directory.pass(new Map([['', () => this.#readDirectory(onError)]]));
    assert(found !== undefined, 'a look has a result');
    const steps: (() => Promise<unknown>)[] = [
      // Reads may still work on a disk where `open` and `mkdir` hang, so wait for those calls too.
      () => shortCallsEnded(path),
      // Check that the pool is writable, because ext4 turns read-only after errors of its disk.
      () => unlessMissing(access(path, constants.W_OK), 'EACCES', 'EPERM'),
      // The images of a block pool are on another disk than its directory. If volumes are unreadable, check that disk too.
      async () => found.unreadable.length > 0 && (await driver().room()),
    ];
    failure ??= found.failure;
    for (const step of steps) failure ??= await this.#failureOf(step);
    // What was read meanwhile may be from below its mount point.
    if (failure !== undefined) this.wake();
    return { ...found, failure };
  }

  async #readDirectory(onError: OnError): Promise<PoolLook<Findings>> {
    const { places, marks, prepare } = this.#context;
    const { pool } = this;
    let listed: Place[] = [];
    let isPrepared = false;
    // The disk may be mounted or unmounted during the survey, so the mark file that identifies the pool is checked before
    // and after.
    const verifyMark = async () => await marks?.verify(pool);
    const failures = [
      await this.#failureOf(verifyMark),
      await this.#failureOf(async () => (isPrepared = await prepare(pool))),
      await this.#failureOf(async () => (listed = await places.all(pool.path))),
    ];
    const looks = listed
      .filter(({ kind }) => kind === 'volume' || kind === 'copy')
      .map((place) => [`${place.uid} ${place.path}`, () => this.#lookAt(place, onError)] as const);
    const all = await this.#places.pass(new Map(looks));
    failures.push(...all.map((one) => one.failure), await this.#failureOf(verifyMark));
    if (!isPrepared) this.wake();
    const volumes = all.flatMap(({ volume }) => volume ?? []);
    for (const { renamed } of all)
      if (renamed && !volumes.some(({ uid }) => uid === renamed.uid)) volumes.push(renamed);
    const failure = failures.find(Boolean);
    const found = {
      volumes,
      copies: all.flatMap(({ copy }) => copy ?? []),
      unreadable: all.flatMap(({ unreadable }) => unreadable ?? []),
      failure,
    };
    // A watch in a pool that hangs would hold up each survey.
    return { found, restMs: DOZE_MS, paths: failure === undefined ? [pool.path, join(pool.path, MARK_FILE)] : [] };
  }

  async #lookAt(place: Place, onError: OnError): Promise<PoolLook<PlaceFindings>> {
    const { reads, places } = this.#context;
    const read = () =>
      this.#readPlace(place).catch(async (error: unknown) => {
        onError(place.uid, error);
        return unsettled({ unreadable: (await places.isOwn(place.path).catch(() => true)) ? place.uid : undefined });
      });
    return await reads.run(this.pool.name, read).catch((error: unknown) => unsettled({ failure: failureText(error) }));
  }

  async #readPlace(place: Place): Promise<PoolLook<PlaceFindings>> {
    const { uid, kind, path } = place;
    const mark = await readMark(path);
    const creator = mark === undefined ? {} : { mark };
    if (kind === 'volume') {
      const look = await this.#context.read(this.pool.name, place);
      return look === undefined ? unsettled({}) : { ...look, found: { volume: { ...look.found, ...creator } } };
    }
    const copy = await readCopy(path);
    if (copy !== undefined) {
      const found = copy.uid === uid ? { copy: { ...observedCopy(this.pool.name, copy), ...creator } } : {};
      return { found, restMs: DEEP_REST_MS, paths: [path, join(path, COPY_FILE)] };
    }
    // A move between pools may have renamed the copy to the volume since the listing. Look for the volume, because
    // reporting neither would suggest that the rename never happened.
    const renamed = await this.#context.places.own(dirname(path), uid, 'volume');
    if (renamed === undefined || (await exists(path))) return unsettled({});
    return unsettled({ renamed: (await this.#readPlace({ uid, kind: 'volume', path: renamed })).found.volume });
  }

  /** Runs one step in the pool's turn. Returns why it has failed, if it has. */
  #failureOf(step: () => Promise<unknown>): Promise<string | undefined> {
    return this.#context.reads.run(this.pool.name, step).then(() => undefined, failureText);
  }
}

function failureText(error: unknown): string {
  return error instanceof DriverFailure ? error.message : `${describeError(error)}: check its disk`;
}
