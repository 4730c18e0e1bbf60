/** Tests have no way out of their lab. Only these commands do, because they download packages. */
import t from 'tap';
import { allFiles, read } from './sources.ts';

const EXEMPT = [
  'tests/debian/image.ts',
  'tests/hosts/machine/blocks/storage.ts',
  'tests/hosts/machine/devices.test.ts',
  'tests/nightly/arm64-programs.ts',
  'tests/nightly/install-from-git.test.ts',
];
const OF_THE_RUNNER = /^(scripts\/reporting|tests\/(architecture|runner))\//;

t.test("only the listed files use the machine's network", async (t) => {
  const files = allFiles().filter((path) => /\.(ts|mjs|sh)$/.test(path) && !OF_THE_RUNNER.test(path));
  t.same(files.filter((path) => /withOutsideNetwork|N3X_OUTSIDE_NETWORK/.test(read(path))).sort(), EXEMPT);
});
