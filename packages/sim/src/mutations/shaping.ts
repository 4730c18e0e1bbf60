/** Planted bugs of shaping between hosts. */
import type { Mutation } from './mutation.ts';

const SHAPING = { workload: 'shaping', profile: 'default', budget: 40 } as const;

/** The planted bugs of shaping. */
export const SHAPING_MUTATIONS: readonly Mutation[] = [
  {
    ...{ name: 'restart-shapes-again', summary: 'a new daemon gives the shaping of its host the whole time again' },
    ...SHAPING,
    rewrites: [{ find: 'this.#ranMs ?? Number.NEGATIVE_INFINITY', replace: 'this.#ranMs ?? nowMs' }],
  },
  {
    ...{ name: 'shaping-hidden-early', summary: 'a shaping counts as ended before its host has heard of that' },
    ...SHAPING,
    rewrites: [{ find: "if (shape.step === 'failed') tx.put(rest);", replace: 'if (shape.step) tx.put(rest);' }],
  },
];
