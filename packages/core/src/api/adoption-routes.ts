/** Routes for microVMs and leftovers that n3x finds on hosts; `routes.ts` joins them with all others. */

import { z } from 'zod';
import { attributeSchema, flakeRefSchema, nameSchema } from '../model/names.ts';
import { failoverSchema } from '../model/vm/vm.ts';
import { vmNameSchema } from '../model/vm/vm-name.ts';
import { PLACES_MAX, placePathSchema } from '../model/volume/data-place.ts';
import { routeTable } from './route.ts';
import { CHANGE, READ } from './route-errors.ts';
import { changeQuerySchema, vmChangeResponseSchema } from './schemas.ts';
import { SLOW } from './slow-work.ts';

const nameParams = z.strictObject({ name: nameSchema });

/** A microVM on a host that belongs to no VM of this cluster. */
export const foundVmSchema = z.object({
  name: z.string(),
  /**
   * `foreign`: somebody else made it, or n3x has released it (stopped managing it). `declarative`: it belongs to the
   * host's own NixOS configuration and is left alone. `remains`: it has no runner, so it is no longer a microVM.
   */
  kind: z.enum(['foreign', 'declarative', 'remains']),
  /** Process id of its hypervisor; null when it is not running. */
  pid: z.int().nullable(),
  /** The flake it was built from, as its own files say; null when they do not. */
  flake: z.string().nullable(),
  /** Whether `vm adopt` can take it over. */
  adoptable: z.boolean(),
  /** Why `vm adopt` cannot take it over; empty when it can. */
  reason: z.string(),
  /** Describes its owner, if n3x made it for another cluster or another host. */
  leftBy: z.string().optional(),
});
/** A microVM on a host that belongs to no VM of this cluster. */
export type FoundVmView = z.infer<typeof foundVmSchema>;

/** An orphan: something that a deleted microVM left behind on a host. */
export const orphanSchema = z.object({
  /** `unit` is a systemd unit, and `root` is a Nix GC root. */
  kind: z.enum(['process', 'unit', 'unitSettings', 'interface', 'root', 'directory', 'image']),
  /** Its name: a path, a unit, an interface or a process id. */
  what: z.string(),
  /** Why it has no owner. */
  why: z.string(),
  /** Whether n3x made it, as far as can be told. Anything else is removed only with consent. */
  ours: z.boolean(),
});
/** Something that a deleted microVM left behind on a host. */
export type OrphanView = z.infer<typeof orphanSchema>;

/** A volume on this host that belongs to another cluster or to another host. */
export const leftVolumeSchema = z.object({
  /** Its pool and directory. Pass this name to `clean` to delete it. */
  what: z.string(),
  /** Its name within its VM, if the volume records one. */
  name: z.string().optional(),
  usedBytes: z.int(),
  /** A description of its owner. */
  leftBy: z.string(),
  /** The microVM on this host that uses it. */
  usedBy: z.string().optional(),
});
/** A volume on this host that belongs to another cluster or to another host. */
export type LeftVolumeView = z.infer<typeof leftVolumeSchema>;

/** Files that n3x did not make, and kept when it removed a VM or a volume from a host. */
export const setAsideSchema = z.object({
  /** Pass this name, or `path`, to `clean` to delete the files. */
  what: z.string(),
  /** The former VM, or the id of the volume, snapshot or image. */
  owner: z.string(),
  path: z.string(),
  usedBytes: z.int(),
  /** Set if not all of it was measured. */
  mayBeLarger: z.literal(true).optional(),
  /** Set for a file system that is still mounted in the VM's directory. n3x never deletes it. */
  isMounted: z.literal(true).optional(),
});
/** Files that n3x did not make, and kept when it removed a VM or a volume from a host. */
export type SetAsideView = z.infer<typeof setAsideSchema>;

/** Result of a cleanup. */
export const cleanedSchema = z.object({
  cleaned: z.array(orphanSchema),
  failed: z.array(z.object({ orphan: orphanSchema, message: z.string() })),
});

/** Error codes of requests that only the host itself can answer. */
const HOST_ERRORS = ['N3X_NOT_FOUND', 'N3X_UNREACHABLE', 'N3X_DRIVER'] as const;

const oldCopySchema = z.object({
  uid: z.string(),
  name: z.string(),
  vm: z.string().nullable(),
  /** The host that has the volume now. */
  movedTo: z.string(),
  dataMib: z.int(),
});
/** The image that a moved volume has left on its former host. */
export type OldCopyView = z.infer<typeof oldCopySchema>;

/** The routes by operation id. */
export const ADOPTION_ROUTES = routeTable('hosts', {
  listFound: {
    method: 'GET',
    path: '/v1/hosts/:name/found',
    summary: 'List microVMs on a host that n3x does not manage',
    access: { action: 'read', resource: 'host', verb: 'get' },
    params: nameParams,
    answer: { type: 'json', schema: z.object({ host: z.string(), items: z.array(foundVmSchema) }) },
    errors: [...READ, ...HOST_ERRORS],
  },
  listOrphans: {
    method: 'GET',
    path: '/v1/hosts/:name/orphans',
    slow: SLOW.scan,
    summary: 'List what deleted microVMs left behind on a host',
    description:
      'Finds processes, units, interfaces, GC roots, directories and images without an owner. Changes nothing.',
    access: { action: 'read', resource: 'host', verb: 'get' },
    params: nameParams,
    answer: {
      type: 'json',
      schema: z.object({
        host: z.string(),
        items: z.array(orphanSchema),
        /** Volumes of another cluster or host, or that the cluster has forgotten. */
        left: z.array(leftVolumeSchema),
        /**
         * Files that n3x did not make, and kept when it removed a VM or a volume. Lists the newest 1,000; absent when
         * there are none.
         */
        setAside: z.array(setAsideSchema).optional(),
        /** The images that moved volumes have left here. n3x deletes them by itself. Absent when there are none. */
        oldCopies: z.array(oldCopySchema).optional(),
        /** Pools that have failed, and may hold more; absent when there are none. */
        failedPools: z.array(z.string()).optional(),
      }),
    },
    errors: [...READ, ...HOST_ERRORS],
  },
  cleanOrphans: {
    method: 'POST',
    path: '/v1/hosts/:name/orphans/clean',
    slow: SLOW.removal,
    summary: 'Remove what deleted microVMs left behind on a host',
    description:
      'Skips anything that has an owner by now, and anything that n3x did not make, unless `all` is set. Data that was set aside, and leftovers of another cluster or another host, are removed only when `left` names them; such a request removes nothing else.',
    access: { action: 'govern', resource: 'host', verb: 'clean' },
    params: nameParams,
    body: z.strictObject({
      /** Also removes orphans that n3x did not make. */
      all: z.boolean().default(false),
      /**
       * Removes only these leftovers, with their data: microVMs and set-aside files by name, volumes as `default/v5-0`.
       */
      left: z.array(z.string().min(1).max(256)).min(1).max(64).optional(),
    }),
    answer: { type: 'json', schema: cleanedSchema.extend({ host: z.string() }) },
    errors: [...READ, ...HOST_ERRORS],
  },
  adoptVm: {
    method: 'POST',
    path: '/v1/hosts/:name/adopt',
    slow: SLOW.evaluation,
    summary: 'Take over a running microVM of this host without touching its process',
    description: 'The microVM becomes a VM on this host. Repeat an interrupted request to continue it.',
    access: { action: 'govern', resource: 'host', verb: 'adopt' },
    params: nameParams,
    body: z.strictObject({
      vm: vmNameSchema,
      /** The flake that defines it. Default: the content of its file `flake`. */
      flake: flakeRefSchema.optional(),
      /** Its configuration, or a host that has it in `microvm.vms`. Default: its own name, or else this host's. */
      attribute: attributeSchema.optional(),
      /**
       * What happens to the VM when its host is lost. Default: `stay`, since n3x does not know what data the microVM
       * keeps on this host.
       */
      failover: z.enum([...failoverSchema.options, 'off']).optional(),
    }),
    answer: { type: 'json', schema: vmChangeResponseSchema },
    errors: [...CHANGE, ...HOST_ERRORS],
  },
  adoptVolumes: {
    method: 'POST',
    path: '/v1/vms/:name/adopt-volumes',
    slow: SLOW.measurement,
    tag: 'vms',
    summary: 'Turn the images and shares of a VM into volumes',
    description:
      "Takes over the guest's own images and folders where they lie, or only `paths`. The host restarts the guest only to copy " +
      'an image into another `pool`. The VM has `volumeTransfer` meanwhile, and `transferFailure` if its data stays as it was.',
    access: { action: 'write', resource: 'vm', verb: 'update' },
    params: z.strictObject({ name: vmNameSchema }),
    body: z.strictObject({
      /** Paths on the host, or mount points in the guest. */
      paths: z.array(placePathSchema).min(1).max(PLACES_MAX).optional(),
      pool: nameSchema.optional(),
      /**
       * `shared`: the host or another guest also uses these folders, so they keep the VM on its host. `exclusive`: they move
       * with the VM. Default: only a folder that may be the host's is shared.
       */
      use: z.enum(['shared', 'exclusive']).optional(),
    }),
    answer: { type: 'json', schema: vmChangeResponseSchema },
    errors: [...CHANGE, ...HOST_ERRORS, 'N3X_VERSION'],
  },
  releaseVm: {
    method: 'POST',
    path: '/v1/vms/:name/release',
    tag: 'vms',
    summary: 'Stop managing a VM, and leave it running on its host',
    description:
      'n3x forgets the VM. Its process and files stay on the host as a plain microvm.nix microVM. ' +
      'Volumes for its own images and shares go back into its directory first, which restarts the guest. If that or a start of the guest takes long, the error has `isTransferring`: repeat the request.',
    access: { action: 'govern', resource: 'vm', verb: 'release' },
    params: z.strictObject({ name: vmNameSchema }),
    query: changeQuerySchema,
    answer: { type: 'json', schema: vmChangeResponseSchema.omit({ vm: true }) },
    errors: [...CHANGE, ...HOST_ERRORS],
  },
});
