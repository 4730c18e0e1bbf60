import { truncate, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import { type Exec, exec, toolEnvironment } from '../../../base/exec.ts';
import { scratch } from '../../../base/test-scratch.ts';
import { makeFileSystem } from './file-system.ts';

t.test('a new file system has no feature that an older guest lacks', async (t) => {
  const directory = await scratch(t);
  const image = join(directory, 'image');
  const config = join(directory, 'mke2fs.conf');
  await writeFile(image, '');
  await truncate(image, 320 * 2 ** 20);
  const options = { env: { ...toolEnvironment(), MKE2FS_CONFIG: config }, timeoutMs: 120_000 };
  const run: Exec = (argv) => exec(argv, options);
  await writeFile(config, '[fs_types]\next4 = {\nfeatures = has_journal,extent,orphan_file\n}\n');
  await makeFileSystem(run, image, 'ext4', 'data');
  t.match((await exec(['dumpe2fs', '-h', image], options)).stdout, /features: +has_journal(?!.*orphan_file)/);
  await makeFileSystem(run, image, 'xfs', 'data');
  t.match((await exec(['xfs_db', '-c', 'version', image], options)).stdout, /V5(?!.*(?:NREXT64|EXCHANGE|PARENT))/);
});
