/** These planted bugs break the three conditions of a failover with data. The nightly suite searches for all others too. */
import { chooseMutants } from '@n3x/sim/commands/mutants';
import t from 'tap';
import { finds } from './finds.ts';

t.setTimeout(30 * 60_000);

for (const mutation of chooseMutants(['any-named-replica-used', 'max-loss-ignored', 'failover-within-lease'])) {
  t.test(mutation.name, (t) => finds(t, mutation));
}
