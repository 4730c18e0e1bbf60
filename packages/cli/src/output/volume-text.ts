/** Volumes as text for people. */

import type { VolumeView } from '@n3x/core/api/volume-routes';
import { isExcludedFromBackups } from '@n3x/core/model/volume/protection';
import { formatAge } from '../sdk/texts/age.ts';
import { isImported } from '../sdk/texts/machine-text.ts';
import { formatMemory } from '../sdk/texts/memory.ts';
import { mirrorState } from '../sdk/texts/mirror-text.ts';
import { printable } from '../sdk/texts/printable.ts';
import type { Paint, Tone } from '../terminal/terminal.ts';
import { replacedCommands, replacedText, replicaCell, replicaFields, scheduleText } from './replica-text.ts';
import { type Column, renderFields, renderTable } from './table.ts';

const TONES: Readonly<Record<VolumeView['state'], Tone>> = {
  planned: 'busy',
  attached: 'good',
  kept: 'good',
  moving: 'busy',
  deleting: 'busy',
  lost: 'bad',
};

/** Formats the space that a volume uses on disk, in whole MiB like sizes, or in KiB below 1 MiB. */
export function usedText({ usedBytes }: VolumeView): string {
  return usedBytes === null
    ? '-'
    : usedBytes < 1_048_576
      ? `${Math.ceil(usedBytes / 1024)}K`
      : formatMemory(Math.round(usedBytes / 1_048_576));
}

/**
 * The volume's state. An unreachable host, a restore or a move between pools takes precedence over the reported state.
 */
function stateText(volume: VolumeView, paint: Paint): string {
  if (volume.host !== null && !volume.reachable && volume.state !== 'lost') return paint('bad', 'unreachable');
  if (volume.restoring !== undefined && volume.state !== 'lost' && volume.state !== 'deleting')
    return paint('busy', volume.standalone && volume.restoring.snapshot === null ? 'creating' : 'restoring');
  if (volume.poolMove !== undefined && volume.state !== 'lost') return paint('busy', 'moving');
  return paint(TONES[volume.state], volume.state);
}

/** Whether backups include a volume. They are made of VMs, so a detached volume is in none. */
function backupCell(volume: VolumeView): string {
  if (volume.vm === null) return '-';
  return isExcludedFromBackups(volume) ? 'no' : 'yes';
}

/** The columns of the table. Those that only some clusters need appear only if a volume has something to show there. */
function columns(volumes: readonly VolumeView[], paint: Paint, nowMs: number): Column<VolumeView>[] {
  const ifAny = (field: keyof VolumeView, head: string, cell: Column<VolumeView>['cell']): Column<VolumeView>[] =>
    volumes.some((volume) => volume[field] !== undefined) ? [{ head, cell }] : [];
  return [
    { head: 'UID', cell: (volume) => volume.uid },
    { head: 'NAME', cell: (volume) => volume.name },
    {
      head: 'VM',
      /** A kept volume shows its deleted VM in parentheses. A standalone volume never had a VM. */
      cell: (volume) => volume.vm ?? (volume.formerVm === null || volume.standalone ? '-' : `(${volume.formerVm})`),
    },
    { head: 'STATE', cell: (volume) => stateText(volume, paint) },
    { head: 'HOST', cell: (volume) => volume.host ?? '-' },
    { head: 'POOL', cell: (volume) => volume.pool },
    { head: 'SIZE', cell: (volume) => formatMemory(volume.sizeMib) },
    { head: 'USED', cell: usedText },
    { head: 'KEEP', cell: (volume) => (volume.keep ? 'yes' : 'no') },
    ...(volumes.some(isExcludedFromBackups) ? [{ head: 'BACKUP', cell: backupCell }] : []),
    ...ifAny('snapshots', 'SNAPSHOTS', ({ snapshots }) => String(snapshots ?? '-')),
    ...ifAny('replicas', 'REPLICA', ({ replicas }) => replicaCell(replicas, paint, nowMs)),
    ...ifAny('mirror', 'MIRROR', ({ mirror }) => mirrorCell(mirror, paint)),
    ...(volumes.some(({ copiedFrom }) => copiedFrom !== null)
      ? [{ head: 'OLD COPY', cell: ({ copiedFrom }: VolumeView) => (copiedFrom === null ? '-' : `on ${copiedFrom}`) }]
      : []),
    { head: 'FS', wide: true, cell: (volume) => volume.fsType },
    { head: 'WRITER', wide: true, cell: (volume) => String(volume.writer) },
    { head: 'SINCE', wide: true, cell: (volume) => (volume.since === null ? '-' : String(volume.since)) },
    ...ifAny('replaced', 'REPLACED', ({ replaced }) => (replaced ? replacedText(replaced, nowMs) : '')),
  ];
}

/** How far the move of a volume is: `512M of 10G are copied`. */
export function copiedText({ move: toHost, poolMove, sizeMib }: VolumeView): string {
  // `switch` is the last step of a move between pools.
  if (poolMove?.step === 'switch') return 'fully copied, and switching to the copy';
  const move = poolMove === undefined ? toHost : { ...poolMove, problem: null };
  if (move === null) return 'does not move';
  const copied = `${formatMemory(Math.floor(move.copiedBytes / 1_048_576))} of ${formatMemory(sizeMib)} are copied`;
  return move.problem === null ? copied : `${copied}; tries again: ${printable(move.problem)}`;
}

/** The list of volumes as a table. */
export function volumeTable(volumes: readonly VolumeView[], paint: Paint, nowMs: number, wide: boolean): string {
  return renderTable(columns(volumes, paint, nowMs), volumes, wide);
}

/** Says on which host the old copy of a moved volume remains. */
function oldCopyText({ copiedFrom, vm }: VolumeView): string {
  return vm === null ? `on ${copiedFrom}` : `on ${copiedFrom}, until its VM has run with the new copy`;
}

/** The field for a volume that is still being created or restored. */
function restoringField({ restoring, standalone }: VolumeView): readonly [string, string | undefined] {
  if (restoring === undefined) return ['Restoring', undefined];
  const problem = restoring.problem === null ? '' : `: ${printable(restoring.problem)}`;
  if (restoring.snapshot === null && standalone) return ['Creating', `an empty volume${problem}`];
  return ['Restoring', `from ${restoring.snapshot ?? 'a backup or a file'}${problem}`];
}

/** Everything about one volume. */
export function volumeDetails(volume: VolumeView, paint: Paint, nowMs: number): string {
  const { replaced, growing, schedule, snapshots, uid } = volume;
  return renderFields([
    ['UID', volume.uid],
    ['Name', volume.name],
    ['State', stateText(volume, paint)],
    ['VM', volume.vm ?? undefined],
    [volume.vmDeleted ? 'Deleted VM' : 'Former VM', volume.standalone ? undefined : (volume.formerVm ?? undefined)],
    ['Replaced', replaced && `by a ${replaced.by}: ${replacedText(replaced, nowMs)}`],
    ...(replaced === undefined ? [] : replacedCommands(replaced.uid, [replaced])),
    restoringField(volume),
    ['Host', volume.host ?? 'none'],
    ['There since', volume.since === null ? undefined : `index ${volume.since}`],
    ['Moves', volume.move === null ? undefined : `to ${volume.move.to}: ${copiedText(volume)}`],
    ['Moves', volume.poolMove && `to the pool ${volume.poolMove.to}: ${copiedText(volume)}`],
    ['Last move', volume.moveFailure === null ? undefined : `failed: ${printable(volume.moveFailure)}`],
    ['Old copy', volume.copiedFrom === null ? undefined : oldCopyText(volume)],
    ['Pool', volume.pool],
    ['Size', formatMemory(volume.sizeMib)],
    [
      'Growing',
      growing && (growing.problem === null ? 'its host has yet to enlarge the image' : printable(growing.problem)),
    ],
    ['On disk', usedText(volume)],
    ['File system', volume.fsType],
    ['Made from', sourceText(volume)],
    ['Last writer', volume.writer === 0 ? 'no VM yet' : `epoch ${volume.writer}`],
    ['Outlives VM', volume.keep ? 'yes' : 'no'],
    ['Backups', isExcludedFromBackups(volume) ? 'excluded' : undefined],
    ['Snapshots', snapshots === undefined ? undefined : `${snapshots}: n3xctl snapshot list ${uid}`],
    ['Schedule', scheduleText(volume)],
    ['  problem', schedule?.problem ? paint('bad', printable(schedule.problem)) : undefined],
    ...mirrorFields(volume.mirror, paint, nowMs),
    ...replicaFields(volume.replicas, paint, nowMs),
  ]);
}

/** The snapshot, replica, backup, file or cloned VM that a volume was made from. Undefined if none is known. */
export function sourceText({ madeFrom }: VolumeView): string | undefined {
  if (madeFrom === undefined) return undefined;
  if (madeFrom.type === 'clone') return `VM ${madeFrom.name}`;
  return madeFrom.type === 'file' || isImported(madeFrom.name ?? '')
    ? 'an imported file'
    : `${madeFrom.type} ${madeFrom.name}`;
}

type Mirror = VolumeView['mirror'];

/** The state of a mirror, in a few words. */
function mirrorCell(mirror: Mirror, paint: Paint): string {
  if (mirror === undefined) return '-';
  const { text, tone } = mirrorState(mirror);
  return tone === undefined ? text : paint(tone, text);
}

/** Says whether another host could take over the volume. A mirror without a peer is in Ceph. */
function takeoverText({ peer }: NonNullable<Mirror>): string {
  if (peer === null) return 'every host with this pool can take over';
  if (peer.inSync) return `it has every write, and can take over${peer.reachable ? '' : ' once it is back'}`;
  return 'it cannot take over until it has caught up';
}

/**
 * The fields about DRBD's comparison of the two images: when it last ran, its progress, and any difference that it
 * found.
 */
function comparisonFields(mirror: NonNullable<Mirror>, paint: Paint, nowMs: number): [string, string][] {
  const { comparedAtMs, comparedMib, difference } = mirror;
  const last = comparedAtMs === undefined ? 'never' : `${formatAge(comparedAtMs, nowMs)} ago`;
  const progress = comparedMib === undefined ? '' : `; a comparison is at ${formatMemory(comparedMib)}`;
  const compared: [string, string] = ['  compared', `${last}${progress}`];
  if (difference === undefined) return [compared];
  const { atMs, kib, host, isRepaired } = difference;
  const found = `${kib} KiB ${formatAge(atMs, nowMs)} ago, ${isRepaired ? 'overwritten' : 'to be overwritten'} on ${host}`;
  return [compared, ['  differed', paint('bad', found)]];
}

/** The lines of `volume show` about a mirror. Only a DRBD mirror has a port. */
function mirrorFields(mirror: Mirror, paint: Paint, nowMs: number): [string, string][] {
  if (mirror === undefined) return [];
  const { name, port, problems, nextPeer } = mirror;
  return [
    ['Mirror', `${mirrorCell(mirror, paint)}: ${takeoverText(mirror)}`],
    port === null ? ['  image', name] : ['  DRBD', `${name}, TCP port ${port}`],
    ...(nextPeer === undefined ? [] : [['  next peer', nextPeer] satisfies [string, string]]),
    ...problems.map(({ host, problem }): [string, string] => [`  on ${host}`, paint('bad', printable(problem))]),
    ...(port === null ? [] : comparisonFields(mirror, paint, nowMs)),
  ];
}
