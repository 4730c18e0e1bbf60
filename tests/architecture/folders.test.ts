/** The folders of n3xd import each other in one direction only, at every depth. */
import { globSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import t from 'tap';

const SOURCE = join(import.meta.dirname, '../../packages/agent/src');

/** Each level may import the levels before it. Folders of one level do not know each other. */
const LEVELS = [
  ['base'],
  ['config', 'nix', 'secrets'],
  ['http', 'transport', 'drivers'],
  ['store', 'access', 'backups', 'views'],
  ['audit', 'recovery', 'observe', 'netboot', 'installer'],
  ['api'],
  ['daemon'],
  ['main.ts'],
];

type Import = readonly [from: string, to: string];

/** All imports between source files, also those of types. */
function readImports(): Import[] {
  return globSync('**/*.ts', { cwd: SOURCE })
    .filter((file) => !/\.test\.ts$|(^|\/)test-[^/]+\.ts$/.test(file))
    .flatMap((file) =>
      [...readFileSync(join(SOURCE, file), 'utf8').matchAll(/(?:from |import\(|^import )'(\.[^']+\.ts)'/gm)].map(
        ([, path = '']): Import => [file, join(dirname(file), path)],
      ),
    );
}

/** The two neighbours that an import connects: folders, or the files that lie directly in their common folder. */
function neighbours([from, to]: Import): Import {
  const a = [...from.split('/').slice(0, -1), '*'];
  const b = [...to.split('/').slice(0, -1), '*'];
  const depth = a.findIndex((name, at) => name !== b[at]) + 1;
  return [a.slice(0, depth).join('/'), b.slice(0, depth).join('/')];
}

/** The imports that are part of a cycle of folders. */
function inCycles(imports: readonly Import[]): Import[] {
  const edges = Map.groupBy(imports.map(neighbours), ([from]) => from);
  return imports.filter((one) => {
    const [from, to] = neighbours(one);
    const reached = new Set([to]);
    for (const folder of reached) for (const [, next] of edges.get(folder) ?? []) reached.add(next);
    return from !== to && reached.has(from);
  });
}

t.test('no folders import each other', async (t) => {
  const imports = readImports();
  t.ok(imports.length > 500, 'the imports were found');
  t.same(inCycles(imports), []);
});

t.test('a folder imports only the levels below it', async (t) => {
  const top = (file: string) => file.split('/')[0] ?? '';
  const level = (file: string) => LEVELS.findIndex((names) => names.includes(top(file)));
  t.same(
    globSync('*', { cwd: SOURCE }).filter((name) => level(name) < 0 && !name.endsWith('.test.ts')),
    [],
  );
  t.same(
    readImports().filter(([from, to]) => top(from) !== top(to) && level(to) >= level(from)),
    [],
  );
});

t.test('the rule finds cycles of neighbours, of a folder with its parent, and of three', async (t) => {
  t.equal(
    inCycles([
      ['a/x/1.ts', 'b/1.ts'],
      ['b/2.ts', 'a/y/1.ts'],
    ]).length,
    2,
  );
  t.equal(
    inCycles([
      ['a/1.ts', 'a/x/1.ts'],
      ['a/x/2.ts', 'a/2.ts'],
    ]).length,
    2,
  );
  t.equal(
    inCycles([
      ['a/1.ts', 'b/1.ts'],
      ['b/1.ts', 'c/1.ts'],
      ['c/1.ts', 'a/2.ts'],
    ]).length,
    3,
  );
  t.same(
    inCycles([
      ['a/1.ts', 'a/x/1.ts'],
      ['a/x/1.ts', 'a/x/2.ts'],
      ['a/x/2.ts', 'b/1.ts'],
    ]),
    [],
  );
});
