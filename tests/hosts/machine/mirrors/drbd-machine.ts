/** A small machine with DRBD, Node and one program, in which all ends of a mirror share the kernel. */
import { copyFile } from 'node:fs/promises';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { scratch } from '@n3x/agent/base/test-scratch';
import { build } from 'esbuild';
import { type Owner, SmallMachine } from '../small-machine.ts';

const PROGRAMS = `nft losetup fallocate dd chattr filefrag dmsetup xfs_io mkfs.xfs mkfs.ext4 drbdmeta /lib/drbd/drbdadm-84
  /lib/drbd/drbdsetup-84`;
const SET_UP = `dmesg -n 1
hostname host
busybox ip link set lo up
for host in 2 3; do busybox ip addr add 127.0.0.$host/8 dev lo; done
mkdir -p /sbin /var/lib/drbd /var/lock
for program in drbdadm drbdsetup; do ln -s $program-84 /tools/$program; done
for place in /bin /sbin; do ln -s /tools/drbd* $place; done
echo 'global { usage-count no; } include "/run/n3x-drbd/*.res";' >/etc/drbd.conf`;

/** The command that runs the program. Its arguments may follow. */
export const RUN_PROGRAM =
  'PATH=/tools:/bin DRBD_DONT_WARN_ON_VERSION_MISMATCH=1 DM_DISABLE_UDEV=1 node /tools/program.mjs';

/** Boots it with the program whose source is `entry`. `disks` are options of QEMU. */
export async function startDrbdMachine(
  t: Owner,
  timeout: number,
  entry: string,
  disks: string[] = [],
): Promise<SmallMachine> {
  const directory = await scratch(t);
  const program = join(directory, 'program.mjs');
  const handler = join(directory, 'fence-peer.sh');
  await build({
    entryPoints: [entry],
    bundle: true,
    outfile: program,
    platform: 'node',
    format: 'esm',
    target: 'node26',
  });
  const engine = import.meta.resolve('@n3x/agent/drivers/storage/mirrors/engine');
  await copyFile(fileURLToPath(new URL('fence-peer.sh', engine)), handler);
  const machine = await SmallMachine.start(t, timeout, {
    programs: `${process.execPath} ${program} ${handler} ${PROGRAMS}`,
    modules: 'drbd hmac loop nf_tables xfs dm-flakey virtio_pci virtio_blk',
    hardware: ['-m 2G', ...disks].join(' '),
  });
  await machine.must(SET_UP);
  return machine;
}
