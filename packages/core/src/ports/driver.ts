/**
 * The port for the microVM driver of one host. Actions are messages: `perform` returns immediately, and the outcome
 * comes back to the loop as a `driverDone` input. Every action is idempotent: it succeeds if its work is already done.
 * An `observed` input that shows the effect of an action comes before its `driverDone`.
 *
 * `current` is the link to the runner for a VM's next start. A pin is a flake reference with the exact version that it
 * resolved to. To stamp a volume is to record the epoch of its writer next to its image.
 */

import type { NamedMapping } from '../model/device/device.ts';
import type { BootState, Processor } from '../model/move/live.ts';
import type { SeenAddress } from '../model/network/vm-address.ts';
import type { BootIdentity } from '../model/vm/boot.ts';
import type { Built, Pin } from '../model/vm/built.ts';
import type { UnitsReport } from '../model/vm/console-signs.ts';
import type { KeySettings, WantedKeys } from '../model/vm/guest-keys.ts';
import type { Killed } from '../model/vm/killed.ts';
import type { Evaluated } from '../model/vm/revision.ts';
import type { Allocation, InlineSource, Power, VmSpec } from '../model/vm/vm.ts';
import type { VmIo } from '../model/vm/vm-io.ts';
import type { Need } from '../model/vm/vm-pins.ts';
import type { Declaration } from '../model/volume/data-place.ts';
import type { AttachedVolume } from '../model/volume/volume.ts';
import type { Incoming, LiveAction, Transfer } from './live.ts';
import type { Mark } from './mark.ts';
import type { ObservedSwitch, SwitchAction } from './switch.ts';

/** Maximum number of restart times that a driver keeps per VM. */
export const RESTART_TIMES_MAX = 64;

/** Reason of a build that the loop has cancelled. */
export const CANCELLED = 'Cancelled';

/** Reason of a start that came too late for its host's lease, so that the fencing watchdog did not allow it. */
export const NO_LEASE = 'NoLease';

/** Reason of a start that failed because a host port of the VM is in use. */
export const PORT_IN_USE = 'PortInUse';

/** A VM as the driver sees it: enough to build and run it without asking the cluster. */
export interface DriverVm {
  readonly name: string;
  readonly uid: string;
  readonly epoch: number;
  readonly generation: number;
  readonly spec: VmSpec;
  readonly allocation: Allocation;
  /** The guest's last known addresses on networks with a bridge, for probes and connections to it. */
  readonly seenAddresses?: readonly SeenAddress[] | undefined;
  /** Counts requested rebuilds of the same source. A changed number requires a new build. */
  readonly rebuilds: number;
  /**
   * Set for a build that a user has just asked for. It takes no copy that Nix has fetched earlier of a flake that the
   * spec names. If the flake's server is away, a `first` build waits, and an `update` fails.
   */
  readonly fetches?: 'first' | 'update';
  /**
   * A past build to restore. If the host still has its store path, that becomes `current` without a build. Otherwise
   * the spec is built.
   */
  readonly restore?: {
    readonly runner: string;
    readonly evaluated?: Evaluated;
  };
  /** The result of this build on the VM's previous host. The same result must run here. */
  readonly made?: Built & { readonly evaluated?: Evaluated };
  /**
   * A build that only an agent host has reported, and no server vouches for. It replaces `made`, and this host must
   * build from these sources itself.
   */
  readonly claimed?: Pick<Built, 'runner' | 'pins'>;
  /** The version of a user's own flake that the leader has found for a new build. */
  readonly flakePin?: Pin;
  /** Set for a live migration: even a runner that n3xd writes itself must be the one in `made`. */
  readonly isExact?: true;
  /**
   * With `isExact`: the runner that the guest has booted, if it has since switched to another system in place. If this
   * host can get that runner, it becomes `oldRunner`.
   */
  readonly booted?: string;
  /**
   * Source versions for the flake that n3x writes. They come from the previous build, the VM's set or the cluster. If a
   * pin here or in `claimed` has an `agentId`, the host must resolve the reference itself, and fail if it finds a
   * different version.
   */
  readonly pins?: readonly Pin[];
  /** NixOS's `system.stateVersion` for the flake that n3x writes. Absent before the first build. */
  readonly stateVersion?: string;
  /**
   * The uids of the volumes that were restored from a snapshot or a replica, and replace earlier volumes. Absent when
   * there are none.
   */
  readonly restoredVolumes?: readonly string[];
  /** Names of the declared volumes that a new build must still use; see `droppedVolumeProblem`. */
  readonly neededVolumes?: readonly string[];
  /** The paths of those volumes that a new build must keep. The other volumes follow their mount points. */
  readonly neededPaths?: readonly string[];
  /** Paths that have lost their volumes. The guest does not start with an empty image or share there. */
  readonly detachedPaths?: readonly string[];
  /** Paths on shared storage that had files when its guest last ran. It does not start on a host where they are empty. */
  readonly filledPaths?: readonly string[];
  /** The credential files and sources of shares that the cluster has a copy of. The host need not have them. */
  readonly carriedPaths?: readonly string[];
  /** Set for the test of a backup. Its build must have no links that lead anywhere, and write only to its own directory. */
  readonly isolated?: true;
  /** The hardware revision that it was created with; see `hardwareOf`. */
  readonly hardware?: number;
  /**
   * The values by which an image-based guest recognises its machine. They go into the runner and the seed (cloud-init's
   * data) that n3x writes.
   */
  readonly identity?: BootIdentity;
  /** The last change of an image-based guest's ssh keys: its generation, and the removed keys. */
  readonly keyChange?: KeySettings['keyChange'];
  /** Set for the clone of a generated guest, which replaces the ssh host keys on its disk once. */
  readonly needsOwnKeys?: true;
  /** Whether its guest must stop executing when the host's fencing watchdog fires. */
  readonly fenced: boolean;
  /**
   * Identifies a step in turning failover on or off for a running guest, during which `fenced` may change.
   * {@link ObservedVm.fenceIndex} confirms the step.
   */
  readonly fenceIndex?: number;
  /**
   * With `fenced`: the watchdog freezes the VM's process instead of killing it. Set only in calls of
   * {@link DriverPort.watch}.
   */
  readonly freezes?: true;
  /** With `freezes`: it runs on for this many ms after the watchdog has fired. */
  readonly graceMs?: number;
  /**
   * Overrides the time limit of a stop that waits for the guest. `expired`: kill the guest now. `held`: the time limit
   * is suspended, and restarts afterwards. Set only in calls of {@link DriverPort.watch}.
   */
  readonly stopLimit?: 'expired' | 'held' | undefined;
  /**
   * The volumes to start it with. Before a runner sees them, the driver checks each one again and durably stamps it
   * with the epoch. Absent when there are none.
   */
  readonly volumes?: readonly AttachedVolume[];
}

/** The id of the image in each CD-ROM drive; null for an empty drive. */
export type Cdroms = readonly (string | null)[];

/** One action on one VM. Each VM has at most one in progress. */
export type DriverAction =
  /**
   * Evaluate and build the runner, protect it from garbage collection and make it `current`. This starts nothing. A
   * process of the previous runner keeps running, and that runner stays protected too. `sourcesOnly`: only look up the
   * sources that have no pin, and return all pins. That leaves nothing of the VM on the host. With `needs`, look up only
   * these sources, and leave out each that cannot be read.
   */
  | { readonly type: 'build'; readonly vm: DriverVm; readonly sourcesOnly?: true; readonly needs?: readonly Need[] }
  /**
   * Start the `current` runner. Done once its process runs; readiness is observed separately. `again`: this is a
   * restart after the process has ended, so its time is added to `managed.again`. Any other start clears that list.
   */
  | {
      readonly type: 'start';
      readonly vm: DriverVm;
      readonly restarts: number;
      readonly again?: true;
      readonly cdroms?: Cdroms;
      /** Its devices and folders on this host. The driver takes them back when the process has ended. */
      readonly devices?: readonly NamedMapping[];
      /** Set if its process should be able to migrate live. */
      readonly bootState?: BootState;
      /** The CPU for its guest, and the processor of this host. Only `spec.cpu` overrides a runner's own model. */
      readonly cpu?: { readonly booted: BootState; readonly here: Processor };
      /** Set if the process is the receiver of a live migration. */
      readonly incoming?: Incoming;
    }
  | LiveAction
  | SwitchAction
  /**
   * Begin to set the ssh keys of its running guest through the guest agent. This does not wait for the guest:
   * `ObservedVm.keys` has the result.
   */
  | { readonly type: 'keys'; readonly name: string; readonly uid: string; readonly wanted: WantedKeys }
  /** Change the CD-ROMs of its process, if it has one. The images are on this host. */
  | { readonly type: 'insert'; readonly name: string; readonly uid: string; readonly cdroms: Cdroms }
  /** Give its process, if it has one, these volumes of `source` as disks. They are checked and stamped as for a start. */
  | {
      readonly type: 'plug';
      readonly name: string;
      readonly uid: string;
      readonly epoch: number;
      readonly source: InlineSource;
      readonly volumes: readonly AttachedVolume[];
    }
  /**
   * Ask the guest to shut down, wait up to `timeoutSeconds`, then kill it. Done once nothing of it runs. This clears
   * the last exit, and never thaws a frozen guest. `unhealthy`: it is stopped because it is unhealthy, which becomes
   * its last exit.
   */
  | {
      readonly type: 'stop';
      readonly name: string;
      readonly uid: string;
      readonly timeoutSeconds: number;
      /**
       * Names the request, if the guest must not be killed. The action then fails with `StopIgnored` instead, and leaves
       * the guest as it is. A `stopLimit` that has expired still kills.
       */
      readonly spares?: string;
      readonly unhealthy?: true;
      /** With `unhealthy`: the state in which QEMU has stopped the guest. */
      readonly crashed?: string;
    }
  /**
   * Remove its state directory, links and GC roots. Only used after a stop. Whatever n3x did not make there is set aside.
   * `discard`: paths in that directory, relative to it, whose data is deleted instead. Mounted file systems always stay.
   * `livesOn`: the guest of a user's flake runs elsewhere now, so this host's own configuration must never start it.
   */
  | {
      readonly type: 'remove';
      readonly name: string;
      readonly uid: string;
      readonly discard?: readonly string[];
      readonly livesOn?: true;
    };

/** The outcome of an action. */
export type DriverOutcome =
  /** `found`: the result of a build with `sourcesOnly`. */
  | { readonly ok: true; readonly found?: readonly Pin[] }
  | {
      readonly ok: false;
      /**
       * A short stable word: `FlakeNotFound`, `AttributeMissing`, `BuildFailed`, `StartFailed`, `DiskFull`,
       * `NotManaged`...
       */
      readonly reason: string;
      /** One line for people. */
      readonly message: string;
      /** Whether a retry without changes may succeed. */
      readonly retriable: boolean;
      /**
       * With {@link PORT_IN_USE}: host ports used by other programs. First the VM's own ports, then ports that must not
       * replace them.
       */
      readonly ports?: readonly number[];
    };

/**
 * A VM as the driver finds it on the host. Everything is read from the host itself, never from memory alone. All times
 * are in ms on the boot clock (`HostLoop.clock`), so that changing the wall clock has no effect. Times before this boot
 * are negative.
 */
export interface ObservedVm {
  readonly name: string;
  /** The identity that n3x wrote next to the VM; absent for a VM that n3x does not manage and leaves alone. */
  readonly managed?: {
    readonly uid: string;
    /** The cluster and host that last created or adopted it. Absent if an older version of n3x created it. */
    readonly mark?: Mark;
    readonly epoch: number;
    /** Generation that `currentRunner` was built for. Zero before the first build. */
    readonly builtGeneration: number;
    /** Value of `restarts` at the last start. */
    readonly restarts: number;
    /** Generation of the VM at the last start; absent before the first. */
    readonly startedGeneration?: number;
    /** Times of restarts after its process had ended, oldest first, at most {@link RESTART_TIMES_MAX}. */
    readonly again?: readonly number[];
  };
  /**
   * Describes the owner of a VM that n3x made for another cluster or host. Such a VM is treated like any VM that n3x
   * does not manage.
   */
  readonly leftBy?: string;
  /** Set while a VM that n3x does not manage runs. `macs` leaves out those on user networking. */
  readonly unmanagedRun?: { readonly macs: readonly string[] };
  readonly currentRunner?: string;
  readonly bootedRunner?: string;
  /** The runner before `currentRunner`, which is protected from garbage collection too. Only given without a process. */
  readonly oldRunner?: string;
  /** The last attempt to update the guest of its process in place, without a reboot. */
  readonly lastSwitch?: ObservedSwitch;
  /** The hypervisor's process. It was verified that the driver started it. */
  readonly process?: { readonly pid: number; readonly startedAtMs: number };
  /** Whether the guest has been ready since its process started. */
  readonly ready: boolean;
  /** Set when its health probe has failed too many times in a row after the startup grace period. */
  readonly unhealthy?: true;
  /** QEMU's run state of a paused guest. Absent in the pauses of snapshots and moves. May be some seconds old. */
  readonly runState?: string;
  /** Last error of the current probe, or why the guest is paused, in one line. May be some seconds old. */
  readonly said?: string;
  /** Resources that the built configuration needs. */
  readonly evaluated?: Evaluated;
  /** Inputs of `currentRunner`, if known. */
  readonly built?: Built;
  /** The images that n3x has last put into its CD-ROM drives. The guest may have ejected them since. */
  readonly cdroms?: Cdroms;
  /** The result of the last `keys` action on this process, as far as this run of the daemon knows. */
  readonly keys?: ObservedKeys;
  /** One line that names a device or folder that the VM's process has lost, and the remedy. */
  readonly lacks?: string;
  /** Why its build has not begun, when that is for lack of memory. One line. */
  readonly buildWaits?: string;
  /** How the process last exited on its own since the last start. */
  readonly lastExit?: LastExit;
  /** Its last stop had to kill it. A start does not change this. */
  readonly killed?: Killed;
  /** The fencing watchdog has frozen the VM's process. Only {@link DriverPort.thaw} resumes it. */
  readonly frozen?: true;
  /** When that happened, on the boot clock. It may be before this daemon's start. */
  readonly frozenAtMs?: number;
  /**
   * Repeats {@link DriverVm.fenceIndex}, once the watchdog treats the process as `fenced` says. A frozen process stays
   * fenced.
   */
  readonly fenceIndex?: number;
  /**
   * When the VM's process was last thawed, or resumed from a paused `runState`, as far as this run of the daemon knows.
   */
  readonly thawedAtMs?: number;
  /** The fencing watchdog has recorded that it killed the last process. Nothing has been started since. */
  readonly leaseLost?: true;
  /** Set while it has a process that can migrate live. */
  readonly bootState?: BootState;
  /** Set if its process runs without KVM. */
  readonly emulated?: true;
  /**
   * Set if the guest agent could not set the guest's clock after the last pause, as far as this run of the daemon
   * knows.
   */
  readonly clockNotSet?: true;
  /** Its console shows that the boot has stopped in emergency mode. */
  readonly emergency?: true;
  /** What the guest of its process has last reported about its units. */
  readonly units?: UnitsReport;
  /** This host's side of a live migration of the VM. */
  readonly transfer?: Transfer;
  /** The I/O backends of its disks and network cards. */
  readonly io?: VmIo;
  /** The volumes of its process, or of its last process, except mirrored ones. Absent before its first start. */
  readonly volumes?: readonly UsedVolume[];
}

/** What a shutdown of the host waits for, because of the start order of VMs. The loop ends each wait in limited time. */
export interface ShutdownOrder {
  /** Names of the VMs whose guests must not begin to shut down. */
  readonly held: readonly string[];
  /**
   * Whether n3xd must keep running after its last guest has stopped, because other hosts need the quorum for their
   * shutdown order.
   */
  readonly staysUp: boolean;
}

/** A volume that a guest was given. */
export interface UsedVolume {
  /** The image or share of the guest's configuration that it serves. */
  readonly declared?: Declaration;
  readonly uid: string;
  readonly name: string;
  /** Set if the kernel shows that its process has the image open. May be some minutes old. */
  readonly isOpen?: true;
}

/**
 * The result of setting the ssh keys of one generation. It contains no text from the guest, so a guest cannot fill the
 * log.
 */
export interface ObservedKeys {
  readonly generation: number;
  /**
   * `confirmed`: the guest has said that it has the keys. `noAgent`: it has no guest agent. That becomes `failed` when
   * one appears.
   */
  readonly state: 'asked' | 'confirmed' | 'noAgent' | 'failed';
}

/** How a process exited. `atMs` counts as in {@link ObservedVm}. */
export interface LastExit {
  /** Null when a signal ended it, or its exit was not observed. */
  readonly code: number | null;
  readonly signal: string | null;
  /** If the exit was not observed: the time of the first check after it. */
  readonly atMs: number;
  /** Set when it was stopped because it was unhealthy. */
  readonly unhealthy?: true;
  /** With `unhealthy`: the state in which QEMU had stopped the guest. */
  readonly crashed?: string | undefined;
}

/**
 * The sources of guests (flakes in the Nix store) that the host keeps. Each is named by the `stored` field of its pin.
 */
export interface KeptSources {
  /** Protect these from garbage collection, and release all others. */
  readonly keep: readonly string[];
  /** Copy these from other hosts, if they are missing. */
  readonly copy: readonly string[];
}

/** What the host must implement to run microVMs. */
export interface DriverPort {
  /** The `driverDone` input repeats `token`. */
  perform(token: number, action: DriverAction): void;
  /**
   * Cancels the build that was started with `token`, even if it is still queued. Its outcome then follows soon: {@link
   * CANCELLED}, or its result if it finished first. Any other token has no effect.
   */
  cancel(token: number): void;
  /**
   * Resumes a frozen process, unless `untilMs` on the boot clock has passed by then. This is not an action: it does not
   * wait for the VM's current action, which may itself wait for the guest. An observation shows the result.
   */
  thaw(name: string, untilMs: number): void;
  /** Tells the driver which sources to keep. It tries once, in the background. */
  keepSources(sources: KeptSources): void;
  /** Tells the driver what must wait if the host shuts down. Replaces the previous order. */
  orderShutdown(order: ShutdownOrder): void;
  /** Tells the driver which VMs to probe, and how. Replaces the previous list. */
  watch(vms: readonly { readonly vm: DriverVm; readonly power: Power }[]): void;
}
