/**
 * The types and helpers of the simulated VM driver: its reliability profile, its callbacks, and its interfaces to the
 * machine.
 */

import type { AttachedVolume } from '@n3x/core/model/volume/volume';
import type { DriverAction, DriverOutcome, DriverVm, ObservedVm } from '@n3x/core/ports/driver';
import type { LiveAction } from '@n3x/core/ports/live';
import type { MicroVm } from './micro-vm.ts';
import type { MirrorData } from './mirrors/contents.ts';
import type { VmProcessEvent } from './observer.ts';
import type { SimulatedPlaces } from './simulated-places.ts';

/** The virtual time that a driver needs. */
export interface DriverTime {
  readonly nowMs: number;
  after(delayMs: number, run: () => void): unknown;
}

/** How reliably the host builds and runs VMs. Chances are in permille, times in ms. */
export interface DriverProfile {
  readonly buildMs: readonly [number, number];
  readonly bootMs: readonly [number, number];
  readonly stopMs: readonly [number, number];
  /** Actions that fail and may be retried. */
  readonly failPermille: number;
  /** Actions that hang until they time out. */
  readonly hangPermille: number;
  readonly hangMs: number;
  /**
   * Starts whose process later ends on its own. A quarter of them is killed, and half of the others end with code 0.
   */
  readonly exitPermille: number;
  /** Starts whose guest later becomes unhealthy for a while. */
  readonly illPermille: number;
  /**
   * Starts whose guest later stops executing while its process lives on. Half of these guests have crashed, and the
   * others continue later.
   */
  readonly standstillPermille?: number;
  /** Whether the kernel resets a host whose guest executes past its lease. */
  readonly hasKernelWatchdog?: boolean;
  /** The build and boot times of single VMs by name, in place of the general ones. */
  readonly paces?: ReadonlyMap<string, Partial<Pick<DriverProfile, 'buildMs' | 'bootMs'>>>;
}

/** Returns the minimum and maximum time in ms that an action takes. */
export function durationOf(profile: DriverProfile, action: DriverAction): readonly [number, number] {
  switch (action.type) {
    case 'build':
      return profile.paces?.get(action.vm.name)?.buildMs ?? profile.buildMs;
    case 'start':
    case 'insert':
    case 'keys':
    case 'send':
    case 'resume':
    case 'plug':
    case 'switch':
    case 'keep':
      return [10, 100];
    case 'stop':
      return profile.stopMs;
    case 'remove':
      return [5, 50];
  }
}

/** A temporary problem of a driver. */
export type DriverTrouble = 'slow-driver' | 'failing-driver' | 'hanging-driver' | 'full-driver';

/** Callbacks to the loop. */
export interface DriverListener {
  observed(vms: readonly ObservedVm[]): void;
  done(token: number, outcome: DriverOutcome): void;
}

/** The mirror devices of a machine, for its other drivers and for the faults. */
export interface MirrorDevices {
  readonly data: MirrorData;
  /** Whether the mirror's device is open for this epoch. */
  isOpen(name: string, epoch: number): boolean;
  /** Whether the guest of this VM waits for a write. */
  isWaiting(uid: string): boolean;
  hasImages(): boolean;
  powerOff(isDiskLost: boolean): void;
  /** Cuts the machine off the storage network. Returns a function that reconnects it. */
  cut(): () => void;
}

/** The disks of the host, for a runner and its guest. */
export interface DriverDisks {
  /** The disk images and shares that guests declare in their own configuration. */
  readonly places?: SimulatedPlaces | undefined;
  readonly mirrors?: MirrorDevices | undefined;
  /** Called when a guest starts with these volumes. */
  open(volumes: readonly AttachedVolume[], epoch: number): void;
  /** Called when a guest writes to these volumes. */
  write(volumes: readonly AttachedVolume[]): void;
}

/** What a driver tells its machine, and asks of it. */
export interface DriverMachine {
  /** The process of a VM begins or ends, for any reason. */
  onProcess(uid: string, runs: boolean): void;
  /** Called before `onProcess`, with the cause of the start or end. */
  onCourse(course: VmProcessEvent): void;
  onFrozen(uid: string, isFrozen: boolean): void;
  /** Whether the fencing watchdog is armed, so that VMs under it may start. */
  mayStart(): boolean;
  /** Whether the daemon is stalled. It then learns of a freeze only at its next poll. */
  isStalled(): boolean;
  readonly disks: DriverDisks;
}

/** A machine without observers, whose callbacks do nothing. */
export const BARE_MACHINE: DriverMachine = {
  onProcess: () => undefined,
  onCourse: () => undefined,
  onFrozen: () => undefined,
  mayStart: () => true,
  isStalled: () => false,
  disks: { open: () => undefined, write: () => undefined },
};

/**
 * Name of the module that makes a source bad. With the text `build` it cannot be built, and with `boot` its guest never
 * becomes ready. `simulated-switches.ts` knows further texts.
 */
export const BAD_MODULE = 'bad';

/** Returns the text of the module {@link BAD_MODULE} in a spec, or an empty string for a good source. */
export function flawOf({ source }: DriverVm['spec']): string {
  const module = source.kind === 'inline' ? source.modules[0] : undefined;
  return module?.kind === 'text' && module.name === BAD_MODULE ? module.text : '';
}

/** What live migrations can do to the processes of a machine. */
export interface ProcessControl {
  /** Lets the guest execute on the receiving side of a migration. */
  wake(vm: MicroVm, start: Extract<DriverAction, { type: 'start' }>): void;
  pause(vm: MicroVm, isPaused: boolean): void;
  /** Kills the process. */
  kill(vm: MicroVm): void;
  /** Reports all VMs to the daemon. */
  report(): void;
}

/** The live migrations of a machine. */
export interface MachineTransfers {
  /** The paused process of a receiver has started. */
  receive(vm: MicroVm, start: Extract<DriverAction, { type: 'start' }>): void;
  perform(vm: MicroVm, action: LiveAction): DriverOutcome;
}
