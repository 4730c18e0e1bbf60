/** The verbs that restore volumes from a snapshot. */

import type { SnapshotView } from '@n3x/core/api/snapshot-routes';
import type { Context } from '../../invocation/context.ts';
import { clockText, replacedNotes } from '../../output/replica-text.ts';
import { vmLine } from '../../output/vm-text.ts';
import { UsageError } from '../../sdk/errors/usage-error.ts';
import { findEither, notAVmError } from '../../verbs/vm-or-set.ts';
import { waitForNewVolumes } from '../../wait/restore-wait.ts';
import { waitDeadlines, waitForBootIf } from '../../wait/vm-wait.ts';
import { waitForVolumeWork } from '../../wait/volume-wait.ts';
import { findSnapshot } from './snapshots.ts';

export interface RestoreFlags {
  readonly as?: string;
  readonly wait?: boolean;
}

function fromText({ name, atMs }: SnapshotView): string {
  return `from snapshot ${name} of ${clockText(atMs, Date.now())}`;
}

/**
 * Returns the uid of the volume that the snapshot now belongs to, which may have replaced the original volume. Throws
 * `UsageError` unless the snapshot covers exactly one volume.
 */
async function onlyVolume(context: Context, { name, vm, volumes }: SnapshotView): Promise<string> {
  const [only, ...others] = volumes;
  if (only === undefined || others.length > 0) {
    throw new UsageError(
      `snapshot ${name} has the volumes ${volumes.map((one) => one.name).join(', ')}: name one before the snapshot`,
      `for all of them: n3xctl snapshot restore ${vm} ${name}`,
    );
  }
  const { items } = await context.call('listVolumes');
  // A `line` is the uid of the first volume in a chain of volumes that have replaced each other.
  return items.find(({ uid, line }) => (line ?? uid) === only.line)?.uid ?? only.uid;
}

/** `volume snapshot restore [VOLUME] SNAPSHOT [--as NEW]`. */
export async function restore(context: Context, args: readonly string[], flags: RestoreFlags): Promise<void> {
  context.refuseStale();
  const waits = flags.wait !== false;
  const deadlines = waitDeadlines(context, waits);
  const { snapshot, volume: named } = await findSnapshot(context, args);
  const ref = named ?? (await onlyVolume(context, snapshot));
  const body = { snapshot: snapshot.id, ...(flags.as === undefined ? {} : { as: flags.as }) };
  const request = { deadline: deadlines.request, params: { ref } };
  // `stopping` is the running VM that must shut down first. The new volumes then exist only after that.
  const { stopping, ...first } = await context.call('restoreVolume', { ...request, body: { ...body, restart: true } });
  if (stopping !== undefined) context.warn([`${stopping.name} shuts down for the restore, and then starts again`]);
  const afterShutdown =
    stopping && waits ? await waitForNewVolumes(context, stopping, first.index, deadlines.whole) : undefined;
  const answer = { ...first, replaced: afterShutdown?.replaced ?? first.replaced };
  const newVolume = afterShutdown?.vm.volumes?.find(({ name }) => name === first.volume?.name) ?? answer.volume;
  const volume =
    waits && newVolume !== null
      ? await waitForVolumeWork(context, 'restoring', newVolume.uid, deadlines.whole)
      : answer.volume;
  const uid = volume?.uid ?? ref;
  const title = volume === null ? uid : `${volume.vm === null ? '' : `${volume.vm}/`}${volume.name} (${uid})`;
  const text = () => `volume ${title}: ${waits ? 'restored' : 'restore requested'} ${fromText(snapshot)}\n`;
  await context.show({ ...answer, volume }, { names: [uid], text });
  for (const note of replacedNotes(answer.replaced, Date.now())) context.tell(note);
  if (flags.as === undefined) return;
  if (volume?.fsType === 'none')
    context.tell(`it is a whole disk without a VM: see "n3xctl manual guides/snapshots#restore-single-files"`);
  else context.tell(`it has no VM: use it with "n3xctl volume attach ${uid} VM --mount PATH"`);
}

/** Flags of `vm rollback --with-data`. */
export interface RestoreVmFlags {
  readonly snapshot?: string;
  readonly keepBuild?: true;
  readonly wait?: boolean;
}

/**
 * `vm rollback VM --with-data`: restores all volumes of a VM. With `waits`, it waits for the volumes, and with `--wait`
 * also for a guest that starts again.
 */
export async function restoreVm(context: Context, name: string, flags: RestoreVmFlags, waits = true): Promise<void> {
  const deadlines = waitDeadlines(context, waits);
  if ('set' in (await findEither(context, name, deadlines.request))) throw notAVmError(name);
  const body = {
    withBuild: flags.keepBuild !== true,
    ...(flags.snapshot === undefined ? {} : { snapshot: flags.snapshot }),
  };
  const request = { deadline: deadlines.request, params: { name } };
  const accepted = await context.call('restoreVm', { ...request, body: { ...body, restart: true } });
  context.warn(accepted.notes ?? []);
  if (!waits)
    return await context.show(accepted, { names: [name], text: () => vmLine(accepted.vm, 'restore requested') });
  const afterShutdown =
    accepted.vm.stoppedForRestore && (await waitForNewVolumes(context, accepted.vm, accepted.index, deadlines.whole));
  const answer = { ...accepted, ...afterShutdown };
  for (const { uid } of answer.vm.volumes ?? []) await waitForVolumeWork(context, 'restoring', uid, deadlines.whole);
  const restored = await context.call('getVm', { deadline: deadlines.whole, params: { name } });
  const vm = await waitForBootIf(context, flags.wait, restored);
  const text = () => vmLine(vm, `restored ${fromText(answer.snapshot)}`);
  await context.show({ ...answer, vm }, { names: [name], text });
  for (const note of replacedNotes(answer.replaced, Date.now())) context.tell(note);
  if (vm.power === 'stopped') context.tell(`start it with "n3xctl vm start ${name}"`);
}
