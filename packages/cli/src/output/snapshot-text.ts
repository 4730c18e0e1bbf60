/** Snapshots as text for people. */
import type { SnapshotView } from '@n3x/core/api/snapshot-routes';
import { formatAge, formatPast, formatTime } from '../sdk/texts/age.ts';
import { formatMemory } from '../sdk/texts/memory.ts';
import { printable } from '../sdk/texts/printable.ts';
import type { Paint, Tone } from '../terminal/terminal.ts';
import { type Column, renderFields, renderTable } from './table.ts';

const TONES: Readonly<Record<SnapshotView['state'], Tone>> = {
  pending: 'busy',
  ready: 'good',
  failed: 'bad',
  unreachable: 'bad',
  lost: 'bad',
  ended: 'good',
};

const CONSISTENCY_TEXTS = {
  stopped: 'the guest was stopped',
  running: 'the guest was running, so its newest writes may be missing',
  quiesced: 'the guest had frozen its file systems',
} as const;

const volumesText = ({ volumes }: SnapshotView): string => volumes.map(({ name }) => name).join(',');

/** Lists the hosts that hold the snapshot, with the state of each copy that is not complete. */
function hostsText({ hosts }: SnapshotView): string {
  return hosts.map(({ host, state }) => (state === 'whole' ? host : `${host} (${state})`)).join(', ');
}

function guestText({ consistency, pausedMs }: SnapshotView): string | undefined {
  if (consistency === null) return undefined;
  return `${CONSISTENCY_TEXTS[consistency]}${pausedMs === null || pausedMs === 0 ? '' : `, paused for ${pausedMs} ms`}`;
}

function problemText({ failure, note, hosts }: SnapshotView): string {
  const problems = hosts.flatMap(({ host, problem }) => (problem === null ? [] : `${host}: ${problem}`));
  return printable(failure ?? [...problems, ...(note === null ? [] : [note])].join('; '));
}

/** How a snapshot is named in a sentence: `snapshot old (s12) of web/data`. */
export function snapshotTitle(snapshot: SnapshotView): string {
  const { id, name, vm } = snapshot;
  return `snapshot ${name === id ? id : `${name} (${id})`} of ${vm}/${volumesText(snapshot)}`;
}

/** One line with the state of a snapshot. */
export function snapshotLine(snapshot: SnapshotView): string {
  const { state, failure } = snapshot;
  const title = snapshotTitle(snapshot);
  if (failure !== null) return `${title}: failed: ${printable(failure)}\n`;
  if (state === 'pending') return `${title}: requested\n`;
  const hosts = hostsText(snapshot);
  return `${title}: ${state}${hosts === '' ? '' : ` on ${hosts}`}; ${guestText(snapshot)}\n`;
}

/** The list of snapshots as a table. */
export function snapshotTable(snapshots: readonly SnapshotView[], paint: Paint, nowMs: number, wide: boolean): string {
  const columns: Column<SnapshotView>[] = [
    { head: 'ID', cell: ({ id }) => id },
    { head: 'NAME', cell: ({ id, name }) => (name === id ? '-' : name) },
    { head: 'VM', cell: ({ vm, vmDeleted }) => (vmDeleted ? `(${vm})` : vm) },
    { head: 'VOLUMES', cell: volumesText },
    { head: 'STATE', cell: ({ state }) => paint(TONES[state], state) },
    { head: 'PURPOSE', cell: ({ purpose }) => purpose },
    { head: 'GUEST', cell: ({ consistency }) => consistency ?? '-' },
    { head: 'HOSTS', cell: (snapshot) => hostsText(snapshot) || '-' },
    { head: 'AGE', cell: ({ atMs }) => formatAge(atMs, nowMs) },
    { head: 'TIME', wide: true, cell: ({ atMs }) => formatTime(atMs) },
    {
      head: 'SIZE',
      wide: true,
      cell: ({ volumes }) => formatMemory(volumes.reduce((sum, one) => sum + one.sizeMib, 0)),
    },
    { head: 'PROBLEM', cell: problemText },
  ];
  return renderTable(columns, snapshots, wide);
}

/** Everything about one snapshot. */
export function snapshotDetails(snapshot: SnapshotView, paint: Paint, nowMs: number): string {
  const { id, name, state, atMs } = snapshot;
  return renderFields([
    ['Id', id],
    ['Name', name === id ? undefined : name],
    ['State', paint(TONES[state], state)],
    ['Problem', problemText(snapshot)],
    ['Purpose', snapshot.purpose],
    ['VM', snapshot.vm],
    ...snapshot.volumes.map((one) => [`Volume ${one.name}`, `${formatMemory(one.sizeMib)}, ${one.uid}`] as const),
    ['Time', formatPast(atMs, nowMs)],
    ['Guest', guestText(snapshot)],
    ['Hosts', hostsText(snapshot)],
  ]);
}
