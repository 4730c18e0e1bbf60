/** What the real ZFS says of a pool whose disks have troubles. It runs within a machine, on a pool of files. */
import assert from 'node:assert/strict';
import { exec } from '@n3x/agent/base/exec';
import { zpoolDegradation } from '@n3x/agent/drivers/storage/pools/zpool-health';
import { tool } from '../../../compliance/pools/loop-disk.ts';

const DISKS = '/srv/zfs-disks';
/** Each script, and what n3x then says. Both ends of a disk have labels, so the damage lies in between. */
const STEPS: readonly [string, RegExp | undefined][] = [
  [
    `truncate -s 64M a b spare; zpool create -m ${DISKS}/mount sick mirror $PWD/a $PWD/b spare $PWD/spare
     head -c 4M /dev/urandom >mount/file; zpool sync sick`,
    undefined,
  ],
  ['zpool offline sick $PWD/b', /lost the disk \S+\/b: .*zpool replace/],
  ['zpool online sick $PWD/b; zpool wait -t resilver sick', undefined],
  ['zpool export sick; damage b; zpool import -d $PWD sick; zpool scrub -w sick', /counted errors on \S+\/b/],
  ['zpool clear sick', undefined],
  ['zpool export sick; rm spare; zpool import -d $PWD sick', /lost the spare \S+\/spare: .*zpool remove/],
  [
    `zpool export sick; for disk in a b; do at=$(grep -a -b -o -m 1 -F "$(cat mark)" $disk | head -n 1 | cut -d : -f 1)
       printf x | dd of=$disk bs=1 seek=$at conv=notrunc,fsync status=none; done; zpool import -d $PWD sick; zpool scrub -w sick`,
    /damaged data/,
  ],
];

/** Rejects unless each trouble gets its advice. */
export async function tryZfsDisks(): Promise<void> {
  const sh = (script: string) =>
    tool(
      'sh',
      '-ec',
      `mkdir -p ${DISKS}; cd ${DISKS}; echo a-marked-block >mark
       damage() { dd if=/dev/zero of=$1 bs=1M seek=4 count=58 conv=notrunc,fsync status=none; }; ${script}`,
    );
  for (const [at, [script, advice]] of STEPS.entries()) {
    await sh(script);
    if (at === 0)
      await sh('zfs set compression=off sick; yes "$(cat mark)" | head -c 128K >mount/marked; zpool sync sick');
    const said = await zpoolDegradation(exec, 'sick');
    const status = await tool('zpool', 'status', '-p', 'sick');
    if (advice === undefined) assert.equal(said, undefined, status);
    else assert.match(said ?? '', advice, `${said}\n${status}`);
  }
  await sh(`zpool destroy sick; rm -r ${DISKS}`);
}
