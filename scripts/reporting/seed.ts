/** The runner loads this before each test file. It gives every property the seed of the run. */
import * as fc from 'fast-check';

const runs = process.env['N3X_PROPERTY_RUNS'];
fc.configureGlobal({
  seed: Number(process.env['N3X_SEED'] ?? 1),
  ...(runs === undefined ? {} : { numRuns: Number(runs) }),
});
