import { appendFileSync, cpSync, mkdirSync } from 'node:fs';
import { dirname, join } from 'node:path';
import t from 'tap';
import { Inputs } from './inputs.ts';

const FILES = {
  'tests/one/a.test.ts': "import '../tools/helper.ts';\n// See docs/other.md",
  'tests/one/b.test.ts': "read('docs/page.md');",
  'tests/tools/helper.ts': "fork(join(here, 'child.ts')); run('/opt/n3x/tests/far/trial.ts');",
};

function append(root: string, path: string, text: string): void {
  mkdirSync(dirname(join(root, path)), { recursive: true });
  appendFileSync(join(root, path), text);
}

t.test('a change gives new keys only to the tests that depend on it', async (t) => {
  const root = t.testdir();
  for (const [path, text] of Object.entries(FILES)) append(root, path, text);
  for (const [path, expected] of Object.entries({
    'tests/one/a.test.ts': 'a',
    'tests/tools/helper.ts': 'a',
    'tests/tools/child.ts': 'a',
    'tests/tools/data/disk.img': 'a',
    'tests/far/trial.ts': 'a',
    'docs/page.md': 'b',
    'packages/core/src/x.ts': 'ab',
    'nix/module.nix': 'ab',
    'pnpm-lock.yaml': 'ab',
    'packages/core/src/x.test.ts': '',
    'packages/cli/dist/n3xctl.mjs': '',
    'tests/tools/unused.ts': '',
    'docs/other.md': '',
    'output.txt': '',
  })) {
    const keyOf = (name: string) => new Inputs({}, root).keyOf(`tests/one/${name}.test.ts`);
    const before = ['a', 'b'].map(keyOf);
    append(root, path, '\n');
    t.equal(['a', 'b'].filter((name, at) => keyOf(name) !== before[at]).join(''), expected, path);
  }
});

t.test('a key depends on the settings of the tests, and not on the machine', async (t) => {
  const root = t.testdir();
  for (const [path, text] of Object.entries(FILES)) append(join(root, 'here'), path, text);
  cpSync(join(root, 'here'), join(root, 'there'), { recursive: true });
  const keyOf = (place: string, env = {}) => new Inputs(env, join(root, place)).keyOf('tests/one/a.test.ts');
  t.equal(keyOf('there', { N3X_KVM: 'yes', USER: 'ann' }), keyOf('here'));
  for (const name of ['N3X_SEED', 'N3X_REWRITE', 'TAP_GREP'])
    t.not(keyOf('here', { [name]: '2' }), keyOf('here'), name);
});
