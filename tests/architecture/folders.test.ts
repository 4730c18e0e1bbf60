/** The folders of n3xd and n3xctl import each other in one direction only, at every depth. */
import { globSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import t from 'tap';

const PACKAGES = join(import.meta.dirname, '../../packages');

/** Each level may import the levels before it. Folders of one level do not know each other. */
const LEVELS = {
  'agent/src': [
    ['base'],
    ['config', 'nix', 'secrets'],
    ['http', 'transport', 'drivers'],
    ['store', 'access', 'backups', 'views'],
    ['migrations'],
    ['audit', 'recovery', 'observe', 'netboot', 'installer', 'single-files', 'follow', 'deploy', 'merge'],
    ['api'],
    ['daemon'],
    ['main.ts'],
  ],
  'cli/src': [
    ['sdk'],
    ['terminal'],
    ['contexts'],
    ['output'],
    ['invocation'],
    ['wait', 'ui'],
    ['verbs', 'tofu'],
    ['completion'],
    ['commands'],
    ['program.ts'],
    ['main.ts', 'compiled.mjs', 'testing'],
  ],
  'cli/src/sdk': [
    ['errors', 'operations', 'texts', 'manual'],
    ['client', 'requests'],
  ],
};

type Import = readonly [from: string, to: string];

/** All imports between source files, also those of types. */
function readImports(source: string): Import[] {
  return globSync('**/*.ts', { cwd: source })
    .filter((file) => !/\.test\.ts$|(^|\/)test-[^/]+\.ts$/.test(file))
    .flatMap((file) =>
      [...readFileSync(join(source, file), 'utf8').matchAll(/(?:from |import\(\s*|^import )'(\.[^']+\.ts)'/gm)].map(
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

for (const [folder, levels] of Object.entries(LEVELS)) {
  const source = join(PACKAGES, folder);
  const imports = readImports(source);

  t.test(`${folder}: no folders import each other`, async (t) => {
    t.ok(imports.length > globSync('**/*.ts', { cwd: source }).length, 'the imports were found');
    t.same(inCycles(imports), []);
  });

  t.test(`${folder}: a folder imports only the levels below it`, async (t) => {
    const top = (file: string) => file.split('/')[0] ?? '';
    const level = (file: string) => levels.findIndex((names) => names.includes(top(file)));
    t.same(
      globSync('*', { cwd: source }).filter((name) => level(name) < 0 && !name.endsWith('.test.ts')),
      [],
    );
    t.same(
      imports.filter(([from, to]) => top(from) !== top(to) && level(to) >= level(from)),
      [],
    );
  });
}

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
