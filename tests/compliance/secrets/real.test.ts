/** The driver of n3xd, with age and real files. */
import { mkdir, mkdtemp, readFile, rm, rmdir, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { unlessMissing } from '@n3x/agent/base/files';
import { seal, wrapAll } from '@n3x/agent/secrets/cipher';
import { removeValues } from '@n3x/agent/secrets/memory-folder';
import { SecretDriver } from '@n3x/agent/secrets/secret-driver';
import type { SecretInput } from '@n3x/core/ports/secrets';
import t from 'tap';
import { secretCompliance } from './suite.ts';

t.test('a new key is reported although the folders of values cannot be read', async (t) => {
  const dataDir = await mkdtemp(join(tmpdir(), 'n3x-secrets-'));
  t.teardown(() => rm(dataDir, { recursive: true }));
  await symlink('loop', join(dataDir, 'loop'));
  const inputs: SecretInput[] = [];
  const logged: string[] = [];
  const done = Promise.withResolvers<void>();
  const driver = new SecretDriver({
    dataDir,
    runDir: join(dataDir, 'loop'),
    journal: { log: (_level, event) => void logged.push(event) },
    tell: (input) => (input.type === 'secretDone' ? done.resolve() : inputs.push(input)),
  });
  driver.perform(1, { type: 'addKey' });
  await done.promise;
  await driver.stop();
  t.match(inputs.at(-1), { found: { keys: [/^age1/] } });
  t.same(logged, ['secrets.delayed', 'secrets.delayed'], 'once for the values, and once for the copies of guests');
});

secretCompliance(async (t) => {
  const directory = await mkdtemp(join(tmpdir(), 'n3x-secrets-'));
  let driver: SecretDriver;
  t.teardown(async () => {
    await driver.forget();
    await rm(directory, { recursive: true });
  });
  return {
    start: async (after, tell) => {
      await driver?.stop();
      if (after === 'power') await removeValues(directory);
      driver = new SecretDriver({ dataDir: directory, runDir: directory, journal: { log: () => undefined }, tell });
      return driver;
    },
    seal: async (name, value, readers) => {
      const { sealed, dataKey } = seal('0'.repeat(32), name, 1, Buffer.from(value));
      return { sealed, wraps: await wrapAll(dataKey, readers) };
    },
    read: (name) => unlessMissing(readFile(join(directory, 'secrets', name), 'utf8')),
    writeDisk: (vm, secrets) => driver.writeDisk(vm, secrets).then(Boolean, () => false),
    spoil: async (what) => {
      if (what === 'readKeys') {
        const file = join(directory, 'seal-keys.txt');
        const whole = await readFile(file);
        await writeFile(file, whole.subarray(0, 30));
        return () => writeFile(file, whole);
      }
      // A folder in the place of a temporary file stops root too.
      const temporary = join(directory, what === 'memory' ? 'secrets/.new' : '.seal-keys.txt.tmp');
      await mkdir(temporary);
      return () => rmdir(temporary);
    },
  };
});
