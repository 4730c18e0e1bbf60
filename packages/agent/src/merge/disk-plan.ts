/**
 * Plans the steps that a merge needs on the host's disks. It only reads. Whatever the host's state does not know keeps
 * its old mark, so the new cluster reports it and leaves it alone.
 */
import { basename, dirname, join } from 'node:path';
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { isOwnMark, type OwnMarks } from '@n3x/core/host/marks';
import type { Belongings } from '@n3x/core/machine/merge/commands';
import type { Renumbering } from '@n3x/core/machine/merge/renumbering';
import { type Vm, vmVolumes } from '@n3x/core/model/vm/vm';
import type { StoredVolume, VmVolume } from '@n3x/core/model/volume/volume';
import { readlink, realpath } from '../base/disk.ts';
import { namesIn, unlessMissing } from '../base/files.ts';
import { trustedEntry } from '../base/guarded-files.ts';
import { readMark } from '../base/mark.ts';
import { readCdroms } from '../drivers/microvm/cdroms-file.ts';
import type { Layout } from '../drivers/microvm/layout.ts';
import { hostPath } from '../drivers/microvm/place-state.ts';
import { readPlacesRecord } from '../drivers/microvm/places-file.ts';
import { IMAGES_FOLDER } from '../drivers/storage/images/image-store.ts';
import { RECORD_FILE, readRecord } from '../drivers/storage/snapshots/snapshot-record.ts';
import { SNAPSHOTS_FOLDER } from '../drivers/storage/snapshots/snapshot-store.ts';
import { readViewRecord, VIEW_FILE } from '../drivers/storage/snapshots/volume-view.ts';
import { readStamp, STAMP_FILE } from '../drivers/storage/volumes/stamp.ts';
import type { DiskStep } from './disk-steps.ts';

/** What a plan is made from. */
export interface DiskSurvey {
  readonly layout: Layout;
  /** The directories of the pools. */
  readonly pools: readonly string[];
  readonly belongings: Belongings;
  /** The marks of the host in its own cluster. */
  readonly marks: OwnMarks;
  readonly renumbering: Renumbering;
  /** Eight hex digits that follow a new id, if something else has that name. */
  readonly suffix: string;
}

interface Rename {
  readonly from: string;
  readonly to: string;
}

/** The directory of a volume, a snapshot or an image. */
interface Renumbered extends Rename {
  readonly id: string;
}

function record(directory: string, file: string, content: object): DiskStep {
  return { type: 'record', path: join(directory, file), text: `${JSON.stringify(content)}\n` };
}

/** Orders renames so that each finds its target free. New ids keep the order of the old ones, so none form a circle. */
function renameSteps(renames: readonly Rename[]): DiskStep[] {
  const waiting = new Map(renames.filter(({ from, to }) => from !== to).map(({ from, to }) => [from, to]));
  const steps: DiskStep[] = [];
  for (const first of waiting.keys()) {
    const chain: DiskStep[] = [];
    for (let from = first, to = waiting.get(from); to !== undefined; from = to, to = waiting.get(from)) {
      waiting.delete(from);
      chain.push({ type: 'rename', from, to });
    }
    steps.push(...chain.reverse());
  }
  return steps;
}

/** The directories of this host in one folder that have one of these ids, each with its new name. */
async function renumberedIn(folder: string, ids: ReadonlySet<string>, survey: DiskSurvey): Promise<Renumbered[]> {
  const own: { id: string; name: string }[] = [];
  const others = new Set<string>();
  for (const name of await namesIn(folder)) {
    const id = name.replace(/@[0-9a-f]{8}$/, '');
    const mark = ids.has(id) ? await readMark(join(folder, name)) : undefined;
    if (mark !== undefined && isOwnMark(survey.marks, mark)) own.push({ id, name });
    else others.add(name);
  }
  return own.map(({ id, name }) => {
    const next = survey.renumbering.id(id);
    return { id, from: join(folder, name), to: join(folder, others.has(next) ? `${next}@${survey.suffix}` : next) };
  });
}

async function volumeSteps({ from, to }: Renumbered, { renumbering }: DiskSurvey): Promise<DiskStep[]> {
  const stamp = await readStamp(from);
  if (stamp === undefined) return [];
  const { index } = renumbering;
  const { uid, epoch, move, released } = stamp;
  const numbers = { epoch: index(epoch), move: move && index(move), released: released && index(released) };
  return [record(to, STAMP_FILE, { ...stamp, ...numbers, uid: renumbering.id(uid) })];
}

async function snapshotSteps(
  { from, to }: Renumbered,
  { renumbering }: DiskSurvey,
  moved: ReadonlyMap<string, string>,
): Promise<DiskStep[]> {
  const found = await readRecord(from);
  if (found === undefined) return [];
  const withNewUid = <T extends { uid: string }>(part: T): T => ({ ...part, uid: renumbering.id(part.uid) });
  // The other parts are in other pools.
  const names = await namesIn(from);
  const here = found.parts.filter(({ uid }) => names.includes(uid));
  const steps = renameSteps(here.map(({ uid }) => ({ from: join(to, uid), to: join(to, renumbering.id(uid)) })));
  for (const { uid } of here) {
    const view = await readViewRecord(join(from, uid));
    if (view?.volume === undefined) continue;
    // Another volume may get the old name of one that is gone.
    const volume = (await movedTo(view.volume, moved)) ?? join(dirname(view.volume), renumbering.id(uid));
    steps.push(record(join(to, renumbering.id(uid)), VIEW_FILE, { ...view, volume }));
  }
  const lists = { parts: found.parts.map(withNewUid), used: found.used?.map(withNewUid) };
  return [...steps, record(to, RECORD_FILE, { ...found, ...lists, id: renumbering.id(found.id) })];
}

/** The new path of a directory. `moved` has them by their old real paths. */
async function movedTo(directory: string, moved: ReadonlyMap<string, string>): Promise<string | undefined> {
  return moved.get((await unlessMissing(realpath(directory))) ?? '');
}

async function vmSteps({ name, uid }: Vm, survey: DiskSurvey, moved: ReadonlyMap<string, string>): Promise<DiskStep[]> {
  const { layout, renumbering, marks } = survey;
  const claim = await layout.claimByFiles(name);
  if (claim.kind !== 'managed' || claim.marker.uid !== uid || (claim.mark && !isOwnMark(marks, claim.mark))) return [];
  const { attached } = await readPlacesRecord(layout, name);
  const paths = new Set((await namesIn(layout.directory(name))).map((entry) => layout.path(name, entry)));
  for (const { isShare, declared } of attached) if (!isShare) paths.add(await hostPath(layout, name, declared.path));
  const steps: DiskStep[] = [];
  for (const path of paths) {
    if ((await trustedEntry(path))?.isSymbolicLink() !== true) continue;
    const target = await readlink(path);
    const directory = await movedTo(dirname(target), moved);
    if (directory !== undefined) steps.push({ type: 'link', path, target: join(directory, basename(target)) });
  }
  const records = {
    epoch: renumbering.index(claim.marker.epoch),
    attached: Object.fromEntries(attached.map((one) => [one.name, renumbering.id(one.uid)])),
    cdroms: (await readCdroms(layout, name)).map((id) => id && renumbering.id(id)),
  };
  return [...steps, { type: 'vm', name, ...records }, { type: 'mark', directory: layout.directory(name) }];
}

/** Data that the host does not see now would keep its old id, and no VM would find it again. */
function requireAllData(
  { host }: Belongings,
  volumes: readonly (VmVolume | StoredVolume)[],
  found: readonly Renumbered[],
) {
  const failed = host.facts?.pools?.find(({ failure }) => failure !== undefined);
  const ids = new Set(found.map(({ id }) => id));
  const missing = volumes.find(({ uid, created, place }) => created && place?.hostId === host.id && !ids.has(uid));
  const why =
    (failed && `its pool ${failed.name} does not work: repair that`) ??
    (missing && `volume ${missing.uid} is not in its pool ${missing.pool}: bring it back, or delete it`);
  if (why !== undefined) throw new N3xError(ERROR_CODES.refused, `host ${host.name} cannot join yet: ${why}`);
}

/** Rejects with `N3X_REFUSED` if data of the host is out of reach, or with the error of an unreadable file. */
export async function planDisks(survey: DiskSurvey): Promise<DiskStep[]> {
  const { objects } = survey.belongings;
  const vms = objects.filter((one) => one.kind === 'vm');
  const volumes = [...vms.flatMap(vmVolumes), ...objects.filter((one) => one.kind === 'volume')];
  const ids = new Set([
    ...volumes.map(({ uid }) => uid),
    ...objects.flatMap((one) => (one.kind === 'snapshot' || one.kind === 'image' ? one.id : [])),
  ]);
  const inPools = async (folder: string): Promise<Renumbered[]> =>
    (await Promise.all(survey.pools.map((pool) => renumberedIn(join(pool, folder), ids, survey)))).flat();
  const ofVolumes = await inPools('.');
  const ofSnapshots = await inPools(SNAPSHOTS_FOLDER);
  const all = [...ofVolumes, ...ofSnapshots, ...(await inPools(IMAGES_FOLDER))];
  requireAllData(survey.belongings, volumes, ofVolumes);
  const moved = new Map<string, string>();
  for (const { from, to } of all) moved.set(await realpath(from), to);
  const steps = renameSteps(all);
  for (const one of ofVolumes) steps.push(...(await volumeSteps(one, survey)));
  for (const one of ofSnapshots) steps.push(...(await snapshotSteps(one, survey, moved)));
  for (const { to } of all) steps.push({ type: 'mark', directory: to });
  for (const vm of vms) steps.push(...(await vmSteps(vm, survey, moved)));
  return steps;
}
