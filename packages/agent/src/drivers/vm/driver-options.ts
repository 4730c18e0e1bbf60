/** The options of the microVM driver. */
import type { NixSystem } from '@n3x/core/model/names';
import type { DriverOutcome, ObservedVm } from '@n3x/core/ports/driver';
import type { JournalPort } from '@n3x/core/ports/journal';
import type { MemberView } from '../../base/mark.ts';
import type { NixOptions } from '../../nix/nix-calls.ts';
import type { StorePeer } from '../../nix/store-exchange.ts';
import type { DeviceHost } from '../devices/host-needs.ts';
import type { FenceDirectory } from '../fence/fence-directory.ts';
import type { HostProbes } from '../host/host-probes.ts';
import type { SecretDisks } from '../microvm/secrets-link.ts';
import type { UserFilter } from '../network/user-filter.ts';
import type { PoolMarks } from '../storage/pools/pool-marks.ts';
import type { VolumeDriver } from '../storage/volume-driver.ts';
import type { LiveCluster } from './live/session.ts';
import type { SupervisorKind } from './supervise/supervisor.ts';

/** How the driver builds. Can change at runtime. */
export interface BuildSettings {
  readonly nix: NixOptions;
  /** Maximum number of concurrent builds. */
  readonly maxBuilds: number;
  /** Flake references for the flakes that n3x writes. */
  readonly nixpkgs: string;
  readonly microvm: string;
}

/** How the driver is set up. */
export interface MicrovmDriverOptions extends BuildSettings {
  /** Directory of the microVMs, absolute. Usually microvm.nix's `/var/lib/microvms`. */
  readonly stateDir: string;
  /**
   * Directory of their garbage collection roots: `/nix/var/nix/gcroots/microvm` or another one below
   * `/nix/var/nix/gcroots`.
   */
  readonly gcrootsDir: string;
  /** Directory of the units in the host's configuration. Default: the system's. */
  readonly systemUnits?: string;
  /** What runs the VMs' processes: systemd, or n3xd directly. */
  readonly supervisor: 'auto' | SupervisorKind;
  /**
   * Where VMs are registered with the fencing watchdog. The directory changes each time that the host joins a cluster,
   * so read this at each use.
   */
  readonly fence: FenceDirectory;
  readonly system: NixSystem;
  /**
   * Whether KVM works, which runners learn from `N3X_KVM`, and the host's QEMU. Both may be detected only after the
   * start, so read them at each use.
   */
  readonly probes: Pick<HostProbes, 'kvm' | 'qemu'>;
  readonly journal: JournalPort;
  /** Hosts that may have a store path of a VM, the likeliest first. */
  readonly storePeers: (vm: string, path: string) => readonly StorePeer[];
  /** Gives this host's id and the cluster's state, which tell its VMs from VMs that others left. */
  readonly member?: MemberView;
  /** Wall time of the boot, the same for every n3xd of this boot; see `boot-wall.ts`. */
  readonly bootedAtMs?: number;
  /** Checks that the disk of `stateDir` is mounted. */
  readonly marks?: Pick<PoolMarks, 'checkStateDirectory'>;
  /** Prepares volumes for a start. */
  readonly volumes: Pick<
    VolumeDriver,
    'attach' | 'attachCopies' | 'unborrow' | 'observe' | 'imagePath' | 'store' | 'snapshots' | 'images'
  >;
  /** What live migrations need of the cluster. */
  readonly cluster?: () => LiveCluster | undefined;
  /** Keeps guests with user networking from acting as their host. */
  readonly userFilter?: UserFilter | undefined;
  /** Gives guests their secrets. */
  readonly secrets?: SecretDisks;
  /** The host's hardware for passthrough, and the directory that records which VM has which device. */
  readonly devices?: DeviceHost & { readonly directory: string };
  /** Called when an action is done. */
  readonly onDone: (token: number, outcome: DriverOutcome) => void;
  /** Called with the complete list of VMs on the host whenever it changes. */
  readonly onObserved: (vms: readonly ObservedVm[]) => void;
}
