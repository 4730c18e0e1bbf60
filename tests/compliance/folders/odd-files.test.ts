/** Files that other tools' bug reports name, in the snapshots and replicas of a folder. */
import { rename } from 'node:fs/promises';
import { connect, createServer } from 'node:net';
import { join } from 'node:path';
import { describeFolder } from '@n3x/agent/drivers/storage/folders/test-describe';
import t, { type Test } from 'tap';
import { FolderHost } from './folder-host.ts';

t.setTimeout(600_000);

/** Makes a volume of a folder that a script has filled. */
async function adopt([source, target]: readonly [FolderHost, FolderHost], script: string): Promise<void> {
  for (const host of [source, target]) await host.reset();
  source.disk.sh(`mkdir ${source.folder}; cd ${source.folder}; ${script}`);
  await source.must({ volume: { type: 'adopt', volume: source.volume, vm: 'wiki' } });
  await source.must({ start: [source.volume] });
}

const take = ({ volume }: FolderHost, id: string) =>
  ({ snapshot: { type: 'take', id, vm: 'wiki', volumes: [volume] } }) as const;
const fetch = ({ volume }: FolderHost, id: string, base?: string) => {
  const volumes = [{ ...volume, ...(base && { base: { snapshot: base, uid: volume.uid } }) }];
  return { snapshot: { type: 'fetch', id, sourceId: 1, volumes } } as const;
};

await t.test('on ext4', async (t) => {
  const pair = await FolderHost.pair(t, { vms: 'ext4' }, { vms: 'ext4' });
  const [source, target] = pair;
  const replicate = async (t: Test, id: string, base?: string) => {
    await source.must(take(source, id));
    await target.must(fetch(source, id, base));
    for (const host of pair) t.equal(await host.snapshot(id), describeFolder(source.folder));
  };

  await t.test("the attributes of a guest's own rsync --fake-super survive", async (t) => {
    await adopt(pair, "echo x >file; setfattr -n 'user.rsync.%stat' -v '100600 0,0 5:5' file");
    await replicate(t, 's1');
  });

  await t.test('the names of a file do not add up over its snapshots', async (t) => {
    await adopt(
      pair,
      'mkdir sub; echo x >file; echo y >plain; for n in $(seq 60); do ln file a$n; ln file sub/b$n; done',
    );
    await replicate(t, 's1');
    await replicate(t, 's2', 's1');
    source.disk.sh('rm sub/b1', source.folder);
    await replicate(t, 's3', 's2');
    for (const { disk, volume } of pair)
      t.equal(disk.sh('stat -c %h file', join(disk.pool, 'snapshots/s3', volume.uid, 'tree/files')), '120');
  });

  await t.test('holes do not cross the network', async (t) => {
    await adopt(pair, 'truncate -s 64M lastlog; echo x >>lastlog');
    const socket = join(source.disk.root, 'n3xd');
    await rename(socket, `${socket}-real`);
    let bytes = 0;
    const tap = createServer((client) => {
      const server = connect(`${socket}-real`).on('data', ({ length }) => (bytes += length));
      for (const end of [client, server]) end.on('error', () => end.destroy());
      client.pipe(server).pipe(client);
    }).listen(socket);
    t.teardown(() => void tap.close());
    await replicate(t, 's1');
    t.ok(bytes > 0 && bytes < 1_000_000, `${bytes} bytes were sent`);
  });

  await t.test('a path that is too long is named as the cause', async (t) => {
    await adopt(pair, 'true');
    source.disk.sh("mkdir -p $(for n in $(seq 21); do printf '%0200d/' 0; done)", source.folder);
    t.match(await source.attempt(take(source, 's1')), /a path in a folder has over 4,000 bytes: shorten it/);
  });
});

await t.test('an extended attribute that ext4 cannot hold is no full disk', async (t) => {
  const pair = await FolderHost.pair(t, { vms: 'btrfs' }, { vms: 'ext4' });
  const [source, target] = pair;
  await adopt(pair, "echo x >file; setfattr -n user.large -v $(printf 'x%08000d' 0) file");
  await source.must(take(source, 's1'));
  t.match(await target.attempt(fetch(source, 's1')), /an extended attribute does not fit.*file/);
});
