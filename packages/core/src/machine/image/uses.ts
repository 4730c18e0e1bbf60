/** Finds the VMs and sets that need an image, and checks whether the image suits that use. */

import { ERROR_CODES } from '../../base/errors.ts';
import { IMAGES_MAX, type Image, type ImageSource, imageNameFor, imageState } from '../../model/image/image.ts';
import { isCatalogueRef, shownUrl } from '../../model/image/image-names.ts';
import { type ImageUse, neededImages } from '../../model/image/image-uses.ts';
import { formatSizeMib } from '../../model/quantity.ts';
import { projectOf, vmNameSchema } from '../../model/vm/vm-name.ts';
import type { ClusterState } from '../state/state.ts';
import { limitReached, no, notFound, type Verdict } from '../verdict.ts';

const MIB = 1_048_576;

/** The image that the spec of the VM or set `owner` calls `ref`. */
export function imageOf(state: ClusterState, owner: string, ref: string): Image | undefined {
  return state.table('image').get(imageNameFor(owner, ref));
}

/** The images of a project. */
export function imagesIn(state: ClusterState, project: string): Image[] {
  return [...state.table('image').all()].filter(({ name }) => projectOf(name) === project);
}

/** The names of the sets and VMs that need an image. */
export function usersOf(state: ClusterState, name: string): string[] {
  const sets = [...state.table('vmset').all()].filter((set) =>
    neededImages(set).some(({ ref }) => imageNameFor(set.name, ref) === name),
  );
  return [...sets.map((set) => set.name), ...[...state.indexes.images.neededBy(name)].sort()];
}

/** Describes the source of an image, without any credentials. */
export function sourceText({ source }: Pick<Image, 'source'>): string {
  if (source.type === 'vm') return `VM ${source.vm}${source.volume === undefined ? '' : `, volume ${source.volume}`}`;
  return source.type === 'url' ? shownUrl(source.url) : source.type === 'catalogue' ? source.entry : 'upload';
}

/** Returns the arguments of `image create` for a source. */
export function sourceWords(source: ImageSource): string {
  if (source.type !== 'vm') return source.type === 'catalogue' ? source.entry : source.type === 'url' ? 'URL' : 'FILE';
  const volume = source.volume === undefined ? '' : ` --volume ${source.volume}`;
  const snapshot = source.snapshot === undefined ? '' : ` --snapshot ${source.snapshot}`;
  const quiesce = source.quiesce === undefined ? '' : ` --${source.quiesce ? '' : 'no-'}quiesce`;
  return `--from-vm ${source.vm}${volume}${snapshot}${quiesce}`;
}

/** Why an image has failed or is lost, with advice for the user. The string is worded to follow the image's name. */
export function imageTroubleText(image: Image): string | undefined {
  const { name, source, failure } = image;
  const again = `\`n3xctl image create ${name} ${sourceWords(source)}\``;
  if (failure !== undefined) return `has failed: ${failure}. To try again: ${again}`;
  if (imageState(image) !== 'lost') return undefined;
  const [backup] = image.backups ?? [];
  return backup === undefined
    ? `is on no host any more: bring its disk back, or run ${again}`
    : `is on no host any more, and comes back from backup target ${backup.target} once a host has room for it`;
}

/** Why an image does not suit a use, as far as its content is known. An ISO may be a disk, as on a USB stick. */
export function mismatchOf({ name, content, system }: Image, { volume }: ImageUse): string | undefined {
  const imageSystem = system ?? content?.system ?? 'x86_64-linux';
  if (imageSystem !== 'x86_64-linux') {
    return `image ${name} is for ${imageSystem}, and VMs from images are x86_64-linux: use the image for amd64`;
  }
  if (content === undefined) return undefined;
  // A use without a volume is a CD-ROM.
  if (volume === undefined) {
    return content.type === 'iso'
      ? undefined
      : `image ${name} is a disk, and a CD-ROM needs an ISO: use it with --image`;
  }
  if (volume.sizeMib * MIB >= content.bytes) return undefined;
  const minSize = formatSizeMib(Math.ceil(content.bytes / MIB));
  return `volume ${volume.name} has ${formatSizeMib(volume.sizeMib)}, less than its image ${name}: create it with ${minSize} or more`;
}

/** Why a project cannot have one more image. */
export function countRefusal(state: ClusterState, project: string): Verdict | undefined {
  if (imagesIn(state, project).length < IMAGES_MAX) return undefined;
  return limitReached(`project ${project}`, IMAGES_MAX, 'images');
}

/** Whether using `ref` adds an image from the catalogue: the project lacks that image, or its download has failed. */
export function isAddedByUse(state: ClusterState, owner: string, ref: string): boolean {
  if (!isCatalogueRef(ref)) return false;
  const image = imageOf(state, owner, ref);
  return image === undefined ? vmNameSchema.safeParse(imageNameFor(owner, ref)).success : image.failure !== undefined;
}

function useRefusal(state: ClusterState, owner: string, use: ImageUse): Verdict | undefined {
  const { ref } = use;
  const image = imageOf(state, owner, ref);
  if (isAddedByUse(state, owner, ref)) return image === undefined ? countRefusal(state, projectOf(owner)) : undefined;
  if (image === undefined) return notFound('image', imageNameFor(owner, ref));
  const trouble = imageTroubleText(image);
  const why = trouble === undefined ? mismatchOf(image, use) : `image ${image.name} ${trouble}`;
  return why === undefined ? undefined : no(ERROR_CODES.refused, why, { name: owner, image: image.name });
}

/** Why the VM or set `owner` cannot begin to need these images; undefined when it can. */
export function imageRefusal(state: ClusterState, owner: string, uses: readonly ImageUse[]): Verdict | undefined {
  return uses.map((use) => useRefusal(state, owner, use)).find(Boolean);
}
