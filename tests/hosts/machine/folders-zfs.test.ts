/** The drivers of folders on real ZFS, without the right to mount, as under the unit of n3xd. `folders-zfs.ts` runs in the machine. */
import { join } from 'node:path';
import t from 'tap';
import { PACKAGE } from '../host-root.ts';
import { Lab } from '../lab.ts';
import { blockStorage, LOAD_MODULES } from './blocks/storage.ts';
import { KVM_CPU } from './kvm/nesting.ts';

const LIMIT = { timeoutMs: 1_200_000 };

t.setTimeout(2 * LIMIT.timeoutMs);
const storage = await blockStorage('zfs');
const lab = await Lab.start({
  hosts: 1,
  kind: 'machine',
  kvm: [KVM_CPU],
  spareDisks: [512],
  files: { n1: storage.files },
});
t.teardown(() => lab.destroy());
await lab.watch.stop();
await storage.install(lab.place);
const host = lab.host('n1');
await host.daemon('stop');
const datasets = `${LOAD_MODULES.zfs}
  zpool create -m /persist -O xattr=sa -O acltype=posixacl tank /dev/vdb
  zfs create tank/wiki; mkdir -p /persist/guests/db`;
await host.must(['sh', '-ec', datasets], LIMIT);

for (const folder of ['/persist/wiki', '/persist/guests/db']) {
  await t.test(`${folder} is copied from a snapshot of its dataset, restored and parked`, async (t) => {
    const unit = [
      'systemd-run',
      '--quiet',
      '--wait',
      '--pipe',
      '--property=CapabilityBoundingSet=~CAP_SYS_ADMIN',
    ] as const;
    const path = '--setenv=PATH=/run/current-system/sw/bin:/usr/sbin:/usr/bin';
    const script = join(PACKAGE, 'lib/n3x/tests/hosts/machine/folders-zfs.ts');
    const found = JSON.parse(
      await host.must([...unit, path, join(PACKAGE, 'lib/node'), '--no-warnings', script, folder], LIMIT),
    );
    const { first, second } = found;
    t.not(first, second);
    t.same(found, {
      first,
      second,
      way: 'zfs',
      replica: first,
      nextReplica: second,
      restored: first,
      parked: '',
      placed: second,
      snapshots: [1, 0],
    });
  });
}
