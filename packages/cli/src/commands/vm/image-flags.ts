/**
 * Resolves the images in the flags of a VM. `--image` and `--iso` also accept local files, which are first uploaded as
 * images.
 */

import { createHash } from 'node:crypto';
import { createReadStream, existsSync } from 'node:fs';
import { basename, resolve } from 'node:path';
import type { ImageView } from '@n3x/core/api/image-routes';
import type { VmCreateRequest, VmView } from '@n3x/core/api/schemas';
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { localImageName } from '@n3x/core/model/image/image-names';
import type { Context } from '../../invocation/context.ts';
import { CommandFailure } from '../../output/error-report.ts';
import { reasonOf } from '../../sdk/errors/file-error.ts';
import { UsageError } from '../../sdk/errors/usage-error.ts';
import { enlargeDisk } from '../../sdk/requests/boot.ts';
import { nameOfFile } from '../../sdk/requests/image-source.ts';
import { DEFAULT_PROJECT, nameInProject, vmNameIn } from '../../sdk/requests/project-name.ts';
import type { VmFlags } from '../../sdk/requests/vm-request.ts';
import { uploadImage } from '../image/upload.ts';

/** Matches the name of an image, or an entry of the catalogue. Anything else may be a path. */
const IMAGE_REF = /^[^./]*$|^[a-z][a-z0-9-]*\/\d[\d.]*$/;
/** Matches `PROJECT.IMAGE`, unless the last part is the extension of an image file. */
const WITH_PROJECT = /^[a-z][a-z0-9-]*\.(?!(?:iso|img|raw|qcow2|vmdk|vdi|vhdx?|ova|xz|gz|zst|bz2)$)[a-z][a-z0-9-]*$/;

/**
 * Replaces the file paths in the flags by image names. Returns the new flags, and a map from each such name to its
 * file. Throws `UsageError`.
 */
export function replaceImagePaths<Flags extends VmFlags>(
  { terminal }: Context,
  vm: string,
  flags: Flags,
): [Flags, Map<string, string>] {
  const files = new Map<string, string>();
  // Removes the project from `PROJECT.IMAGE`. Throws unless it is the VM's project.
  const nameInVmProject = (flag: string, text: string): string => {
    const name = nameInProject(text);
    if (vmNameIn(DEFAULT_PROJECT, text) === inProjectOf(vm, name)) return name;
    throw new UsageError(
      `${flag}: ${text} is not in the project of ${vm}, and projects do not share images: add it there with \`n3xctl image create\``,
    );
  };
  // Returns the image name for a flag's value. A local file is also recorded in `files`.
  const imageNameFor = (flag: string, text: string): string => {
    if (text.includes('://')) throw new UsageError(`${flag} takes no URL: first run \`n3xctl image create NAME URL\``);
    if (IMAGE_REF.test(text)) return text;
    const path = resolve(terminal.cwd, text);
    const name = nameOfFile(basename(text));
    if (!existsSync(path) && WITH_PROJECT.test(text)) return nameInVmProject(flag, text);
    if (!existsSync(path))
      throw new UsageError(`${flag}: there is no file ${text}: name a file, or one of \`n3xctl image list\``);
    if ((files.get(name) ?? path) !== path)
      throw new UsageError(`${flag}: two files would become the image ${name}: rename one`);
    files.set(name, path);
    return name;
  };
  // Removes the project from the `image=` of a `--volume` value.
  const resolveVolumeImage = (text: string) =>
    text.replace(/(?<=(?:^|,)image=)[^,]+/, (one) => (WITH_PROJECT.test(one) ? nameInVmProject('--volume', one) : one));
  const { image, iso, volume } = flags;
  return [
    {
      ...flags,
      ...(image && { image: imageNameFor('--image', image) }),
      ...(volume && { volume: volume.map(resolveVolumeImage) }),
      ...(iso && { iso: iso.map((one) => imageNameFor('--iso', one)) }),
    },
    files,
  ];
}

/** Prefixes the image's name with the VM's project, if the VM's name has one. */
function inProjectOf(vm: string, image: string): string {
  return vm.slice(0, vm.length - nameInProject(vm).length) + image;
}

/**
 * Uploads the files as images of the VM's project. Throws first if the spec's boot settings are invalid. Each file's
 * digest is sent too, so that the same file is uploaded only once.
 */
export async function uploadFiles(
  context: Context,
  vm: string,
  { source }: VmView['spec'],
  files: ReadonlyMap<string, string>,
): Promise<void> {
  const { bootProblem } = await import('@n3x/core/model/vm/boot-rules');
  const problem = source.kind === 'inline' ? bootProblem(source) : undefined;
  if (problem !== undefined) throw new UsageError(`VM ${vm}: ${problem}`);
  for (const [image, from] of files) {
    const hash = createHash('sha256');
    const name = inProjectOf(vm, image);
    try {
      for await (const piece of createReadStream(from, { signal: context.terminal.interrupted })) hash.update(piece);
    } catch (error) {
      throw new UsageError(`cannot read ${from}: ${reasonOf(error)}`);
    }
    await uploadImage(context, { name, from, sha256: hash.digest('hex') }).catch((cause: unknown) => {
      if (!(cause instanceof N3xError) || cause.code !== ERROR_CODES.conflict) throw cause;
      const hint = `give ${image} in place of the file to use that image. Or add ${basename(from)} with \`n3xctl image create NAME FILE\`, and give that name`;
      throw new CommandFailure(cause.code, cause.message, { hint, cause });
    });
    context.note(`note: ${basename(from)} is the image ${name}, which stays until \`n3xctl image delete ${name}\``);
  }
}

/** Fetches the image `ref` from the VM's project. Returns undefined if it does not exist yet. */
export async function findImage(context: Context, vm: string, ref: string): Promise<ImageView | undefined> {
  const params = { name: inProjectOf(vm, localImageName(ref)) };
  return await context.call('getImage', { params, query: { consistency: 'linearizable' } }).catch((error: unknown) => {
    // The create request will then add the image from the catalogue, or fail with advice.
    const isUnknown =
      error instanceof N3xError && (error.code === ERROR_CODES.notFound || error.code === ERROR_CODES.invalid);
    if (!isUnknown) throw error;
    return undefined;
  });
}

/** Enlarges a disk of the default size, if its image needs more. */
export function fitDisk({ spec: { source } }: VmCreateRequest, flags: VmFlags, image: ImageView | undefined): void {
  const disk = source.kind === 'inline' ? source.volumes?.[0] : undefined;
  if (disk?.image !== undefined) enlargeDisk(disk, flags, image?.content?.bytes);
}
