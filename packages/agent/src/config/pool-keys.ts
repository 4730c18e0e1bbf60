/**
 * Schemas for the types of storage pools, and for the keys that only one type has. `pool-types.ts` of the volumes has
 * their drivers.
 */
import { z } from 'zod';

/** The characters that lvm(8) allows in names. A leading dash would be an option. */
const thinPool = z
  .string()
  .regex(/^[\w+][\w+.-]{0,47}\/[\w+][\w+.-]{0,47}$/, 'write the volume group and its thin pool, for example "vg0/vms"');

/** The characters that zfs(8) allows in names, except the space: udev would split a link there. */
const dataset = z
  .string()
  .max(160)
  .regex(/^[A-Za-z][\w.:-]*(?:\/[\w:-][\w.:-]*)*$/, 'write the name of a ZFS file system, for example "tank/vms"');

const cephName = z
  .string()
  .regex(
    /^\w[\w.-]{0,63}$/,
    'this is not a valid Ceph name: write letters, digits, ".", "_" or "-", for example "vms"',
  );

/** The table of one pool: the `common` keys, its `type`, and the keys of that type. */
export function poolTable<Common extends z.ZodRawShape>(common: Common) {
  return z.discriminatedUnion('type', [
    // Files in the pool's directory.
    z.strictObject({ ...common, type: z.literal('directory').default('directory') }),
    z.strictObject({ ...common, type: z.literal('lvm-thin'), thin_pool: thinPool }),
    z.strictObject({ ...common, type: z.literal('zfs'), dataset }),
    // Files in the pool's directory, which DRBD mirrors to a second host.
    z.strictObject({ ...common, type: z.literal('drbd') }),
    // Images in a pool of Ceph.
    z.strictObject({
      ...common,
      type: z.literal('rbd'),
      ceph_pool: cephName,
      ceph_user: cephName.default('admin'),
      ceph_config: z
        .string()
        .regex(/^\/[^\0]{1,1023}$/, 'write the whole path, for example "/etc/ceph/ceph.conf"')
        .optional(),
    }),
  ]);
}

/** The `type` of a pool, and the keys of that type. */
export type PoolKeys = z.infer<ReturnType<typeof poolTable<Record<never, never>>>>;
