/** The limits of a thread that runs a planted bug. */
import type { ResourceLimits } from 'node:worker_threads';

/** A run with 1,000 hosts takes more than 4 GiB, which is the most that V8 gives to a heap by default. */
export const THREAD_LIMITS: ResourceLimits = { maxOldGenerationSizeMb: 12_000 };
