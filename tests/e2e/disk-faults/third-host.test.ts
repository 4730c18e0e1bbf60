/** A VM moves between two hosts while a third one has its replica, and then its disk grows. */
import { join } from 'node:path';
import t from 'tap';
import { keyFile } from '../backup-tools.ts';
import { until } from '../cluster.ts';
import { BLOCK, backUp, Disk, SIZE_MIB } from './known-disk.ts';
import { PATIENCE_MS, Scene } from './scene.ts';

t.setTimeout(10 * PATIENCE_MS);

await t.test('its replica gets only the changes, and has every byte', async (t) => {
  const scene = await Scene.start(t, 'ext4');
  const { cluster } = scene;
  const third = cluster.host(2);
  const disk = new Disk(scene);
  const ctl = async (...lines: string[]): Promise<void> => {
    for (const line of lines) await scene.ctl(line);
  };
  const received = async () =>
    (await third.log()).split('\n').flatMap((line) => (line.includes('copy.received') ? JSON.parse(line) : []));
  /** Writes a block, and returns the copies that the third host gets until it has that. */
  const copiesAfter = async (block: number, happen: () => Promise<unknown>) => {
    const before = (await received()).length;
    await happen();
    await disk.write(await scene.settled('db'), [block], block);
    const sinceMs = Date.now();
    await scene.vmWhen('db', 'has a replica', ({ replicas }) => (replicas?.newest?.atMs ?? 0) > sinceMs);
    return (await received()).slice(before);
  };
  await cluster.takesVms();
  const flags = `--failover restart --memory 64M --no-ssh --net none --module ${join(cluster.directory, 'watch.nix')}`;
  await ctl('host cordon n2', 'host cordon n3', `vm create db ${flags} --volume data:${SIZE_MIB}M:/data --wait`);
  await disk.fill(cluster.host(0));
  await copiesAfter(2, () => ctl('host uncordon n3', 'volume set db/data replicate=5s'));
  await ctl(
    'host uncordon n2',
    `backup target create vault ${cluster.directory}/vault --key-file ${await keyFile(cluster.directory)}`,
  );
  await backUp(scene);

  const steps = [
    'vm migrate db --to n2 --live --wait',
    'vm migrate db --to n1 --cold --wait',
    'volume grow db/data +1G',
  ];
  for (const [at, line] of steps.entries()) {
    const copies = await copiesAfter(10 + at, () => ctl(line));
    t.same([...new Set(copies.map(({ way }) => way))], ['changes'], line);
    t.ok(copies.every(({ sentBytes }) => sentBytes <= BLOCK));
  }
  t.ok((await backUp(scene)) <= SIZE_MIB, 'a backup skips the hole of a growth');

  await ctl('backup restore db --as copy --to n2');
  t.ok(await disk.isOn(await scene.settled('copy'), 'copy'), 'the backup has every byte');
  await scene.powerOff(cluster.host(0));
  await until('its lease has ended', PATIENCE_MS, () => scene.ctl('vm failover db --accept-loss'));
  t.equal(await scene.settled('db'), third);
  t.ok(await disk.isOn(third), 'and so has the replica');
});
