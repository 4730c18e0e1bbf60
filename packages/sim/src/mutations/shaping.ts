/** Planted bugs of shaping between hosts. */
import { bug, type Mutation } from './mutation.ts';

const SHAPING = { workload: 'shaping', profile: 'default', budget: 40 } as const;

/** The planted bugs of shaping. */
export const SHAPING_MUTATIONS: readonly Mutation[] = [
  bug('restart-shapes-again', 'a new daemon gives the shaping of its host the whole time again', SHAPING, {
    find: 'this.#ranMs ?? Number.NEGATIVE_INFINITY',
    replace: 'this.#ranMs ?? nowMs',
  }),
  bug('shaping-hidden-early', 'a shaping counts as ended before its host has heard of that', SHAPING, {
    find: "if (shape.step === 'failed') tx.put(rest);",
    replace: 'if (shape.step) tx.put(rest);',
  }),
];
