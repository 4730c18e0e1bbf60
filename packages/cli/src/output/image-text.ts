/** Images as text for people. */
import type { ImageView } from '@n3x/core/api/image-routes';
import { formatAge } from '../sdk/texts/age.ts';
import { formatBytes } from '../sdk/texts/memory.ts';
import { printable } from '../sdk/texts/printable.ts';
import type { Paint } from '../terminal/terminal.ts';
import { type Column, renderFields, renderTable } from './table.ts';

const MIB = 1_048_576;
/** When the disk of a VM was taken for an image. */
export const CONSISTENCY_TEXTS = {
  stopped: 'while the VM was stopped',
  running: 'while the VM ran, as after a power cut',
  quiesced: 'while the guest had frozen its file systems',
} as const;

function stateText({ state }: ImageView, paint: Paint): string {
  return state === 'pending' ? state : paint(state === 'ready' ? 'good' : 'bad', state);
}

/** Describes one host's copy of the image. An incomplete copy shows its problem or its progress. */
function hostText({ host, pool, isWhole, reachable, progress, problem }: ImageView['hosts'][number]): string {
  const work =
    progress === null ? 'waiting' : `${progress.step}${progress.bytes ? ` ${formatBytes(progress.bytes)}` : ''}`;
  const notes = [`pool ${pool}`, !reachable && 'unreachable', !isWhole && printable(problem ?? work)];
  return `${host} (${notes.filter(Boolean).join(', ')})`;
}

/**
 * The image's digest. Empty for an image that was taken from a VM's disk, because there is no original file to compare
 * it with.
 */
function sha256Text({ content, moment }: ImageView): string {
  return moment === undefined ? (content?.sha256 ?? '') : '';
}

/** For an image from a VM: says what state the guest was in when the disk was captured. */
function momentText({ moment }: ImageView): string {
  if (moment === undefined) return '';
  return `${CONSISTENCY_TEXTS[moment.consistency]}${moment.note === undefined ? '' : `; ${printable(moment.note)}`}`;
}

/** For an image from a VM: formats that VM's hardware as flags of `vm create`. */
function machineText({ machine: all }: ImageView): string {
  if (all === undefined) return '';
  const { firmware, tpm, os, machine, diskBus, nic } = all;
  return printable(
    `--firmware ${firmware}${tpm ? ' --tpm' : ''} --os ${os} --machine ${machine} --disk-bus ${diskBus} --nic ${nic}`,
  );
}

/** What an image is, in a few words. Empty while that is not known. */
export function contentText({ content }: ImageView): string {
  if (content === null) return '';
  const data = formatBytes(Math.min(content.bytes, content.usedMib * MIB));
  return `${content.type === 'iso' ? 'ISO' : 'disk'} of ${formatBytes(content.bytes)} with ${data} of data`;
}

export function imageTable(items: readonly ImageView[], paint: Paint, nowMs: number, wide: boolean): string {
  const columns: Column<ImageView>[] = [
    { head: 'NAME', cell: ({ name }) => name },
    { head: 'STATE', cell: (image) => stateText(image, paint) },
    { head: 'TYPE', cell: ({ content }) => content?.type ?? '-' },
    { head: 'SIZE', cell: ({ content }) => (content === null ? '-' : formatBytes(content.bytes)) },
    { head: 'COPIES', cell: ({ hosts }) => String(hosts.filter(({ isWhole }) => isWhole).length) },
    { head: 'AGE', cell: ({ createdAtMs }) => formatAge(createdAtMs, nowMs) },
    { head: 'SHA256', wide: true, cell: (image) => sha256Text(image) || '-' },
    { head: 'SOURCE', cell: ({ source }) => printable(source) },
  ];
  return renderTable(columns, items, wide);
}

/** Everything about an image. */
export function imageDetails(image: ImageView, paint: Paint, nowMs: number): string {
  const { name, id, message, source, content, hosts, neededBy, createdAtMs } = image;
  return renderFields([
    ['Name', `${name} (${id})`],
    ['State', `${stateText(image, paint)}${message && `: ${printable(message)}`}`],
    ['Source', `${printable(source)}, ${formatAge(createdAtMs, nowMs)} ago`],
    ['Format', printable(content?.format ?? '')],
    ['SHA-256', sha256Text(image)],
    ['Content', contentText(image)],
    ['System', printable(content?.system ?? '')],
    ['Taken', momentText(image)],
    ['Machine', machineText(image)],
    ['Hosts', hosts.map(hostText).join(', ')],
    ['Backups', image.backups?.length === 0 ? 'none yet' : (image.backups?.join(', ') ?? '')],
    ['Needed by', neededBy.join(', ')],
  ]);
}
