/** Settings of V8 for programs that simulate. They change the speed of a run, and never its result. */
import { setFlagsFromString } from 'node:v8';

/** Size in MiB of each half of the young generation. Node.js defaults to 16. */
const HALF_MIB = 64;

const FLAGS = [
  // Nearly all objects become garbage a few virtual seconds later. So the less often the collector runs, the fewer
  // objects it must copy. This costs a few hundred MiB of memory.
  `--max-semi-space-size=${HALF_MIB}`,
  `--min-semi-space-size=${HALF_MIB}`,
  // Messages, inputs and records have many shapes. Beyond four, V8 would look up each field in a hash table.
  '--max-valid-polymorphic-map-count=32',
  // Much code is warm and little is hot. Larger machine code only takes longer to compile.
  '--no-turbo-loop-peeling',
  '--no-turboshaft-loop-unrolling',
  // Each change of V8's guess about an object's lifetime would discard compiled code.
  '--no-allocation-site-pretenuring',
];

/** Tunes V8 for simulations. Call it before the first run. */
export function tuneEngine(): void {
  for (const flag of FLAGS) setFlagsFromString(flag);
}
