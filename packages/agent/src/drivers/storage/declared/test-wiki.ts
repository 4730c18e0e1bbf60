/** For tests: the VM `wiki`, which has an image and a share. */

import { vmSpecSchema } from '@n3x/core/model/vm/vm';
import type { AttachedVolume } from '@n3x/core/model/volume/volume';
import type { DriverVm } from '@n3x/core/ports/driver';

/** A volume without a mirror. */
export type WikiVolume = Omit<AttachedVolume, 'mirror'>;

const VOLUME = { pool: 'default', writer: 0 };
/** The volume for `var.img`. */
export const IMAGE: WikiVolume = {
  ...VOLUME,
  uid: 'v5-0',
  name: 'var',
  sizeMib: 2,
  fsType: 'ext4',
  declared: { path: 'var.img' },
};
/** The volume for `persist`. */
export const SHARE: WikiVolume = {
  ...VOLUME,
  uid: 'v5-1',
  name: 'persist',
  sizeMib: 32,
  fsType: 'folder',
  declared: { path: 'persist' },
};

/** The VM with these volumes, as the cluster passes it to its host. */
export function wiki(volumes: readonly AttachedVolume[] = [], more: Partial<DriverVm> = {}): DriverVm {
  const spec = vmSpecSchema.parse({ source: { kind: 'flake', ref: 'github:acme/vms', attribute: 'wiki' } });
  const allocation = { cid: 3, macs: [], interfaceNames: [], hostPorts: [], machineId: '0'.repeat(32) };
  const vm = { name: 'wiki', uid: 'u', epoch: 1, generation: 1, spec, allocation, fenced: false, rebuilds: 0 };
  return { ...vm, volumes: [...volumes], ...more };
}
