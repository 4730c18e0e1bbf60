/** Why a host is of no use although the leader hears it. */
import { z } from 'zod';

/** `disk`: it cannot store the log. `link`: the log does not reach it. */
export const hostTroubleSchema = z.enum(['disk', 'link']);
/** Why a host does not keep up with the log. */
export type HostTrouble = z.infer<typeof hostTroubleSchema>;
