/** Projects. A project groups VMs, has its own names for them, and sets quotas for them. */
import { z } from 'zod';
import { collectionMarkSchema } from '../collection/collection.ts';
import { shownUrl } from '../image/image-names.ts';
import { annotationsSchema, attributeSchema, flakeRefSchema, nameSchema } from '../names.ts';
import { strategySchema } from '../placement/placement.ts';
import { maxRetained } from '../snapshot/retention.ts';
import type { Snapshot } from '../snapshot/snapshot.ts';
import { type Vm, type VmSpec, vmResources } from '../vm/vm.ts';
import { DEFAULT_PROJECT, projectNameSchema } from '../vm/vm-name.ts';
import { DEFAULT_RETENTION } from '../volume/protection.ts';
import type { StoredVolume, VmVolume } from '../volume/volume.ts';

/**
 * Resources with quotas. `diskMib` is the total size of all volumes, with or without a VM, and of the data in images.
 * `snapshotMib` is the maximum space that snapshots can take.
 */
export const QUOTA_RESOURCES = ['vcpu', 'memoryMib', 'diskMib', 'vms', 'snapshotMib'] as const;
export type QuotaResource = (typeof QUOTA_RESOURCES)[number];

/** An amount of each resource. */
export type Amounts = Readonly<Record<QuotaResource, number>>;

/** Maximum number of projects of a cluster. */
export const PROJECTS_MAX = 1024;

const amountSchema = z.int().min(0).max(Number.MAX_SAFE_INTEGER);

/** The quota of one resource. Absent fields mean no guarantee or no maximum. */
export const quotaSchema = z
  .strictObject({
    /** Amount that other projects' VMs can never take from this project's running VMs. */
    guaranteed: amountSchema.optional(),
    /** The maximum that the project may use, whether its VMs run or not. */
    maximum: amountSchema.optional(),
  })
  .refine(
    ({ guaranteed = 0, maximum = Number.MAX_SAFE_INTEGER }) => guaranteed <= maximum,
    'the guarantee exceeds the maximum',
  );
/** The quota of one resource. */
export type Quota = z.infer<typeof quotaSchema>;

/** The quotas of a project. An absent resource has no quota. */
export const quotasSchema = z.strictObject({
  vcpu: quotaSchema.optional(),
  memoryMib: quotaSchema.optional(),
  diskMib: quotaSchema.optional(),
  vms: quotaSchema.optional(),
  /** Snapshots can have only a maximum, and no guarantee. */
  snapshotMib: quotaSchema.optional(),
});
/** The quotas of a project. */
export type Quotas = z.infer<typeof quotasSchema>;

const quotaChangeSchema = z.strictObject({
  guaranteed: amountSchema.nullable().optional(),
  maximum: amountSchema.nullable().optional(),
});

/** Changes of quotas: a number sets a quota, null removes it, and all others stay. */
export const quotaChangesSchema = z.strictObject({
  vcpu: quotaChangeSchema.optional(),
  memoryMib: quotaChangeSchema.optional(),
  diskMib: quotaChangeSchema.optional(),
  vms: quotaChangeSchema.optional(),
  snapshotMib: quotaChangeSchema.optional(),
});
export type QuotaChanges = z.infer<typeof quotaChangesSchema>;

/** Maximum number of sources, of networks and of images that a project approves. */
export const APPROVED_MAX = 64;

const sourceSchema = z.string().refine((text) => {
  const [ref, attribute = 'all', ...rest] = text.split('#');
  return rest.length === 0 && flakeRefSchema.safeParse(ref).success && attributeSchema.safeParse(attribute).success;
}, 'a source is a flake reference without spaces or quotes, and optionally #ATTRIBUTE');

/**
 * The URL of an approved image. Everybody in the project can read it, so it has no user or password. A URL that ends in
 * `?...` matches any query.
 */
export const approvedImageSchema = z
  .string()
  .max(4096)
  .refine(
    (url) => /^https?:\/\/[!-~]+$/.test(url) && url === shownUrl(url),
    'write the URL of an image without its user and password, and with ?... in the place of its query',
  );

/** The flakes, networks and images that users may give to a project's VMs without the role `privileged`. */
export const approvedSchema = z.strictObject({
  /** `REF` for all outputs of a flake, `REF#ATTRIBUTE` for one. */
  sources: z.array(sourceSchema).max(APPROVED_MAX).default([]),
  networks: z.array(nameSchema).max(APPROVED_MAX).default([]),
  /** URLs that hosts may download as images. Unlike a source, that runs nothing on a host. */
  images: z.array(approvedImageSchema).max(APPROVED_MAX).optional(),
});
/** What a project approves. */
export type Approved = z.infer<typeof approvedSchema>;

/** A project. The project `default` exists even without a record. */
export const projectSchema = z.strictObject({
  kind: z.literal('project'),
  name: projectNameSchema,
  modifiedIndex: z.int(),
  createdAtMs: z.number(),
  /** Absent if an early release created it. */
  createdIndex: z.int().min(1).optional(),
  quotas: quotasSchema,
  /** Placement strategy of VMs that do not name one. Default: the cluster's strategy. */
  strategy: strategySchema.optional(),
  /** Absent when it approves nothing. */
  approved: approvedSchema.optional(),
  /** Absent when there are none. */
  annotations: annotationsSchema.optional(),
  /** Absent unless `n3xctl apply` manages it. */
  collection: collectionMarkSchema.optional(),
});
export type Project = z.infer<typeof projectSchema>;

/** The project `default` as it is until somebody changes it. */
export function untouchedDefault(createdAtMs: number): Project {
  return { kind: 'project', name: DEFAULT_PROJECT, modifiedIndex: 0, createdAtMs, quotas: {} };
}

/** Zero of every resource. */
export const NO_AMOUNTS: Amounts = { vcpu: 0, memoryMib: 0, diskMib: 0, vms: 0, snapshotMib: 0 };

/** Returns the current total size of a VM's volumes, in MiB. They may have grown beyond the sizes in its spec. */
function currentVolumesMib({ volumes }: Vm): number {
  return volumes === undefined ? 0 : volumes.reduce((sum, { sizeMib }) => sum + sizeMib, 0);
}

/** Total size of the volumes in a spec, in MiB. */
function specVolumesMib({ source }: Pick<VmSpec, 'source'>): number {
  if (source.kind !== 'inline') return 0;
  let sum = 0;
  for (const { sizeMib } of source.volumes) sum += sizeMib;
  return sum;
}

/**
 * How much of its project's quotas a VM uses, from its creation until it is deleted, running or not. A VM that was
 * stopped for exceeding a quota counts with the size in its spec, because it stays stopped until its real size fits.
 * Snapshots are counted separately.
 */
export function quotaUse(vm: Vm): Amounts {
  const { vcpu, memoryMib } = vm.overQuota === undefined ? vmResources(vm) : vm.spec;
  return { vcpu, memoryMib, diskMib: Math.max(specVolumesMib(vm.spec), currentVolumesMib(vm)), vms: 1, snapshotMib: 0 };
}

/** How much of its project's quotas a new VM uses at first. */
export function specUse(spec: VmSpec): Amounts {
  return { vcpu: spec.vcpu, memoryMib: spec.memoryMib, diskMib: specVolumesMib(spec), vms: 1, snapshotMib: 0 };
}

/**
 * Returns the MiB of quota that a volume uses. A volume that is being deleted uses none, so that a lost host cannot
 * hold up a project.
 */
export function volumeUse(volume: VmVolume | StoredVolume): number {
  return 'deleting' in volume && volume.deleting === true ? 0 : volume.sizeMib;
}

/**
 * Returns the MiB of quota that a volume's scheduled snapshots can use: its full size for each retained snapshot, and
 * for the next one.
 */
export function scheduleUse(volume: VmVolume | StoredVolume): number {
  const { protection } = volume;
  if (protection?.snapshotSeconds === undefined) return 0;
  return volumeUse(volume) * (maxRetained(protection.retention ?? DEFAULT_RETENTION) + 1);
}

/**
 * Returns the MiB of quota that a manual or scheduled snapshot uses: its size once the guest has overwritten
 * everything. Other snapshots, and failed ones, use none.
 */
export function snapshotUse({ purpose, failure, parts }: Snapshot): number {
  if (failure !== undefined || (purpose !== 'user' && purpose !== 'schedule')) return 0;
  return parts.reduce((sum, { sizeMib }) => sum + sizeMib, 0);
}
