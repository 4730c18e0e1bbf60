/** A guest gets the device of a mirror only while that is open. */
import { readdir, readlink } from 'node:fs/promises';
import { join } from 'node:path';
import { driverVm } from '@n3x/core/host/vm/want';
import { MirrorLab, there } from '@n3x/core/machine/mirror/test-cluster';
import t from 'tap';
import { exec } from '../../../base/exec.ts';
import { VolumeDriver } from '../volume-driver.ts';
import { MirrorDriver } from './mirror-driver.ts';

await t.test('a start links the device, or fails and links nothing', async (t) => {
  const path = t.testdir();
  const lab = new MirrorLab();
  lab.running();
  const vm = driverVm(there(lab.state.vm('db')), lab.which().epoch);
  const nothing = () => undefined;
  const common = {
    pools: [{ name: 'default', path, keys: { type: 'drbd' as const } }],
    journal: { log: nothing, fatal: nothing },
    own: () => Promise.resolve(),
    onDone: nothing,
    onObserved: nothing,
  };
  const attach = (mirrors: Pick<MirrorDriver, 'device'>) => {
    const source = () => ({ name: 'n2', open: () => Promise.reject(new Error('nothing is copied')) });
    return new VolumeDriver({ ...common, hostName: 'n1', source, mirrors }).attach(vm, (image) => join(path, image));
  };
  const closed = new MirrorDriver({ ...common, exec, storage: null, marks: { check: () => Promise.resolve() } });
  await t.rejects(attach(closed), /is not open for epoch/);
  t.same(await readdir(path), []);
  await attach({ device: (pool, name, epoch) => Promise.resolve(`/dev/${pool}/${name}/${epoch}`) });
  t.equal(await readlink(join(path, 'data.img')), `/dev/default/${lab.mirror().name}/${vm.epoch}`);
});
