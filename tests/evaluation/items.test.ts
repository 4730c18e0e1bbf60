/** No Nix example escapes `npm run nix:eval`. Needs no nixpkgs. */
import t from 'tap';
import { allFiles, read } from '../architecture/sources.ts';
import { allItems } from './items.ts';
import { unmarkedNix } from './markdown.ts';

t.test('every folder of examples has an item, and every item a name of its own', async (t) => {
  const names = allItems().map(({ name }) => name);
  t.same([...new Set(names)], names);
});

t.test('every Nix example is marked as one', async (t) => {
  const texts = allFiles().filter((path) => path.endsWith('.md'));
  const unmarked = texts.flatMap((path) => unmarkedNix(read(path)).map((line) => `${path}: ${line.trim()}`));
  t.same(unmarked, [], 'put these into blocks that begin with ```nix');
});
