/**
 * A second fault during each recovery of a DRBD mirror, on disks that lose what they have not flushed. The real workers, state
 * machine and drivers run in one machine. `TAP_GREP=/resync/` selects trials.
 */
import { join } from 'node:path';
import t from 'tap';
import { RUN_PROGRAM, startDrbdMachine } from '../drbd-machine.ts';

const timeout = 30 * 60_000;
t.setTimeout(12 * timeout);

const CABLES = `nft 'add table ip cut; add set ip cut hosts { type ipv4_addr; }; add chain ip cut in { type filter hook input priority 0; }
  add rule ip cut in ip saddr @hosts drop; add rule ip cut in ip daddr @hosts drop'`;

const STRIKES = ['crash/source', 'crash/target', 'errors/source', 'errors/target'];
const TRIALS = [
  ...['xfs/resync', 'ext4/enlargement', 'xfs/growth', 'ext4/new-peer', 'ext4/move'].flatMap((recovery) =>
    STRIKES.map((strike) => `${recovery}/${strike}`),
  ),
  ...['ext4-cached/resync/crash/target', 'ext4-cached/resync/errors/target', 'ext4-cached/move/errors/source'],
  ...['ext4-4k/move/errors/source', 'ext4/growth/none', 'xfs/damage/running', 'ext4/damage/kept'],
  ...[
    'ext4-cached/upgrade/crash/target',
    'ext4/full-pool/crash/target',
    'ext4/rest/new-disk/source',
    'ext4/rest/new-disk/target',
  ],
];

for (const name of TRIALS) {
  await t.test(name, { timeout }, async (t) => {
    const machine = await startDrbdMachine(t, timeout, join(import.meta.dirname, 'trials.ts'));
    const { code, stdout } = await machine.run(`${CABLES}\n${RUN_PROGRAM} ${name}`);
    t.equal(code, 0, 'both images are equal, and have every synced write');
    if (code !== 0) t.comment(stdout, await machine.must('cat /proc/drbd; dmesg | tail -n 150'));
  });
}
