/** Replicas on ZFS, compared with `zfs send -i` over ssh. They need the module, so zfs-replicas.ts runs in a machine of the lab. */
import { join } from 'node:path';
import { PACKAGE } from '../hosts/host-root.ts';
import { Lab } from '../hosts/lab.ts';
import { blockStorage, LOAD_MODULES } from '../hosts/machine/blocks/storage.ts';
import { KVM_CPU } from '../hosts/machine/kvm/nesting.ts';
import { benchMib } from './copy-pair.ts';
import type { Figure } from './figure.ts';

const LIMIT = { timeoutMs: 3 * 3_600_000 };

/** Runs the measurement with 256 MiB. A larger volume would hide the fixed cost of a replica. Needs what the trials of block pools need. */
export async function benchZfs(): Promise<Figure[]> {
  const mib = benchMib(256);
  const storage = await blockStorage('zfs');
  const lab = await Lab.start({
    hosts: 1,
    kind: 'machine',
    // Such a machine has enough memory, and a processor with instructions for AES.
    kvm: [KVM_CPU],
    spareDisks: [2 * mib + 512, 4 * mib + 512],
    files: { n1: storage.files },
  });
  try {
    await lab.watch.stop();
    await storage.install(lab.place);
    const host = lab.host('n1');
    await host.daemon('stop');
    const pools = `zpool create -O volmode=dev -m /srv/source source /dev/vdb
      zpool create -O volmode=dev -m /srv/target target /dev/vdc`;
    await host.must(['sh', '-ec', `${LOAD_MODULES.zfs}; ${pools}`], LIMIT);
    const script = join(PACKAGE, 'lib/n3x/tests/bench/zfs-replicas.ts');
    return JSON.parse(
      await host.must([join(PACKAGE, 'lib/node'), '--no-warnings', script, String(mib)], LIMIT),
    ) as Figure[];
  } finally {
    await lab.destroy();
  }
}
