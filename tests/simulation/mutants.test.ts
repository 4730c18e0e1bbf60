/**
 * Every checker bites: planted bugs are found within their budgets of seeds. A fixed part of them is searched for here;
 * `N3X_PLANTED=1/1` asks for all, which takes half an hour.
 */
import { stripTypeScriptTypes } from 'node:module';
import { chooseMutants, parsePart, partOf, searchMutant, USUAL_PART } from '@n3x/sim/commands/mutants';
import { MUTATIONS } from '@n3x/sim/mutations/mutants';
import { rewritten } from '@n3x/sim/mutations/rewrite';
import t from 'tap';

t.setTimeout(30 * 60_000);

/** These break the three conditions of a failover with data, so every part searches for them. */
const ALWAYS = ['any-named-replica-used', 'max-loss-ignored', 'failover-within-lease'];

const [part, parts] = parsePart(process.env['N3X_PLANTED'] ?? USUAL_PART);

t.test('there are many, each with a unique name', async (t) => {
  t.ok(MUTATIONS.length >= 45, `${MUTATIONS.length} planted bugs`);
  t.equal(new Set(MUTATIONS.map(({ name }) => name)).size, MUTATIONS.length);
  t.same(
    MUTATIONS.filter(({ make, rewrites = [] }) => make === undefined && rewrites.length === 0).map(({ name }) => name),
    [],
  );
});

t.test('each edit has its one place in the sources, and leaves a program', async (t) => {
  for (const { name, rewrites = [] } of MUTATIONS) {
    t.doesNotThrow(() => {
      for (const text of rewritten(rewrites).values()) stripTypeScriptTypes(text);
    }, name);
  }
});

const chosen = [...partOf(MUTATIONS, part, parts), ...chooseMutants(ALWAYS)];
for (const mutation of new Set(chosen)) {
  t.test(mutation.name, async (t) => {
    const { rules, seeds } = await searchMutant(mutation, 1);
    t.not(seeds[0], null, `${mutation.summary}: found within ${mutation.budget} seeds`);
    t.comment(`${seeds[0]} seeds: ${rules.join()}`);
  });
}
