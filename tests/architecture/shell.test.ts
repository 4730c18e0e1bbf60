/** The unit of n3xd on NixOS has no shell in its PATH. */
import t from 'tap';
import { allFiles, read } from './sources.ts';

t.test('n3xd starts the shell by its path', async (t) => {
  const files = allFiles().filter(
    (path) => /^packages\/agent\/src\/.*\.ts$/.test(path) && !/\.test\.ts$|\/test-/.test(path),
  );
  t.same(
    files.filter((path) => /'(?:ba)?sh',\s*'-e?c'/.test(read(path))),
    [],
  );
});
