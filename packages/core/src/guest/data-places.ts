/** Reads from a guest's configuration where it keeps data. Nix only lists the facts, and this file judges them. */

import { z } from 'zod';
import { nixString } from '../base/nix-text.ts';
import { START_ARGUMENTS_SCRIPT } from '../model/move/live.ts';
import type { VmSpec } from '../model/vm/vm.ts';
import { type DataPlace, dataPlacesSchema, isOnDisk, UNKNOWN_PLACE } from '../model/volume/data-place.ts';
import { withRole } from '../model/volume/place-role.ts';
import { SECRETS_DISK } from './secrets.ts';

/** Flags of the hypervisors, and parts of their values, that give a guest a file or a device of its host. */
const DISK_FLAGS =
  'drive blockdev hd[a-d] virtfs fsdev pflash tpmdev disk rwdisk block b pmem (rw-)?pmem-device fs shared-dir tpm vfio'.split(
    ' ',
  );
const DISK_VALUES = ['nvdimm', 'virtio-pmem', 'vfio-', 'usb-host', 'vhost-user-(blk|scsi)', 'vhost-scsi'];

/**
 * A Nix function of `config.microvm`. The size of an image and its mount point have no default, so they may be undefined.
 * The result names no files of the store, because templates of runners must not differ by them.
 */
export const LIST_PLACES = `microvm:
    let
      tried = value: let result = builtins.tryEval value; in if result.success then result.value else null;
      text = value: if value == null then null else builtins.unsafeDiscardStringContext (toString value);
      isStored = path: builtins.substring 0 11 (toString path) == "/nix/store/";
      matches = pattern: word: builtins.match pattern (text word) != null;
      hypervisor = microvm.hypervisor or "qemu";
      hasDisk = word: matches "--?(${DISK_FLAGS.join('|')})([= ].*)?" word || matches ".*(${DISK_VALUES.join('|')}).*" word
        || (hypervisor == "cloud-hypervisor" && matches "--(user-)?device([= ].*)?" word);
      isListed = drive: let path = drive.path_on_host or ""; in isStored path || builtins.any (one: one.image == path) microvm.volumes;
      unlisted = {
        "\${hypervisor}.extraArgs" = builtins.any hasDisk (microvm.\${hypervisor}.extraArgs or [ ]);
        "firecracker.extraConfig" = hypervisor == "firecracker" && !builtins.all isListed (microvm.firecracker.extraConfig.drives or [ ]);
        extraArgsScript = microvm.extraArgsScript or null != null && text microvm.extraArgsScript != ${nixString(START_ARGUMENTS_SCRIPT)};
      };
      script = builtins.filter builtins.isString (builtins.split "\\n" (text (microvm.preStart or "")));
    in
    {
      images = map (one: {
        path = text one.image;
        mountPoint = text (tried (one.mountPoint or null));
        readOnly = one.readOnly or false;
        size = if one.autoCreate or true && one.mkfsExtraArgs or [ ] == [ ] then tried (one.size or null) else null;
        fsType = one.fsType or "ext4";
        label = one.label or null;
        format = one.imageType or "raw";
      } // (if one.autoCreate or true && one.mkfsExtraArgs or [ ] != [ ] then { customSize = tried (one.size or null); } else { })
      ) (builtins.filter (one: !isStored one.image) microvm.volumes);
      shares = map (one: {
        path = if isStored one.source then "/nix/store" else text one.source;
        mountPoint = text (tried (one.mountPoint or null));
        readOnly = one.readOnly or false;
      }) microvm.shares;
      others = map (one: "\${one.bus}:\${one.path}") (microvm.devices or [ ])
        ++ map (name: "microvm.\${name}") (builtins.filter (name: unlisted.\${name}) (builtins.attrNames unlisted));
      overlay = text (microvm.writableStoreOverlay or null);
      script = builtins.filter (line: builtins.match "[[:space:]]*(#.*)?" line == null) script;
    }`;

const shareSchema = z.object({ path: z.string(), mountPoint: z.string().nullable(), readOnly: z.boolean() });
const imageSchema = shareSchema.extend({
  size: z.int().nullable(),
  customSize: z.int().nullish(),
  fsType: z.string(),
  label: z.string().nullable(),
  format: z.string(),
});
const listSchema = z.object({
  images: z.array(imageSchema),
  shares: z.array(shareSchema),
  others: z.array(z.string()),
  overlay: z.string().nullable(),
  script: z.array(z.string()),
});
type Listed = z.infer<typeof listSchema>;

function normalised(path: string): string {
  const parts: string[] = [];
  for (const part of path.split('/')) {
    if (part === '..') parts.pop();
    else if (part !== '' && part !== '.') parts.push(part);
  }
  return `/${parts.join('/')}`;
}

/** The paths of a place that a configuration spells as `given`. A runner works in `directory`. */
function placePaths(given: string, directory: string): Pick<DataPlace, 'path' | 'fullPath'> {
  const base = `${normalised(directory)}/`;
  const fullPath = normalised(given.startsWith('/') ? given : `${base}${given}`);
  if (!fullPath.startsWith(base)) return { path: fullPath };
  return { path: fullPath.slice(base.length), ...(given.startsWith('/') && { fullPath }) };
}

function placeOf(type: 'image' | 'share', { path, mountPoint, readOnly }: z.infer<typeof shareSchema>): DataPlace {
  const isReadOnly = readOnly || path === '/nix/store';
  return { type, path, ...(mountPoint && { mountPoint }), ...(isReadOnly && { readOnly: true }) };
}

/** Whether a line of a script has a word with `*` that may match a file's name. */
function hasGlobFor(line: string, name: string): boolean {
  return line.split(/[\s/;]+/).some((word) => {
    const parts = word.split('*');
    return parts.length > 1 && name.startsWith(parts[0] ?? '') && name.endsWith(parts.at(-1) ?? '');
  });
}

/** A script that deletes or replaces an image would do that to the link to its volume. */
function imageObstacle(image: z.infer<typeof imageSchema>, { script, overlay }: Listed): DataPlace['obstacle'] {
  const name = image.path.split('/').at(-1) ?? '';
  const isRemoval = (line: string) => /^\s*(?:\S*\/)?rm\s/.test(line);
  const lines = script.filter((line) => line.includes(name) || (isRemoval(line) && hasGlobFor(line, name)));
  if (lines.length === 0) return image.format === 'raw' ? undefined : 'format';
  const isDeleted = lines.some(isRemoval);
  return isDeleted && overlay !== null && image.mountPoint === overlay ? 'scratch' : 'script';
}

function imageOf(image: z.infer<typeof imageSchema>, listed: Listed): DataPlace {
  const { size, customSize, fsType, label } = image;
  const obstacle = imageObstacle(image, listed);
  return {
    ...placeOf('image', image),
    ...(size !== null && size > 0 && { sizeMib: size }),
    ...(customSize != null && customSize > 0 && { customSizeMib: customSize }),
    fsType,
    ...(label && { label }),
    ...(obstacle && { obstacle }),
  };
}

/** The places in a result of {@link LIST_PLACES}, with their paths as given. The unknown place if it cannot be read. */
export function readPlaces(result: unknown): DataPlace[] {
  const listed = listSchema.safeParse(result).data;
  if (listed === undefined) return [UNKNOWN_PLACE];
  return [
    ...listed.images.filter(({ path }) => path !== SECRETS_DISK).map((one) => imageOf(one, listed)),
    ...listed.shares.map((one) => placeOf('share', one)),
    ...listed.others.map((path) => ({ type: 'other' as const, path })),
  ];
}

/** These places for a VM in `directory`, without the images that n3x has declared for the volumes of its spec. */
export function locatePlaces(places: readonly DataPlace[], directory: string, { source }: VmSpec): DataPlace[] {
  const own = source.kind === 'inline' ? source.volumes.map(({ name }) => `${name}.img`) : [];
  const name = directory.split('/').at(-1) ?? '';
  const located = places
    .filter(({ path }) => !own.includes(path))
    .map(({ fullPath, role: _role, ...place }) =>
      isOnDisk(place) ? withRole({ ...place, ...placePaths(fullPath ?? place.path, directory) }, name) : place,
    )
    // A folder may be shared twice. Then its writable use counts.
    .sort((a, b) => Number(a.readOnly ?? false) - Number(b.readOnly ?? false));
  const distinct = located.filter((place, at) => located.findIndex(({ path }) => path === place.path) === at);
  return dataPlacesSchema.safeParse(distinct).data ?? [UNKNOWN_PLACE];
}
