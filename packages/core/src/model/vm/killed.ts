/** A stop that had to kill the guest. For its file systems, that is like a power cut. */
import { z } from 'zod';

/** A stop that had to kill. */
export const killedSchema = z.strictObject({
  /** `timeout`: the guest was asked, and did not shut down. `unasked`: its runner has no way to ask. */
  cause: z.enum(['timeout', 'unasked']),
  /** The time limit of the stop, in seconds. */
  seconds: z.int().min(0),
  /** The process, to tell one such stop from the next. */
  pid: z.int(),
});
/** A stop that had to kill. */
export type Killed = z.infer<typeof killedSchema>;
