/** Defines a microVM on the disk of a simulated host, and converts it to the form that the driver reports. */

import type { BootState } from '@n3x/core/model/move/live';
import type { AttachedVolume } from '@n3x/core/model/volume/volume';
import type { Cdroms, LastExit, ObservedKeys, ObservedVm, UsedVolume } from '@n3x/core/ports/driver';
import type { Transfer } from '@n3x/core/ports/live';
import type { ObservedSwitch } from '@n3x/core/ports/switch';
import { blockIn } from './guest-blocks.ts';
import type { Tenant } from './tenant.ts';

/** The simulated state of one microVM and its process. */
export interface MicroVm {
  readonly name: string;
  /** Identifies the cluster member that created or adopted it. */
  mark: Tenant['mark'];
  /** Whether n3x has marked it as a VM that n3x manages. */
  managed: boolean;
  uid: string;
  epoch: number;
  builtGeneration: number;
  runner: string;
  /** The VM's count of requested restarts at its last start. */
  restarts: number;
  /** The VM's generation at its last start. */
  startedGeneration: number;
  /** Number of starts so far. */
  starts: number;
  /** The times at which it was started again after its process had ended, oldest first. */
  again: readonly number[];
  /** The resources that the built configuration needs, if the build has reported them. */
  evaluated: ObservedVm['evaluated'];
  unhealthy: boolean;
  /**
   * When its guest last became unhealthy, on the host's clock. Undefined if the guest of this process was always
   * healthy.
   */
  unhealthySinceMs: number | undefined;
  bootedRunner: string;
  /** The runner before `runner`, which is also protected from garbage collection. */
  oldRunner?: string | undefined;
  /** The host's record of the last switch, in which the running guest activates a new system without a reboot. */
  lastSwitch?: ObservedSwitch | undefined;
  /** The system that its guest really runs. */
  guestSystem?: GuestSystem | undefined;
  cdroms?: Cdroms | undefined;
  /** The volumes of its process, or of its last one. */
  volumes?: readonly AttachedVolume[];
  /** The ssh keys that the guest accepts. */
  authorizedKeys?: readonly string[];
  /** What the driver knows about those keys. */
  keys?: ObservedKeys | undefined;
  process: { readonly pid: number; readonly startedAtMs: number } | undefined;
  ready: boolean;
  /** Whether the fencing watchdog has its process on its list. */
  fenced: boolean;
  /** The step of a change to the watchdog's list that the last poll has carried out. */
  fenceIndex?: number | undefined;
  /** Whether the fencing watchdog freezes that process instead of killing it. */
  freezes: boolean;
  /** Time in ms for which the VM keeps running after the watchdog has fired. */
  graceMs: number;
  frozen: boolean;
  /** When that last began, on the host's clock. */
  frozenAtMs?: number;
  /** When that process was last thawed, on the host's clock. */
  thawedAtMs: number | undefined;
  lastExit: LastExit | undefined;
  /** Whether the fencing watchdog ended its last process. */
  leaseLost: boolean;
  /** The last process whose guest has ignored a stop. */
  askedPid?: number;
  /** Whether QEMU has paused the guest. */
  paused?: boolean;
  /** Set while the guest of the process `pid` does not execute, and n3x is not the cause. */
  standstill?:
    | { readonly pid: number; readonly runState: string; readonly isCrash: boolean; readonly sinceMs: number }
    | undefined;
  /** The virtual hardware that its guest has booted with. */
  bootState?: BootState | undefined;
  /** The `-cpu` of its process, unless that is the runner's own. */
  cpu?: string | undefined;
  /** The state of its live migration, if any. */
  transfer?: Transfer | undefined;
}

/** The in-memory state of a guest that has begun a switch. Systems are identified by the names of their runners. */
export interface GuestSystem {
  runner: string;
  /** The system to which the guest's timer reverts. */
  good: string;
  trial?: { phase: 'activating' | 'trial' | 'kept' | 'reverted' };
}

/** Returns the system state of a running guest, and creates it on first use. */
export function guestSystemOf(vm: MicroVm): GuestSystem {
  vm.guestSystem ??= { runner: vm.bootedRunner, good: vm.bootedRunner };
  return vm.guestSystem;
}

/**
 * The kinds of source, at the end of a runner's name, whose guests report their units. With `unit`, a service fails.
 */
const REPORTS_UNITS = /\/(?:well|unit|hang|kernel)$/;

/**
 * Returns the failed units of guest `name` under the system `runner`. A guest whose name ends with 1 or 3 has a failed
 * unit under every system.
 */
export function failedUnitsIn(name: string, runner: string): string[] {
  return [...(runner.endsWith('/unit') ? ['app.service'] : []), ...(/[13]$/.test(name) ? ['old.service'] : [])];
}

/** A microVM before its first build. Only its name, uid and owner are known. */
export function unbuiltVm(name: string, uid: string, { mark }: Tenant): MicroVm {
  return {
    mark,
    name,
    uid,
    managed: true,
    epoch: 0,
    builtGeneration: 0,
    runner: '',
    restarts: 0,
    startedGeneration: 0,
    starts: 0,
    again: [],
    evaluated: undefined,
    unhealthy: false,
    bootedRunner: '',
    process: undefined,
    unhealthySinceMs: undefined,
    ready: false,
    fenced: false,
    lastExit: undefined,
    leaseLost: false,
    freezes: false,
    graceMs: 0,
    frozen: false,
    thawedAtMs: undefined,
  };
}

/** Returns why the guest has stopped executing, if that applies to the VM's current process. */
export function standstillIn(vm: MicroVm | undefined): MicroVm['standstill'] {
  return vm?.standstill?.pid === vm?.process?.pid ? vm?.standstill : undefined;
}

function usedVolumes(volumes: readonly AttachedVolume[], isOpen: boolean): UsedVolume[] {
  return volumes.flatMap(({ uid, name, mirror, declared }) =>
    mirror === undefined ? { uid, name, ...(isOpen && { isOpen }), ...(declared && { declared }) } : [],
  );
}

/** The VM in the form that its driver reports. */
export function toObservedVm(vm: MicroVm): ObservedVm {
  const { name, uid, epoch, builtGeneration, restarts, startedGeneration, again, runner, process, ready, lastExit } =
    vm;
  const { bootedRunner, mark } = vm;
  const currentStandstill = standstillIn(vm);
  const activeRunner = vm.guestSystem?.runner ?? bootedRunner;
  return {
    name,
    ...(vm.managed ? { managed: { uid, mark, epoch, builtGeneration, restarts, startedGeneration, again } } : {}),
    ...(!vm.managed && process && { unmanagedRun: { macs: [blockIn(bootedRunner)?.mac ?? []].flat() } }),
    currentRunner: runner,
    ...(process === undefined ? {} : { process, bootedRunner }),
    ready,
    ...(vm.oldRunner !== undefined && process === undefined && { oldRunner: vm.oldRunner }),
    ...(vm.lastSwitch && { lastSwitch: vm.lastSwitch }),
    ...(ready &&
      REPORTS_UNITS.test(activeRunner) && { units: { failed: failedUnitsIn(name, activeRunner), isComplete: true } }),
    ...(vm.volumes && { volumes: usedVolumes(vm.volumes, process !== undefined) }),
    ...(vm.cdroms && { cdroms: vm.cdroms }),
    ...(vm.bootState && process && { bootState: vm.bootState }),
    ...(vm.keys && process && { keys: vm.keys }),
    ...(vm.transfer && { transfer: vm.transfer }),
    ...(vm.evaluated === undefined ? {} : { evaluated: vm.evaluated }),
    ...(vm.unhealthy ? { unhealthy: true, said: 'the simulated probe fails' } : {}),
    ...(lastExit === undefined ? {} : { lastExit }),
    ...(currentStandstill && { runState: currentStandstill.runState }),
    ...(vm.frozen ? { frozen: true, frozenAtMs: vm.frozenAtMs ?? 0 } : {}),
    ...(vm.fenceIndex !== undefined && process && { fenceIndex: vm.fenceIndex }),
    ...(vm.thawedAtMs === undefined ? {} : { thawedAtMs: vm.thawedAtMs }),
    ...(vm.leaseLost && process === undefined ? { leaseLost: true } : {}),
  };
}
