/** A guest with KVM on Ceph. */
import t from 'tap';
import { type Ceph, startCeph } from './ceph.ts';
import { mirrorScene, tryMirroredGuest } from './mirror-guest.ts';

// n3xd starts before Ceph, so it cannot measure the pool.
const scene = await mirrorScene(t, 'type = "rbd"\nceph_pool = "vms"\nceph_user = "n3x"\ncapacity = "3G"', 'rbd');
const { lab } = scene.cluster;
let ceph: Ceph | undefined;
t.teardown(async () => {
  await ceph?.stop();
  await lab.destroy();
});
ceph = await startCeph(lab);
for (const host of lab.hosts) {
  await host.write(ceph.clientFiles);
  await host.must(['sync']);
}

await tryMirroredGuest(t, scene, {
  inSync: () => Promise.resolve(),
  hasLetGo: async (host) => (await scene.sh(host, 'ls /sys/bus/rbd/devices')) === '',
});
