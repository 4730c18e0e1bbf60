/**
 * Translates the run states in which QEMU does not execute a guest (qemu-qmp-ref(7), `RunState`) into a reason and a
 * message for the VM's status.
 */

/** Reason in the status of a guest that QEMU has stopped by itself. That counts as an exit with an error. */
export const CRASHED = 'Crashed';
/** Reason in the status of a guest that is paused until its disk has free space. QEMU holds its last writes. */
export const IO_ERROR = 'IoError';
const PAUSED = 'Paused';
/** Reason in the status of a guest whose boot has stopped at a shell. */
export const EMERGENCY_MODE = 'EmergencyMode';
/**
 * n3x's own state for a guest that has shut down while its hypervisor, which is not QEMU, keeps running. It counts as a
 * clean exit.
 */
export const POWERED_OFF = 'powered-off';
/**
 * n3x's own state for a guest that has shut down to reboot, and whose hypervisor does not boot it again. cloud-hypervisor then waits
 * for a virtiofsd that has ended.
 */
export const REBOOTING = 'rebooting';
/** n3x's own state for a guest whose storage daemon has ended. It would wait for its disks for ever. */
export const DISKS_LOST = 'disks-lost';

/** States that only a command on the monitor, or an argument of QEMU, brings about. */
const ORDERED: ReadonlySet<string> = new Set([
  'paused',
  'prelaunch',
  'inmigrate',
  'finish-migrate',
  'postmigrate',
  'save-vm',
  'restore-vm',
  'colo',
]);

/** The states that count as a crash, each with its explanation. */
const CRASHES: ReadonlyMap<string, string> = new Map([
  ['internal-error', 'KVM could not execute the guest'],
  ['guest-panicked', "the guest's kernel has panicked"],
  ['watchdog', 'the guest hung, and its watchdog device has expired'],
  ['shutdown', 'the guest has shut down, but QEMU did not exit'],
  ['suspended', 'the guest has suspended itself'],
  ['debug', 'the guest has stopped at a breakpoint'],
]);

/** n3x's own states for a guest that a crash has reset. Only the guest's console shows such a crash. */
const RESETS: ReadonlyMap<string, string> = new Map([
  ['reset-by-panic', "the guest's kernel has panicked"],
  ['reset-by-watchdog', 'the guest hung, and its watchdog device has expired'],
]);

/** Why a guest is not executing, in the form of a VM's status. */
export interface Standstill {
  readonly reason: typeof CRASHED | typeof IO_ERROR | typeof PAUSED | 'PoweredOff' | 'Rebooting';
  readonly message: string;
}

/** Explains any state but `running`. An unknown state is a crash. */
export function standstillOf(runState: string): Standstill {
  if (runState === POWERED_OFF) return { reason: 'PoweredOff', message: 'the guest has powered off' };
  if (runState === REBOOTING)
    return { reason: 'Rebooting', message: 'the guest reboots, and needs a new process for that' };
  if (runState === DISKS_LOST) return { reason: CRASHED, message: 'the storage daemon of its disks has ended' };
  if (runState === 'io-error') {
    const message =
      'the guest is paused, because the disk with its volumes is full: free some space on this host, and the guest continues. On LVM or ZFS, a failing disk pauses it too';
    return { reason: IO_ERROR, message };
  }
  if (ORDERED.has(runState)) {
    const message = `somebody has paused the guest (its state: ${runState}): resume it through its hypervisor, or reset the VM`;
    return { reason: PAUSED, message };
  }
  const cause = CRASHES.get(runState) ?? 'QEMU has stopped the guest';
  return { reason: CRASHED, message: RESETS.get(runState) ?? `${cause} (QEMU's state: ${runState})` };
}

/** Whether the guest has shut down by itself, while its process keeps running. */
export function isOrderly(runState: string | undefined): boolean {
  return runState === POWERED_OFF || runState === REBOOTING;
}

/**
 * Whether the guest has stopped for good while its process keeps running: it has crashed or shut down. n3x never
 * resumes such a guest.
 */
export function isCrash(runState: string | undefined): boolean {
  if (isOrderly(runState)) return true;
  return runState !== undefined && runState !== 'running' && standstillOf(runState).reason === CRASHED;
}

/** Whether a status has the reason of a guest that has failed to boot. */
export function hasFailedToBoot({ reason }: { readonly reason: string }): boolean {
  return reason === 'NotReadyInTime' || reason === EMERGENCY_MODE;
}
