/** Folders in exported files. tests/e2e/restic/folders.test.ts has them in backups. */
import { existsSync } from 'node:fs';
import { mkdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { PassThrough } from 'node:stream';
import t from 'tap';
import { scratch } from '../base/test-scratch.ts';
import { FolderUnpacker } from './folder-archive.ts';
import { receiveFile } from './read.ts';
import { sendFile } from './save.ts';
import { describeTree, shellIn, vmWithFolder } from './test-folders.ts';

t.test('an exported folder is imported as it was', async (t) => {
  const file = new PassThrough();
  const { files, manifest, snapshot, volumes, work, restored } = await vmWithFolder(await scratch(t), {
    client: async () => file,
  });
  await shellIn(files, 'head -c 17M /dev/urandom >two-pieces; truncate -s 64M holes');
  await Promise.all([
    sendFile(work, { type: 'export', job: 'j', manifest, snapshot }),
    receiveFile(work, { type: 'import', job: 'j', volumes }),
  ]);
  t.equal(await describeTree(await restored()), await describeTree(files));
  t.equal(await shellIn(await restored(), 'stat -c %b holes'), '0\n');
});

t.test('an imported archive writes nothing outside of its folder', async (t) => {
  const directory = await scratch(t);
  const outside = join(directory, 'outside');
  await shellIn(directory, 'mkdir outside; echo mine >outside/kept; echo theirs >file; ln file hard');
  const pack = (name: string) => `tar -rPf archive --transform 's,^file$,${name},' file`;
  const throughLink = (target: string) => `ln -sfn ${target} link; tar -rf archive link; ${pack('link/new')}`;
  const archives = {
    'a name with ..': pack('../outside/new'),
    'an absolute name': pack(`${outside}/new`),
    'a relative link': throughLink('../outside'),
    'an absolute link': throughLink(outside),
    'a link in place of a file': `ln -sfn ${outside}/kept link; tar -rf archive link; ${pack('link')}`,
    'a hard link': `tar -rPf archive --transform 's,^file$,../outside/kept,RS' file hard; ${pack('hard')}`,
  };
  for (const [at, [what, script]] of Object.entries(archives).entries()) {
    await shellIn(directory, `rm -f archive; ${script}`);
    await mkdir(join(directory, `${at}`));
    await using unpacker = new FolderUnpacker(join(directory, `${at}`));
    const archive = await readFile(join(directory, 'archive'));
    const unpacking = unpacker.write(archive).then(() => unpacker.finish());
    if (what === 'a link in place of a file') await unpacking;
    else await t.rejects(unpacking, { message: /^cannot copy a folder: tar: .*$/ }, what);
    t.notOk(existsSync(join(outside, 'new')), what);
    t.equal(await shellIn(outside, 'cat kept; stat -c %h kept'), 'mine\n1\n', what);
  }
});
