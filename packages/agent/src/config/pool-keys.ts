/** The types of pools, and the keys that only one type has. drivers/pools/pool-types.ts has their drivers. */
import { z } from 'zod';

/** The table of one pool: the `common` keys, its `type`, and the keys of that type. */
export function poolTable<Common extends z.ZodRawShape>(common: Common) {
  return z.discriminatedUnion('type', [
    // Files in the pool's directory.
    z.strictObject({ ...common, type: z.literal('directory').default('directory') }),
  ]);
}

/** The `type` of a pool, and the keys of that type. */
export type PoolKeys = z.infer<ReturnType<typeof poolTable<Record<never, never>>>>;
