/**
 * A claim is something that only one running guest of a cluster may have: a MAC, a static address, or a place that it
 * writes to. See `docs/internals/decisions/claims.md`.
 */
import { z } from 'zod';
import { vmNameSchema } from './vm-name.ts';

/** Maximum number of MACs that are recorded for a guest. */
export const MACS_MAX = 16;
/** Maximum number of claims that a user can declare shared for one VM. */
export const SHARED_CLAIMS_MAX = 64;

/** The MACs of a guest, without those on user networking. */
export const guestMacsSchema = z.array(z.string().regex(/^[0-9a-f]{2}(?::[0-9a-f]{2}){5}$/)).max(MACS_MAX);

/** One claim. */
export const claimSchema = z.strictObject({
  /** `share`: a folder in `microvm.shares`. `folder`: a device of the cluster that is a folder. */
  type: z.enum(['mac', 'address', 'image', 'share', 'folder']),
  /** The MAC, the address, the absolute path, or the name of the device. */
  id: z.string().max(255),
  /** Set for a path that is not on shared storage. The same path on another host is another place. */
  hostId: z.int().min(1).optional(),
});
/** One claim. */
export type Claim = z.infer<typeof claimSchema>;

/** The claims that a user has declared shared, each as its `claimKey`. */
export const sharedClaimsSchema = z.array(z.string().max(264)).min(1).max(SHARED_CLAIMS_MAX);

/** The VM that a restore, an import or a clone was made from. For a copy of a copy, `uid` is that of the first original. */
export const copyOfSchema = z.strictObject({ name: vmNameSchema, uid: z.string().max(64) });

/** Maximum number of unmanaged guests that a host reports. */
export const UNMANAGED_MAX = 64;

/** The microVMs that run on a host, and that n3x does not manage. */
export const unmanagedGuestsSchema = z
  .array(z.strictObject({ name: z.string().max(128), macs: guestMacsSchema }))
  .max(UNMANAGED_MAX);

/** A guest that n3x has handed back and that still runs: its claims, and what tells its twins. */
export const releasedGuestSchema = z.strictObject({
  name: vmNameSchema,
  claims: z.array(claimSchema),
  /** The uid of its first original. */
  uid: z.string(),
  /** Its block in a user's flake. */
  block: z.string().optional(),
});
/** A guest that n3x has handed back. */
export type ReleasedGuest = z.infer<typeof releasedGuestSchema>;
