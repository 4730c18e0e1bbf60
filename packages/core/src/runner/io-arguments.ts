/**
 * Builds the QEMU arguments that adapt a guest's disks and network cards to its host at each start. They change the
 * runner's own drives and backends (`-set` in qemu(1)). So they work for n3x's runners and for microvm.nix's, whatever
 * their age.
 */
import { BRIDGE_HELPER } from '../guest/interfaces.ts';
import { FIRST_HARDWARE, hardwareOf } from '../model/vm/hardware-revision.ts';
import { machineIdOf } from '../model/vm/machine-id.ts';
import type { InlineSource, Vm } from '../model/vm/vm.ts';
import { type DiskSettings, FALLBACKS_MAX, type VmIo } from '../model/vm/vm-io.ts';
import { GENERATION_DEVICE, IO_THREAD } from './qemu-arguments.ts';

type StartedVm = Pick<Vm, 'uid' | 'spec' | 'allocation' | 'hardware'> & {
  readonly restoredVolumes?: readonly string[];
};

/** Which I/O modes the image of a volume allows. Each reason is a text to follow "because". */
export interface VolumeSupport {
  readonly name: string;
  readonly pool: string;
  readonly whyNoDirectIo?: string | undefined;
  readonly whyNoIoUring?: string | undefined;
  /** Whether it is a device in a pool on LVM or ZFS. */
  readonly isThin?: boolean;
}

/** The I/O features that a host offers for one start. */
export interface IoSupport {
  /** Whether this guest runs with KVM. */
  readonly kvm: boolean;
  readonly volumes: readonly VolumeSupport[];
  readonly whyNoVhostNet?: string | undefined;
  /** The path of qemu-bridge-helper. */
  readonly bridgeHelper?: string | undefined;
}

/**
 * Command-line arguments (`words`), and the I/O features that they give the guest. They contain no spaces or special
 * characters of the shell.
 */
export interface IoArguments extends VmIo {
  readonly words: string[];
}

const MIB = 1_048_576;
/** The id and the file of each drive in a runner's script. */
const DRIVE = /-drive'? ['"]?id=([\w-]+),[^\s'"]*\bfile=([^\s'",]+)/g;

function setOption(group: 'drive' | 'netdev' | 'device', id: string, option: string): string[] {
  return ['-set', `${group}.${id}.${option}`];
}

/**
 * Returns the options of a volume's drive. It uses direct I/O where possible. Without that, a full block device loses
 * writes: the page cache takes them, and only the flush fails.
 *
 * A thin device pauses the guest at every write error. By default QEMU does so only for ENOSPC, but ZFS at a quota and
 * LVM with full metadata report EIO (`errno_to_bi_status` in OpenZFS, `get_pool_io_error_code` in Linux).
 */
export function driveOptions(settings: DiskSettings, volume: VolumeSupport): string[] {
  const { diskCache, diskMibPerSecond, diskIops } = settings;
  const isDirect = diskCache !== 'writeback' && volume.whyNoDirectIo === undefined;
  const limits = [
    ...(diskMibPerSecond === undefined ? [] : [`throttling.bps-total=${diskMibPerSecond * MIB}`]),
    ...(diskIops === undefined ? [] : [`throttling.iops-total=${diskIops}`]),
  ];
  return [
    `cache.direct=${isDirect ? 'on' : 'off'}`,
    // Through the page cache, io_uring is known to hang on LVM and Ceph (qemu-server, `storage_allows_io_uring_default`).
    `aio=${isDirect && volume.whyNoIoUring === undefined ? 'io_uring' : 'threads'}`,
    ...(volume.isThin === true ? ['werror=stop'] : []),
    ...(limits.length === 0 ? [] : [...limits, 'throttling.group=n3x']),
  ];
}

/** Describes the faster I/O mode that a volume cannot use, and why. Undefined if it can use all. */
function fallbackOf({ pool, whyNoDirectIo, whyNoIoUring }: VolumeSupport): string | undefined {
  if (whyNoDirectIo !== undefined) return `no direct I/O in pool ${pool}, because ${whyNoDirectIo}`;
  return whyNoIoUring && `no io_uring, because ${whyNoIoUring}`;
}

/** Returns the arguments that set the options of each volume's drive in `script`. */
function driveArguments(source: InlineSource, script: string, support: IoSupport): IoArguments {
  const result: IoArguments = { words: [], uses: [], fallbacks: [] };
  for (const [, id = '', file] of script.matchAll(DRIVE)) {
    const volume = support.volumes.find(({ name }) => file === `${name}.img`);
    if (volume === undefined) continue;
    const options = driveOptions(source, volume);
    result.words.push(...options.flatMap((option) => setOption('drive', id, option)));
    if (options.includes('cache.direct=on')) result.uses.push('direct-io');
    if (options.includes('aio=io_uring')) result.uses.push('io_uring');
    const fallback = fallbackOf(volume);
    if (fallback !== undefined && source.diskCache !== 'writeback') result.fallbacks.push(fallback);
  }
  return result;
}

/**
 * Returns the arguments that add an I/O thread for a microVM's disks, which can use one only with KVM. A runner that
 * n3x writes has its I/O thread already.
 */
function ioThreadArguments(vm: StartedVm, source: InlineSource, script: string, { kvm }: IoSupport): IoArguments {
  const isAdded = source.boot === undefined && kvm && hardwareOf(vm) !== FIRST_HARDWARE;
  return {
    words: isAdded ? ['-object', `iothread,id=${IO_THREAD}`, '-global', `virtio-blk-device.iothread=${IO_THREAD}`] : [],
    uses: isAdded || script.includes(`,iothread=${IO_THREAD}`) ? ['iothread'] : [],
    fallbacks: [],
  };
}

/**
 * Returns the arguments that set the bridge helper and vhost-net for the network cards. Cards of the first hardware
 * revision get no vhost-net: they offer a feature that vhost-net may lack, so their running guests could not migrate to
 * a process that uses it.
 */
function networkCardArguments(vm: StartedVm, source: InlineSource, script: string, support: IoSupport): IoArguments {
  const { kvm, bridgeHelper = BRIDGE_HELPER, whyNoVhostNet } = support;
  const wantsVhost = kvm && hardwareOf(vm) !== FIRST_HARDWARE && (source.boot?.nic ?? 'virtio') === 'virtio';
  const result: IoArguments = { words: [], uses: [], fallbacks: [] };
  for (const id of vm.allocation.interfaceNames) {
    const isBridged = script.includes(`bridge,id=${id},`);
    if (isBridged && bridgeHelper !== BRIDGE_HELPER)
      result.words.push(...setOption('netdev', id, `helper=${bridgeHelper}`));
    if (!wantsVhost || !(isBridged || script.includes(`tap,id=${id},`))) continue;
    if (whyNoVhostNet !== undefined) {
      result.fallbacks.push(`no vhost-net, because ${whyNoVhostNet}`);
      continue;
    }
    // The backend `bridge` has no vhost. A tap takes the same helper.
    result.words.push(
      ...(isBridged ? setOption('netdev', id, 'type=tap') : []),
      ...setOption('netdev', id, 'vhost=on'),
    );
    result.uses.push('vhost-net');
  }
  return result;
}

/**
 * Returns the arguments whose effect the guest can see: the VM generation id, or multi-queue networking. They depend
 * only on the VM and its runner, so the receiver of a live migration gets the same.
 */
function guestVisibleArguments(vm: StartedVm, source: InlineSource, script: string): string[] {
  if (script.includes(`vmgenid,id=${GENERATION_DEVICE}`)) {
    // The generation id changes with the VM's uid (a clone, a restored backup) and with each restored volume. A new
    // disk must not change it: a Windows domain controller would discard data.
    const history = [vm.uid, ...(vm.restoredVolumes ?? []).toSorted()];
    return setOption('device', GENERATION_DEVICE, `guid=${machineIdOf(history.join(' '))}`);
  }
  // microvm.nix opens a queue for each vCPU, but only lets cards on PCI use them.
  const backends = script.match(/-netdev'? \S+/g) ?? [];
  const haveQueues = backends.length > 0 && backends.every((backend) => /,(?:queues|fds)=/.test(backend));
  const usesQueues = haveQueues && source.boot === undefined && hardwareOf(vm) !== FIRST_HARDWARE;
  return usesQueues ? ['-global', 'virtio-net-device.mq=on'] : [];
}

/** The arguments for a VM whose runner has this `script`. */
export function ioArguments(vm: StartedVm, source: InlineSource, script: string, support: IoSupport): IoArguments {
  const parts = [
    driveArguments(source, script, support),
    ioThreadArguments(vm, source, script, support),
    networkCardArguments(vm, source, script, support),
  ];
  return {
    words: [...parts.flatMap(({ words }) => words), ...guestVisibleArguments(vm, source, script)],
    uses: [...new Set(parts.flatMap(({ uses }) => uses))],
    fallbacks: [...new Set(parts.flatMap(({ fallbacks }) => fallbacks))].slice(0, FALLBACKS_MAX),
  };
}
