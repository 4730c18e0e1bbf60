/** Images as text for people. */
import type { ImageView } from '@n3x/core/api/image-routes';
import { formatAge } from '../sdk/texts/age.ts';
import { formatBytes } from '../sdk/texts/memory.ts';
import { printable } from '../sdk/texts/printable.ts';
import type { Paint } from '../terminal/terminal.ts';
import { type Column, renderFields, renderTable } from './table.ts';

const MIB = 1_048_576;

function stateText({ state }: ImageView, paint: Paint): string {
  return state === 'pending' ? state : paint(state === 'ready' ? 'good' : 'bad', state);
}

function hostText({ host, pool, isWhole, reachable, progress, problem }: ImageView['hosts'][number]): string {
  const work =
    progress === null ? 'waiting' : `${progress.step}${progress.bytes ? ` ${formatBytes(progress.bytes)}` : ''}`;
  const notes = [`pool ${pool}`, !reachable && 'unreachable', !isWhole && printable(problem ?? work)];
  return `${host} (${notes.filter(Boolean).join(', ')})`;
}

/** What an image is, in a few words. Empty while that is not known. */
export function contentText({ content }: ImageView): string {
  if (content === null) return '';
  const data = formatBytes(Math.min(content.bytes, content.usedMib * MIB));
  return `${content.type === 'iso' ? 'ISO' : 'disk'} of ${formatBytes(content.bytes)} with ${data} of data`;
}

/** A table of images. */
export function imageTable(items: readonly ImageView[], paint: Paint, nowMs: number, wide: boolean): string {
  const columns: Column<ImageView>[] = [
    { head: 'NAME', cell: ({ name }) => name },
    { head: 'STATE', cell: (image) => stateText(image, paint) },
    { head: 'TYPE', cell: ({ content }) => content?.type ?? '-' },
    { head: 'SIZE', cell: ({ content }) => (content === null ? '-' : formatBytes(content.bytes)) },
    { head: 'COPIES', cell: ({ hosts }) => String(hosts.filter(({ isWhole }) => isWhole).length) },
    { head: 'AGE', cell: ({ createdAtMs }) => formatAge(createdAtMs, nowMs) },
    { head: 'SHA256', wide: true, cell: ({ content }) => content?.sha256 ?? '-' },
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
    ['SHA-256', content?.sha256 ?? ''],
    ['Content', contentText(image)],
    ['System', printable(content?.system ?? '')],
    ['Hosts', hosts.map(hostText).join(', ')],
    ['Needed by', neededBy.join(', ')],
  ]);
}
