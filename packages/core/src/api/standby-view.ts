/** The standby hosts of a VM, as clients see them. */
import { z } from 'zod';

/** The standby hosts of a VM. */
export const standbyViewSchema = z.object({
  /** Reachable hosts that hold its runner. */
  ready: z.array(z.string()),
  /** The standby hosts that are not ready. `message` is written to follow the host's name. */
  others: z.array(
    z.object({ host: z.string(), state: z.enum(['copying', 'failed', 'unreachable']), message: z.string() }),
  ),
  /** Why no host is ready, in one line. Null when one is. */
  warning: z.string().nullable(),
});
/** The standby hosts of a VM. */
export type StandbyView = z.infer<typeof standbyViewSchema>;
