import { spawn } from 'node:child_process';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import { processIdentity } from '../../../base/process-identity.ts';
import { scratch } from '../../../base/test-scratch.ts';
import { nbdServerId } from '../../guests/disk-bitmaps.ts';
import { eventually } from '../../vm/test-host.ts';
import { VolumeView } from './volume-view.ts';

t.test('a view whose reads QEMU fails has ended', async (t) => {
  const directory = await scratch(t);
  await writeFile(join(directory, 'disk'), Buffer.alloc(131_072, 1));
  await writeFile(join(directory, 'errors'), '[inject-error]\nevent = "read_aio"\nerrno = "13"\nsector = "128"\n');
  const args = `-t -r -e 2 -f raw -x view -k ${join(directory, 'views.sock')} blkdebug:errors:disk`;
  const server = spawn('qemu-nbd', args.split(' '), { cwd: directory });
  // qemu-nbd leaves its directory, in which n3x looks for the socket.
  const guest = spawn('cat', { cwd: directory });
  t.teardown(() => [server, guest].map((one) => one.kill('SIGKILL')));
  const pid = guest.pid ?? 0;
  await eventually(async () => (await nbdServerId(pid)) !== undefined);
  const identity = { process: (await processIdentity(pid)) ?? '', server: await nbdServerId(pid) };
  const qemu = { vm: 'db', pid, name: 'view', node: 'disk', ...identity };
  await VolumeView.record({ directory }, { format: 1, bytes: 131_072, usedBytes: 0, qemu });
  const view = async () => (await VolumeView.in(directory, undefined as never)) as VolumeView;

  await using reader = await (await view()).open();
  const read = (offset: number) => reader.read([{ offset, length: 512 }], Buffer.alloc(512));
  await read(0);
  t.equal(await (await view()).isOpen(), true);
  await t.rejects(read(65_536), { reason: 'VolumeMissing', message: /pool was full/ });
  t.equal(await (await view()).isOpen(), false, 'so its backup gets a new one');
});
