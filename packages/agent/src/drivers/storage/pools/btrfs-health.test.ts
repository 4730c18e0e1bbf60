/** A real btrfs on two loop devices. It needs root. */
import { mkdir, truncate, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import { exec } from '../../../base/exec.ts';
import { scratch } from '../../../base/test-scratch.ts';
import { directoryHealth } from './directory-health.ts';
import { runTool } from './tool.ts';

const sh = async (script: string) => (await runTool(exec, ['sh', '-ec', script])).trim();

await t.test('a RAID 1 with checksum errors or without a disk is degraded', async (t) => {
  const root = await scratch(t);
  const pool = join(root, 'pool');
  await mkdir(pool);
  const loops: string[] = [];
  for (const file of [join(root, 'a'), join(root, 'b')]) {
    await writeFile(file, '');
    await truncate(file, 256 * 1_048_576);
    loops.push(await sh(`losetup --find --show ${file}`));
  }
  const [a, b] = loops;
  const mount = `mount -o device=${b} ${a} ${pool}`;
  try {
    await sh(`mkfs.btrfs -q -d raid1 -m raid1 ${a} ${b}; ${mount}; yes marker | head -c 65536 >${pool}/file`);
    t.same(await directoryHealth(exec, pool), {});
    await sh(`umount ${pool}; at=$(grep -a -b -m 1 '^marker$' ${b} | cut -d : -f 1)
      printf x | dd of=${b} bs=1 seek=$at conv=fsync status=none; ${mount}; btrfs scrub start -B ${pool} || :`);
    t.match(await directoryHealth(exec, pool), {
      degraded: `errors on its disk 2: run \`btrfs scrub start ${pool}\``,
    });
    await sh((await directoryHealth(exec, pool)).degraded?.split('`')[3] ?? '');
    t.same(await directoryHealth(exec, pool), {});
    await sh(`umount ${pool}; wipefs -q -a ${b}; btrfs device scan --forget ${b}; mount -o degraded ${a} ${pool}`);
    t.match(await directoryHealth(exec, pool), { degraded: /lost its disk 2: .*btrfs replace start -r 2/ });
    await sh(`btrfs replace start -B -K -f -r 2 ${b} ${pool}; btrfs balance start -dconvert=single ${pool}
      head -c 40M /dev/zero >${pool}/more; sync ${pool}/more; btrfs balance start -dconvert=raid1,limit=1 ${pool}`);
    const { degraded = '' } = await directoryHealth(exec, pool);
    t.match(degraded, /only one copy of some data/);
    await sh(degraded.split('`')[1] ?? '');
    t.same(await directoryHealth(exec, pool), {});
  } finally {
    await sh(`umount ${pool} || :; losetup --detach ${a} ${b}`);
  }
});
