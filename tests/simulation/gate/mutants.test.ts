/** Every planted bug still fits the sources. The nightly suite searches for them. */
import { stripTypeScriptTypes } from 'node:module';
import { MUTATIONS } from '@n3x/sim/mutations/mutants';
import { rewritten } from '@n3x/sim/mutations/rewrite';
import t from 'tap';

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
