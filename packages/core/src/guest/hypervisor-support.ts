/**
 * Capabilities of microvm.nix's runners, from lib/runners/*.nix. For a missing one, a runner throws an error or
 * silently ignores the option. Limits of the hypervisors themselves are from their own documentation.
 */
import type { NixSystem } from '../model/names.ts';
import type { Hypervisor, Interface, VmSpec } from '../model/vm/vm.ts';

interface Support {
  /** Network interface types that its runner supports. */
  readonly interfaces: readonly Interface['type'][];
  /** It has an AF_VSOCK device. */
  readonly vsock: boolean;
  /** The guest sees a volume's serial number. */
  readonly volumeSerial: boolean;
  /** Systems on which a guest can be asked to shut down. On others, stopping it is like cutting its power. */
  readonly shutdown: readonly NixSystem[];
  /** Its runner reports that the guest has booted (sd_notify(3)). */
  readonly notify: boolean;
  /** Its guests boot with NixOS's scripted initrd, because microvm.nix cannot use the one with systemd there. */
  readonly scriptedInitrd?: true;
  /** Maximum number of vCPUs. */
  readonly vcpuMax?: number;
  /** Maximum number of volumes, not counting the guest's store. */
  readonly volumes?: number;
  /** Maximum number of network interfaces. */
  readonly interfacesMax?: number;
  /** Maximum number of volumes and interfaces together, if its machine has a fixed number of slots. */
  readonly slots?: { readonly system: NixSystem; readonly max: number };
}

const EVERYWHERE: readonly NixSystem[] = ['x86_64-linux', 'aarch64-linux'];

/** Capabilities by hypervisor. */
export const HYPERVISOR_SUPPORT: Readonly<Record<Hypervisor, Support>> = {
  qemu: {
    interfaces: ['user', 'tap', 'bridge', 'macvtap'],
    vsock: true,
    volumeSerial: true,
    shutdown: EVERYWHERE,
    notify: false,
    // Its microvm machine has 24 slots for virtio devices. The store, the random number generator and vsock use three.
    slots: { system: 'x86_64-linux', max: 21 },
  },
  'cloud-hypervisor': {
    interfaces: ['tap', 'macvtap'],
    vsock: true,
    // A storage daemon cannot pass one on.
    volumeSerial: false,
    shutdown: EVERYWHERE,
    notify: true,
  },
  firecracker: {
    interfaces: ['tap'],
    vcpuMax: 32,
    // Its shutdown request (SendCtrlAltDel) needs a keyboard controller, which only x86 has.
    vsock: true,
    volumeSerial: false,
    shutdown: ['x86_64-linux'],
    notify: false,
  },
  crosvm: {
    interfaces: ['tap', 'macvtap'],
    vsock: true,
    volumeSerial: true,
    shutdown: EVERYWHERE,
    notify: false,
    scriptedInitrd: true,
  },
  kvmtool: {
    interfaces: ['user', 'tap', 'macvtap'],
    vsock: true,
    volumeSerial: false,
    shutdown: [],
    notify: false,
    scriptedInitrd: true,
  },
  stratovirt: {
    interfaces: ['tap', 'macvtap'],
    vsock: false,
    volumeSerial: true,
    shutdown: [],
    notify: false,
    // Its lightweight machine supports six disks, including the store.
    volumes: 5,
    interfacesMax: 2,
  },
  alioth: {
    interfaces: ['tap'],
    vsock: true,
    volumeSerial: false,
    shutdown: [],
    notify: false,
    scriptedInitrd: true,
    // Its runner passes an option for disks that alioth does not know.
    volumes: 0,
  },
};

/** Whether the hypervisor of an inline VM takes one more disk, for the settings of its guest. */
export function hasRoomForSettings({ source, secrets }: VmSpec, spareSlots = 0): boolean {
  if (source.kind !== 'inline') return false;
  const { volumes: volumesMax = Number.POSITIVE_INFINITY, slots } = HYPERVISOR_SUPPORT[source.hypervisor];
  const disks = source.volumes.length + (secrets === undefined ? 0 : 1) + 1;
  // The guest agent's serial port takes a slot too.
  return disks <= volumesMax && (slots === undefined || disks + source.interfaces.length + 1 + spareSlots <= slots.max);
}

/** Whether a microVM has a slot left after that disk. */
export function hasRoomForBalloon(spec: VmSpec): boolean {
  return hasRoomForSettings(spec, 1);
}
