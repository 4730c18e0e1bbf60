/** Defines the part of a VM's status that its host determines. */
import type { Halt } from '../../model/vm/health.ts';
import type { VmStatus } from '../../model/vm/vm.ts';

/** The phase of a VM and the reason for it, as its host sees them. `status.ts` completes this to the whole status. */
export interface Seen {
  readonly phase: VmStatus['phase'];
  readonly reason: string;
  readonly message: string;
  /** Set when n3x has given up starting it. */
  readonly halt?: Halt;
  /** Set while it waits for the VMs that must start before it: the log index at which the wait began. */
  readonly waitIndex?: number;
  /** Why its guest must reboot, although its spec asks for a switch to the new system without a reboot. */
  readonly rebootCause?: VmStatus['rebootCause'];
}
