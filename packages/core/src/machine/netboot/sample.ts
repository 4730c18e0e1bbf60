/** An example of a class and of a machine, for tests and the simulator. */

import type { BareDisk, BareMachine } from '../../model/host/hardware.ts';
import type { BuiltInstall, DiskLayout } from '../../model/netboot/install.ts';

/** A layout with one disk. */
export const SAMPLE_LAYOUT: DiskLayout = {
  system: 'x86_64-linux',
  firmware: ['uefi'],
  netboots: false,
  dataDir: '/var/lib/n3x',
  name: null,
  disks: { main: ['disk-main-root'] },
  pools: [],
  mounts: ['/'],
};

/** A store path whose hash is one digit, repeated. */
export function sampleStorePath(digit: number): string {
  return `/nix/store/${String(digit).repeat(32)}-sample`;
}

/** The build of the sample layout. */
export const SAMPLE_INSTALL: BuiltInstall = {
  toplevel: sampleStorePath(1),
  wipe: sampleStorePath(8),
  mount: sampleStorePath(9),
};

/** A machine with these disks, which are empty unless they say otherwise. */
export function sampleMachine(
  disks: readonly (Partial<BareDisk> & { serial: string })[],
  mac = '02:00:00:00:00:01',
): BareMachine {
  return {
    system: 'x86_64-linux',
    vcpu: 4,
    memoryMib: 16_384,
    model: 'Mini PC',
    cpu: 'Intel(R) N100',
    firmware: 'uefi',
    secureBoot: false,
    watchdog: '',
    macs: [mac],
    disks: disks.map((disk, at) => ({
      name: `nvme${at}n1`,
      model: '',
      sizeMib: 524_288,
      uuid: '',
      labels: [],
      pools: [],
      isMounted: false,
      ...disk,
    })),
  };
}
