/** The Volumes page: each volume with its VM, host, size and replica or mirror, followed by all snapshots. */

import { mirrorState } from '@n3x/cli/sdk/texts/mirror-text';
import { isPrunable } from '@n3x/cli/sdk/texts/prunable';
import type { VmView } from '@n3x/core/api/schemas';
import type { VolumeView } from '@n3x/core/api/volume-routes';
import { roughSizeMib } from '@n3x/core/model/quantity';
import { isMachineVolume } from '@n3x/core/model/vm/boot-limits';
import { h } from 'preact';
import { call, LOCAL } from '../api/client.ts';
import { useRead } from '../live/reading.ts';
import { action } from '../parts/action.ts';
import { ctl } from '../parts/command.ts';
import { age, badge, code, dim, meter, type View } from '../parts/elements.ts';
import { useListing } from '../parts/listing.ts';
import { objectLink, projectTarget } from '../parts/objects.ts';
import { empty, page } from '../parts/page.ts';
import { actionColumn } from '../parts/table.ts';
import { bytes } from '../parts/words.ts';
import { formButton } from './form-button.ts';
import { Prune } from './prune.ts';
import { replicaProblems, replicaState, Snapshots } from './snapshots.ts';

const STATE_TONES = {
  planned: 'quiet',
  attached: 'good',
  kept: 'quiet',
  moving: 'busy',
  deleting: 'busy',
  lost: 'bad',
} as const;

/** The size of a volume, and the space that it takes on its host. */
export function volumeSize(volume: { name: string; sizeMib: number; usedBytes?: number | null | undefined }): View {
  const { sizeMib, usedBytes } = volume;
  // The volume of the firmware is always full, which is no reason for a warning.
  return typeof usedBytes === 'number' && !isMachineVolume(volume)
    ? meter(usedBytes, sizeMib * 2 ** 20, bytes)
    : roughSizeMib(sizeMib);
}

/** Returns the most important remark about a volume: a problem, work in progress, or its history. */
function note(volume: VolumeView): View {
  const { move, moveFailure, copiedFrom, replaced, restoring, replicas, mirror, standalone } = volume;
  const formerVm = standalone ? null : volume.formerVm;
  const problems = replicaProblems(replicas);
  if (problems !== '') return `replicas: ${problems}`;
  const mirrorProblems = mirror?.problems.map(({ host, problem }) => `${host}: ${problem}`).join('; ');
  if (mirrorProblems) return `mirror: ${mirrorProblems}`;
  if (mirror?.nextPeer !== undefined) return `gets the peer ${mirror.nextPeer}`;
  if (restoring !== undefined)
    return restoring.problem ?? (standalone && restoring.snapshot === null ? 'is being created' : 'is being restored');
  if (volume.poolMove) return `moves to the pool ${volume.poolMove.to}: ${bytes(volume.poolMove.copiedBytes)} copied`;
  if (move !== null) return `moves to ${move.to}: ${move.problem ?? `${bytes(move.copiedBytes)} copied`}`;
  if (replaced !== undefined && moveFailure === null) {
    return [
      `replaced by a ${replaced.by}; has the writes of ${volume.vmDeleted ? 'the deleted VM ' : ''}${replaced.vm} since `,
      age(replaced.afterMs, ' ago'),
    ];
  }
  const fallbackNote = formerVm
    ? `belonged to ${volume.vmDeleted ? 'the deleted VM ' : ''}${formerVm}`
    : volume.protection?.backup === false && 'excluded from backups';
  return moveFailure ?? (copiedFrom ? `${copiedFrom} still has the old copy` : fallbackNote);
}

/** Shows the state of the volume's mirror, or else of its replicas. A volume never has both. */
function copyState({ mirror, replicas }: VolumeView): View {
  if (mirror === undefined) return replicaState(replicas);
  const { text, tone = 'quiet' } = mirrorState(mirror);
  return badge(tone, text);
}

/** The button that replaces the peer: the host with the second image of a mirror. */
function peerButton(volume: VolumeView): View {
  if (!volume.mirror?.peer || volume.state === 'deleting') return null;
  return formButton({
    label: 'Replace peer',
    about: `of ${volume.name}`,
    needs: 'volume.move',
    target: projectTarget(volume.vm ?? volume.formerVm ?? ''),
    form: (forms) => forms.replacePeer(volume),
  });
}

/** The buttons of a volume without a VM. Without `vm`, the form for attaching it asks for one. */
export function detachedButtons(disk: VolumeView, vm?: VmView): View {
  const { uid, name, state, snapshots } = disk;
  if (disk.vm !== null || state === 'deleting') return null;
  const target = projectTarget(disk.formerVm ?? '');
  const about = `disk ${name}`;
  return [
    state === 'kept' &&
      formButton({
        label: 'Attach',
        about,
        needs: 'volume.attach',
        target,
        form: (forms) => forms.attachDisk(disk, vm),
      }),
    action({
      label: 'Delete',
      needs: 'volume.delete',
      target,
      names: [uid],
      confirm: {
        verb: 'volume delete',
        effect: `n3x deletes all data on the detached disk ${name}${snapshots ? ' with its snapshots' : ''}, and frees its space. You cannot undo this.`,
        danger: true,
      },
      run: (ref) => call('deleteVolume', { params: { ref } }),
    }),
  ];
}

export function VolumesPage(): View {
  const reading = useRead('listVolumes', { query: LOCAL }, ['volume', 'vm', 'host', 'snapshot', 'mirror']);
  const hasMirrors = reading.data?.items.some(({ mirror }) => mirror !== undefined) === true;
  const hasReplicas = reading.data?.items.some(({ replicas }) => replicas !== undefined) === true;
  const copyColumn = {
    head: hasMirrors ? 'Replica or mirror' : 'Replica',
    cell: copyState,
    sort: (one: VolumeView) => one.replicas?.newest?.atMs ?? 0,
  };
  return page(
    {
      title: 'Volumes',
      command: ctl('volume list'),
      actions: reading.data?.items.some(isPrunable) && h(Prune, { vm: undefined }),
    },
    useListing(reading, {
      label: 'Volumes',
      id: (one) => one.uid,
      text: (one) => [one.name, one.vm, one.formerVm, one.host, one.pool, one.state].join(' '),
      empty: empty(
        'No volumes yet',
        'A volume is a disk that keeps the data of a VM.',
        ctl('vm create db --volume data:20G:/var/lib/db'),
      ),
      columns: [
        { head: 'Name', cell: (one) => [one.name, ' ', dim(code(one.uid))], sort: (one) => one.name },
        {
          head: 'State',
          classes: 'word',
          cell: ({ state, host, reachable }) =>
            host && !reachable && state !== 'lost' ? badge('bad', 'unreachable') : badge(STATE_TONES[state], state),
          sort: (one) => one.state,
        },
        { head: 'VM', cell: (one) => objectLink('vm', one.vm), sort: (one) => one.vm ?? '' },
        {
          head: 'Host, pool',
          cell: (one) => [objectLink('host', one.host), ` ${one.pool}`],
          sort: (one) => one.host ?? '',
        },
        { head: 'Space', cell: volumeSize, sort: (one) => one.usedBytes ?? 0 },
        ...(hasMirrors || hasReplicas ? [copyColumn] : []),
        { head: 'Note', classes: 'prose said', cell: note },
        actionColumn<VolumeView>((one) => [detachedButtons(one), peerButton(one)]),
      ],
    }),
    h(Snapshots, { vm: undefined }),
  );
}
