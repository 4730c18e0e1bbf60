/** A stop that has failed, because the guest did not shut down and must not be killed. The guest keeps running. */
import type { VmStatus } from './vm.ts';

/** The command format from which the log reacts to such a stop. */
export const IGNORED_STOPS_SINCE = 9;
/** The reason of the driver's failure, of the VM's status, and of the event. */
export const STOP_IGNORED = 'StopIgnored';
/** The reason of the event about a move, a restore or a transfer that was given up for such a stop. */
export const NOT_STOPPED = 'NotStopped';

/** The way out for work that was given up. */
export function stopFirstText({ name }: { readonly name: string }): string {
  return `Run \`n3xctl vm stop ${name}\` and power it off from inside, or cut its power with \`n3xctl vm stop ${name} --force\`. Then try again`;
}

/** Whether the guest has ignored the stop for this generation of its VM, or for a later one. */
export function hasIgnoredStop(vm: {
  readonly generation: number;
  readonly status: Pick<VmStatus, 'reason' | 'observedGeneration'>;
}): boolean {
  return vm.status.reason === STOP_IGNORED && vm.status.observedGeneration >= vm.generation;
}
