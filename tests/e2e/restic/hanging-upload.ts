/** A daemon whose image hangs in the middle of a backup. SIGUSR2 cancels the backup. Its argument is a folder with `target.json`. */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { sampleImage, sampleManifest, testBackups } from '@n3x/agent/backups/test-backups';
import { upload } from '@n3x/agent/backups/upload';
import { ImageFile } from '@n3x/agent/drivers/storage/copy/image-file';

const [, , home = ''] = process.argv;
const cancel = new AbortController();
process.on('SIGUSR2', () => cancel.abort());
ImageFile.prototype.read = () => {
  console.log('hangs');
  return Promise.withResolvers<void>().promise;
};
await upload({
  restic: testBackups(() => home).restic(JSON.parse(await readFile(join(home, 'target.json'), 'utf8')), cancel.signal),
  stage: join(home, 'stage'),
  manifest: sampleManifest(1),
  facts: { cluster: 'c', schedule: null },
  images: async () => [await sampleImage(join(home, 'image'), 1, [{ offset: 0, data: Buffer.from('data') }])],
  count: () => undefined,
}).catch((error: unknown) => console.log(`failed: ${error}`));
