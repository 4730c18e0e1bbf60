/** The reasons why a host counts as unreachable although its messages reach the leader. */
import { z } from 'zod';

/** `disk`: it cannot store the log. `link`: the log does not reach it. `load`: its n3xd gets too little processor time. */
export const hostTroubleSchema = z.enum(['disk', 'link', 'load']);
/** Why a host does not keep up with the log. */
export type HostTrouble = z.infer<typeof hostTroubleSchema>;
