/**
 * Checks which I/O features a host and its pools offer for the disks and network cards of guests: direct I/O, io_uring,
 * vhost-net and the bridge helper. Each returned reason follows "because" in a message.
 */
import { Readable } from 'node:stream';
import { BRIDGE_HELPER } from '@n3x/core/guest/interfaces';
import type { VolumeSupport } from '@n3x/core/runner/io-arguments';
import { constants, open, stat, statfs } from '../../base/disk.ts';
import { exec } from '../../base/exec.ts';
import { exists, readIfThere, unlessCode, unlessMissing } from '../../base/files.ts';
import type { Owner } from '../../base/owner.ts';

/** File systems by their number in statfs(2). */
const BTRFS = 0x9123683e;
const ZFS = 0x2fc12fc1;
const SMB = [0xff534d42, 0xfe534d42];
const COMMAND_TIMEOUT_MS = 20_000;
const SET_UID = 0o4000;
/** Where Debian, Arch and Fedora have QEMU's bridge helper. */
const OTHER_HELPERS = ['/usr/lib/qemu/qemu-bridge-helper', '/usr/libexec/qemu-bridge-helper'];

/**
 * Returns why direct I/O is unsafe on a file system with checksums, if it is. A guest may change a page while it is
 * being written. The checksum is then wrong, and the block unreadable.
 */
async function whyDirectIoIsUnsafe(path: string, fileSystem: number): Promise<string | undefined> {
  if (fileSystem === ZFS) return 'it could cause checksum errors in ZFS: use a pool of type zfs';
  if (fileSystem !== BTRFS) return undefined;
  const { stdout } = await exec(['lsattr', path], { timeoutMs: COMMAND_TIMEOUT_MS });
  // The attribute `C` (NOCOW) turns off the checksums of a file.
  return /^\S*C/.test(stdout)
    ? undefined
    : 'it could cause checksum errors in an image on btrfs without NOCOW, as on a RAID: use XFS or a block pool';
}

/** Checks whether the image at `path` supports direct I/O and io_uring. Rejects with a system error. */
export async function imageSupport(
  path: string,
): Promise<Pick<VolumeSupport, 'whyNoDirectIo' | 'whyNoIoUring'> & { readonly isDevice?: true }> {
  if ((await stat(path)).isBlockDevice()) return { isDevice: true };
  const flags = constants.O_RDONLY | constants.O_DIRECT | constants.O_NONBLOCK;
  await using file = await unlessCode(open(path, flags), 'EINVAL');
  if (file === undefined) return { whyNoDirectIo: 'its file system refuses it: use ext4, XFS, btrfs or a block pool' };
  const { type } = await statfs(path);
  return {
    whyNoDirectIo: await whyDirectIoIsUnsafe(path, type),
    whyNoIoUring: SMB.includes(type) ? 'it is unreliable on SMB' : undefined,
  };
}

/**
 * The QEMU binaries that have passed the io_uring test. A failure is not cached, because the host may only have been
 * busy.
 */
const withIoUring = new Set<string>();

/** Why guests cannot use io_uring. Without `qemu`, only the kernel's setting counts. */
export async function whyNoIoUring(qemu: string | undefined): Promise<string | undefined> {
  const setting = await readIfThere('/proc/sys/kernel/io_uring_disabled');
  if (Number(setting ?? 0) !== 0) return 'the kernel forbids it: set kernel.io_uring_disabled to 0';
  if (qemu === undefined || withIoUring.has(qemu)) return undefined;
  const drive = `if=none,format=raw,readonly=on,aio=io_uring,file.locking=off,file=${qemu.replaceAll(',', ',,')}`;
  const { code, timedOut } = await exec(
    [qemu, '-machine', 'none', '-nodefaults', '-display', 'none', '-drive', drive, '-monitor', 'stdio'],
    { timeoutMs: COMMAND_TIMEOUT_MS, input: Readable.from(['quit\n']) },
  );
  if (timedOut) return 'the test for it took too long: the next start tries again';
  if (code !== 0) return "the host's QEMU or kernel lacks it";
  withIoUring.add(qemu);
  return undefined;
}

/** Why the VMs' user cannot use vhost-net. Opening the device loads its module. */
export async function whyNoVhostNet(owner: Owner | undefined, device = '/dev/vhost-net'): Promise<string | undefined> {
  const deniedReason = `the user of VMs may not open ${device}: give it the group kvm and the mode 0660`;
  await using file = await open(device, 'r+').catch(() => undefined);
  if (file === undefined) {
    const isDenied = process.getuid?.() !== 0 && (await exists(device));
    return isDenied ? deniedReason : `the host has no ${device}: load the module vhost_net`;
  }
  const { mode, uid, gid } = await file.stat();
  // Read and write permission, for the owner, the group or others, depending on which of them the VMs' user is.
  const needed = uid === owner?.uid ? 0o600 : gid === owner?.gid ? 0o060 : 0o006;
  return owner === undefined || (mode & needed) === needed ? undefined : deniedReason;
}

/** The helper that connects QEMU to bridges, if the host has it and it runs as root. */
export async function findBridgeHelper(): Promise<string | undefined> {
  if (await exists(BRIDGE_HELPER)) return BRIDGE_HELPER;
  for (const path of OTHER_HELPERS) {
    if (((await unlessMissing(stat(path)))?.mode ?? 0) & SET_UID) return path;
  }
  return undefined;
}
