/** `volume list`, `volume show` and `volume delete`. */

import type { VolumeView } from '@n3x/core/api/volume-routes';
import { agree } from '../../invocation/consent.ts';
import type { Context } from '../../invocation/context.ts';
import { replacedText } from '../../output/replica-text.ts';
import { sourceText, volumeDetails, volumeTable } from '../../output/volume-text.ts';
import { showList } from '../../verbs/listing.ts';
import { findStale } from '../../verbs/stale-lookup.ts';
import { projectOfVolume, volumeAmong } from '../../verbs/volume-reference.ts';
import { waitUntilGone } from '../../wait/gone-wait.ts';

export async function list(
  context: Context,
  _args: readonly string[],
  flags: { readonly allProjects?: true },
): Promise<void> {
  const answer = await context.call('listVolumes', { query: context.consistency });
  const project = flags.allProjects === true ? undefined : context.chosenProject;
  const items = answer.items.filter((volume) => project === undefined || projectOfVolume(volume) === project);
  await showList(
    context,
    { ...answer, items },
    {
      name: (volume) => volume.uid,
      table: (volumes, paint, nowMs, wide) => volumeTable(volumes, paint, nowMs, wide),
    },
  );
  if (items.some(({ replaced }) => replaced !== undefined))
    context.tell(
      '"n3xctl volume show UID" says how to use a replaced volume, and "n3xctl volume prune" deletes them all',
    );
}

/** `volume show VOLUME`. */
export async function show(context: Context, [ref = '']: readonly string[]): Promise<void> {
  const deadline = context.requestDeadline();
  const query = context.consistency;
  if (context.options.stale === true) {
    const answer = await context.call('listVolumes', { deadline, query });
    const found = volumeAmong(ref, answer.items);
    // `findStale` looks items up by name, so offer it the matching volume under the name that the user typed.
    const named = found === undefined ? [] : [{ volume: found, name: ref }];
    const { item, mark } = findStale('volume', ref, { ...answer, items: named });
    const text = () => volumeDetails(item.volume, context.paint, Date.now());
    return context.show({ ...item.volume, ...mark }, { names: [item.volume.uid], text, mark });
  }
  const volume = await context.call('getVolume', { deadline, params: { ref }, query });
  await context.show(volume, { names: [volume.uid], text: () => volumeDetails(volume, context.paint, Date.now()) });
}

/** The `--yes` flag of irreversible verbs. */
export interface ConsentFlags {
  readonly yes?: true;
}

/**
 * Describes where a volume's data came from, for the confirmation prompt. `writer` is the epoch of its last writer, or
 * 0 if no VM has started with it. An older n3xd did not record a volume's source, so such a volume may still hold data.
 */
function historyText(volume: VolumeView): string {
  if (volume.replaced !== undefined) return `It is the only copy of ${replacedText(volume.replaced, Date.now())}`;
  const source = sourceText(volume);
  const written = `last written at epoch ${volume.writer}`;
  if (source !== undefined) return `It was restored from ${source}${volume.writer === 0 ? '' : `, and ${written}`}`;
  return volume.writer === 0 ? 'No VM has started with it, but it may hold restored data' : `It was ${written}`;
}

function dataText(volume: VolumeView): string {
  const where = volume.host === null ? '' : ` on ${volume.host}`;
  const snapshots = volume.snapshots === undefined ? '' : ` and its snapshots (${volume.snapshots})`;
  return `volume ${volume.uid} (${volume.name}${volume.formerVm === null || volume.standalone ? '' : ` of the former VM ${volume.formerVm}`})${where} with its data${snapshots}. ${historyText(volume)}`;
}

/** `volume delete VOLUME`. */
export async function remove(
  context: Context,
  [ref = '']: readonly string[],
  flags: ConsentFlags & { readonly wait?: boolean },
): Promise<void> {
  context.refuseStale();
  const query = { consistency: 'linearizable' } as const;
  const volume = await context.call('getVolume', { params: { ref }, query });
  const { uid } = volume;
  // The cluster refuses to delete an attached volume, so only a detached one needs a confirmation.
  if (volume.vm === null) await agree(context, `Deleting ${dataText(volume)}.`, uid, flags.yes === true);
  const answer = await context.call('deleteVolume', { params: { ref: uid } });
  if (flags.wait) await waitUntilGone(context, 'volume', uid);
  const text = () => `volume ${uid}: ${flags.wait ? 'deleted' : answer.changed ? 'delete requested' : 'unchanged'}\n`;
  await context.show({ uid, ...answer }, { names: [uid], text });
}
