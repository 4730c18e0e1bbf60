/** Every item has passed `npm run nix:eval` with its current sources. Needs no nixpkgs. */
import t from 'tap';
import { allItems } from '../items.ts';
import { changed, fingerprints } from '../record.ts';

t.test('what has changed was evaluated with a whole nixpkgs', async (t) => {
  t.same(
    changed(fingerprints(allItems())),
    [],
    'run `npm run nix:eval -- --changed`, and commit tests/evaluation/passed.json: see docs/internals/evaluation.md',
  );
});
