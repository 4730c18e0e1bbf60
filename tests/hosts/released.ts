/** The programs of a released build on a lab's host. */
import type { Release } from '../e2e/released.ts';
import type { Host } from './host.ts';
import { PACKAGE } from './host-root.ts';

/** Replaces n3xd and n3xctl of a host that is in no cluster yet. `switchBuild` then upgrades its n3xd to this build. */
export async function installRelease(host: Host, release: Release): Promise<void> {
  await host.daemon('stop');
  const script = `
    cd ${PACKAGE}
    mkdir lib/released
    tar -xzf lib/n3x/tests/compatibility/${release}/programs.tgz -C lib/released
    ln -s ../n3x/node_modules lib/released/node_modules
    sed -i 's|lib/n3x/packages/[a-z]*/bin|lib/released|' bin/n3xd bin/n3xctl
    rm -rf /var/lib/n3x`;
  await host.must(['sh', '-ec', script]);
  await host.daemon('start');
}
