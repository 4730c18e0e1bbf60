/**
 * A new kind of object needs a folder or file of its own in each layer, and a line in each of a few lists. This adds a made-up
 * one to a copy of the sources, and uses it. The copy also gets made-up fields of a VM, because its type check takes long.
 */
import { execFile } from 'node:child_process';
import { cp, glob, mkdir, mkdtemp, readdir, readFile, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import t from 'tap';

const ROOT = resolve(import.meta.dirname, '..', '..');
const OWN = join(import.meta.dirname, 'new-kind');
const run = promisify(execFile);

/** The lists: what is added in front of a text of each file, and the import that it needs. */
const LISTS: readonly { readonly file: string; readonly to: string; readonly add: string; readonly from: string }[] = [
  {
    file: 'packages/core/src/model/object-kinds.ts',
    to: '  lock: namedKind(',
    add: '  gadget: namedKind(gadgetSchema),\n',
    from: './gadget/gadget.ts',
  },
  { file: 'packages/core/src/machine/kinds.ts', to: 'LOCK,', add: 'GADGET, ', from: './gadget/kind.ts' },
  {
    file: 'packages/core/src/api/routes.ts',
    to: '  ...LOCK_ROUTES,',
    add: '  ...GADGET_ROUTES,\n',
    from: './gadget-routes.ts',
  },
  {
    file: 'packages/agent/src/api/router.ts',
    to: '  ...LOCK_HANDLERS,',
    add: '  ...GADGET_HANDLERS,\n',
    from: './handlers/gadgets.ts',
  },
  { file: 'packages/cli/src/commands/tree.ts', to: 'addLocks,', add: 'addGadgets, ', from: './gadget/tree.ts' },
];

/** Its reconciler is one more file, and one more line. */
const WORKER = {
  file: 'packages/core/src/loop/workers.ts',
  to: '  VmWorker,',
  add: '  GadgetWorker,\n',
  from: '../host/gadgets/worker.ts',
};

const SPEC = { file: 'packages/core/src/model/vm/vm.ts', to: '    labels: labelsSchema' };
/** Lines without an import: the kind's view and fate, the three places of the field `colour`, and a field without its row. */
const LINES = [
  { file: 'packages/agent/src/views/object-view.ts', to: '  mirror:', add: '  gadget: AS_STORED,\n' },
  {
    file: 'packages/core/src/machine/merge/fates.ts',
    to: '  mirror:',
    add: "  gadget: { noun: 'gadget', bring: 'missed' },\n",
  },
  { ...SPEC, add: "    colour: since(9, 'refuse', z.string().optional()),\n" },
  {
    file: 'packages/core/src/model/vm/fields/table.ts',
    to: '  cpu:',
    add: "  colour: { ...BUILT, clone: leftOutAs('the colour') },\n",
  },
  {
    file: 'packages/cli/src/sdk/requests/vm-flags.ts',
    to: "    flag('--hypervisor",
    add: "    flag('--colour <name>', 'its colour').sets('spec', 'colour', one(verbatim)),\n",
  },
  { ...SPEC, add: "    forgotten: since(9, 'refuse', z.string().optional()),\n" },
];

const copy = await mkdtemp(join(tmpdir(), 'n3x-new-kind-'));
t.teardown(() => rm(copy, { recursive: true }));

t.before(async () => {
  for (const name of ['package.json', 'packages', 'scripts']) {
    const filter = (path: string) => !/\/(dist|sim)(\/|$)/.test(path.slice(ROOT.length));
    await cp(join(ROOT, name), join(copy, name), { recursive: true, verbatimSymlinks: true, filter });
  }
  const modules = join(copy, 'node_modules');
  await mkdir(join(modules, '@n3x'), { recursive: true });
  for (const name of ['agent', 'cli', 'core', 'serve'])
    await symlink(join(copy, 'packages', name), join(modules, '@n3x', name));
  for (const name of await readdir(join(ROOT, 'node_modules'))) {
    if (name !== '@n3x') await symlink(join(ROOT, 'node_modules', name), join(modules, name));
  }
  for await (const path of glob('**/*.txt', { cwd: OWN })) {
    await cp(join(OWN, path), join(copy, path.slice(0, -'.txt'.length)), { recursive: true });
  }
});

t.test('a new kind of object touches at most five files that are there, and its reconciler one', async (t) => {
  for (const { file, to, add, from } of [...LISTS, WORKER]) {
    const parts = (await readFile(join(copy, file), 'utf8')).split(to);
    t.equal(parts.length, 2, `${file} has one such list`);
    const name = /\b(gadgetSchema|addGadgets|GadgetWorker|GADGET\w*)\b/.exec(add)?.[0];
    const text = parts.join(`${add}${to}`).replace(/^import /m, `import { ${name} } from '${from}';\nimport `);
    await writeFile(join(copy, file), text);
  }
});

t.test(
  'its view and its fate in a merge are one line each, and a field of a VM needs its schema and two rows',
  async (t) => {
    for (const { file, to, add } of LINES) {
      const parts = (await readFile(join(copy, file), 'utf8')).split(to);
      t.equal(parts.length, 2, `${file} has one such place`);
      await writeFile(join(copy, file), parts.join(`${add}${to}`));
    }
  },
);

t.test('the sources with it are right, and it can be used', async (t) => {
  const options = { cwd: copy, env: { ...process.env, N3X_SOURCES: '1' } };
  await run('node', ['--no-warnings', 'scripts/operations.ts'], options);
  const configuration = {
    extends: join(ROOT, 'tsconfig.json'),
    compilerOptions: { noEmit: true },
    include: ['packages/*/src/**/*.ts'],
    // The page needs the types of a browser.
    exclude: ['**/*.test.ts', 'packages/web'],
  };
  await writeFile(join(copy, 'tsconfig.json'), JSON.stringify(configuration));
  const types = await run('tsc', ['-p', join(copy, 'tsconfig.json')], options).catch(
    (error: { stdout: string }) => error,
  );
  t.match(
    types.stdout,
    /^\S+vm\/fields\/table\.ts\S+ error TS2741: Property 'forgotten' is missing.*\n$/,
    'only the missing row is wrong',
  );
  const used = await run('node', ['--no-warnings', 'scenario.ts'], options).catch((error: { stdout: string }) => error);
  t.match(used.stdout, /^ok 3 /m, used.stdout);
  t.notMatch(used.stdout, /^not ok/m);
});
