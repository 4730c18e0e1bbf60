/** A guest with KVM on DRBD. */
import { DRBD_DIRECTORY } from '@n3x/agent/drivers/storage/mirrors/drbd-engine';
import type { VolumeView } from '@n3x/core/api/volume-routes';
import t from 'tap';
import { mirrorScene, tryMirroredGuest } from './mirror-guest.ts';

const scene = await mirrorScene(t, 'type = "drbd"', 'drbd loop', {
  'etc/drbd.conf': `global { usage-count no; }\ninclude "${DRBD_DIRECTORY}/*.res";\n`,
});
t.teardown(() => scene.cluster.lab.destroy());

await tryMirroredGuest(t, scene, {
  inSync: (host) =>
    scene.waitFor(`${host} is in sync`, async () => {
      const { mirror } = JSON.parse(await scene.ctl('volume show db/root -o json')) as VolumeView;
      return mirror?.peer?.host === host && mirror.peer.inSync;
    }),
  async hasLetGo(host) {
    const said = await scene.sh(host, 'cat /proc/drbd; drbdsetup show all');
    return said.includes('ro:Secondary/Primary') && !said.includes('allow-two-primaries');
  },
});
