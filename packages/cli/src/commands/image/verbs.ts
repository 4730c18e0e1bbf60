/**
 * Implements `n3xctl image create`, `list`, `show` and `delete`. The catalogue is n3x's list of vendors' images, with
 * entries like `ubuntu/24.04`.
 */

import { existsSync } from 'node:fs';
import { resolve } from 'node:path';
import type { ImageView } from '@n3x/core/api/image-routes';
import type { ImageSource } from '@n3x/core/model/image/image';
import { type CatalogueEntry, IMAGE_CATALOGUE } from '@n3x/core/model/image/image-catalogue';
import { localImageName } from '@n3x/core/model/image/image-names';
import type { Context } from '../../invocation/context.ts';
import { CONSISTENCY_TEXTS, contentText, imageDetails, imageTable } from '../../output/image-text.ts';
import { type Column, renderTable } from '../../output/table.ts';
import { UsageError } from '../../sdk/errors/usage-error.ts';
import { CATALOGUE_ENTRY, IMAGE_SYSTEMS, parseDigest, urlOf } from '../../sdk/requests/image-source.ts';
import { DEFAULT_PROJECT, vmNameIn } from '../../sdk/requests/project-name.ts';
import { printable } from '../../sdk/texts/printable.ts';
import { readingVerbs, showList } from '../../verbs/listing.ts';
import { waitForImage } from '../../wait/image-wait.ts';
import { uploadImage } from './upload.ts';

interface CreateFlags {
  readonly sha256?: string;
  readonly arch?: keyof typeof IMAGE_SYSTEMS;
  readonly raw?: true;
  readonly fromVm?: string;
  readonly volume?: string;
  readonly snapshot?: string;
  readonly quiesce?: boolean;
  readonly host?: string;
  readonly pool?: string;
  readonly wait?: boolean;
}

/** Returns the project in a VM's full name, which is `PROJECT.NAME` or, in the default project, only `NAME`. */
function projectOfVm(vm: string): string {
  return vm.includes('.') ? vm.slice(0, vm.indexOf('.')) : DEFAULT_PROJECT;
}

/** Returns an image's full name, with its project. A catalogue entry like `ubuntu/24.04` becomes `ubuntu-24-04`. */
function fullImageName(context: Pick<Context, 'project'>, text: string): string {
  return vmNameIn(context.project, CATALOGUE_ENTRY.test(text) ? localImageName(text) : text);
}

/** Interprets `text` as a URL, a local file to upload, or a catalogue entry. An existing file wins over an entry. */
function sourceOf(context: Context, text: string, digest: string | undefined): ImageSource {
  const sha256 = parseDigest(digest);
  if (text.includes('://')) return { type: 'url', url: urlOf(text), sha256 };
  if (!CATALOGUE_ENTRY.test(text) || existsSync(resolve(context.terminal.cwd, text))) return { type: 'upload', sha256 };
  if (sha256 !== undefined) throw new UsageError(`${text} is checked against its vendor's sums: leave --sha256 out`);
  return { type: 'catalogue', entry: text };
}

/** Returns the VM's disk that `--from-vm` and its related flags select as the source. Undefined without `--from-vm`. */
function vmDiskSource(context: Context, sourceArg: string | undefined, flags: CreateFlags): ImageSource | undefined {
  const { fromVm, volume, snapshot, quiesce } = flags;
  if (fromVm === undefined) {
    if ((volume ?? snapshot ?? quiesce) === undefined) return undefined;
    throw new UsageError('--volume, --snapshot and --quiesce are for the disk of a VM: give --from-vm too');
  }
  if (sourceArg !== undefined) throw new UsageError('--from-vm is the source of the image: leave the URL or file out');
  return { type: 'vm', vm: vmNameIn(context.project, fromVm), volume, snapshot, quiesce };
}

/** `image create NAME [SOURCE]`. */
export async function create(
  context: Context,
  [nameArg = '', sourceArg]: readonly string[],
  flags: CreateFlags,
): Promise<void> {
  context.refuseStale();
  const disk = vmDiskSource(context, sourceArg, flags);
  // A catalogue entry is both name and source. Any other name needs a source, and must not contain a slash.
  if (!CATALOGUE_ENTRY.test(nameArg) && ((sourceArg ?? disk) === undefined || nameArg.includes('/'))) {
    throw new UsageError(
      'an image needs a name, and then a URL, a file or --from-vm',
      'n3xctl image create NAME SOURCE',
    );
  }
  const { arch, raw, host, pool, wait } = flags;
  // With `--from-vm`, a name without a project gets the VM's project instead of the current one.
  const name = fullImageName(disk?.type === 'vm' ? { project: projectOfVm(disk.vm) } : context, nameArg);
  const from = sourceArg ?? nameArg;
  const source = disk ?? sourceOf(context, from, flags.sha256);
  const request = { host, pool, system: arch && IMAGE_SYSTEMS[arch], format: raw && ('raw' as const) };
  let image: ImageView;
  if (source.type === 'upload')
    image = await uploadImage(context, { ...request, name, from, sha256: source.sha256, wait });
  else {
    const answer = await context.call('createImage', { params: { name }, body: { ...request, source } });
    context.showNotes(answer);
    image = wait ? await waitForImage(context, answer.image) : answer.image;
    // For an image from a VM, `moment` describes when the disk was captured. Its note is a warning about that capture.
    if (image.moment?.note !== undefined) context.warn([printable(image.moment.note)]);
  }
  const moment = image.moment?.consistency === 'running' ? `, taken ${CONSISTENCY_TEXTS.running}` : '';
  const result =
    image.state === 'ready' ? `ready, ${contentText(image)}${moment}` : `accepted, see: n3xctl image show ${name}`;
  await context.show(image, { names: [name], text: () => `image ${name}: ${result}\n` });
}

export async function list(
  context: Context,
  _: readonly string[],
  { allProjects, catalogue }: { readonly allProjects?: true; readonly catalogue?: true },
): Promise<void> {
  if (catalogue) {
    const columns: Column<CatalogueEntry>[] = [
      { head: 'NAME', cell: ({ name }) => name },
      { head: 'URL', cell: ({ url }) => url },
    ];
    const text = () => renderTable(columns, IMAGE_CATALOGUE, false);
    return await context.show({ items: IMAGE_CATALOGUE }, { names: IMAGE_CATALOGUE.map(({ name }) => name), text });
  }
  const query = { ...context.consistency, ...(allProjects ? {} : { project: context.project }) };
  await showList(context, await context.call('listImages', { query }), { name: ({ name }) => name, table: imageTable });
}

const reading = readingVerbs({
  kind: 'image',
  all: (client, read) => client.call('listImages', read),
  one: (client, read) => client.call('getImage', read),
  table: imageTable,
  details: imageDetails,
});

/** `image show NAME`. */
export function show(context: Context, [name = '']: readonly string[]): Promise<void> {
  return reading.show(context, [fullImageName(context, name)], {});
}

/** `image delete NAME`. */
export async function remove(context: Context, [nameArg = '']: readonly string[]): Promise<void> {
  context.refuseStale();
  const name = fullImageName(context, nameArg);
  const answer = await context.call('deleteImage', { params: { name }, query: {} });
  await context.show({ name, ...answer }, { names: [name], text: () => `image ${name}: deleted\n` });
}
