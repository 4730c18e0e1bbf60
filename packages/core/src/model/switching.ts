/** Updates that switch a running NixOS guest in place. n3xctl uses this too, so it loads no schemas. */
import type { VmSpec, VmStatus } from './vm.ts';

/** The reason in the status of a running VM during a switch. */
export const SWITCHING = 'Switching';

/** Minimum time in seconds for a switch. A limit that suits a fast boot may be shorter than the wait for failing units. */
const SWITCH_SECONDS_MIN = 20;
/** Further time in seconds for the verdict to pass through the log. It covers an election, or a restart of n3xd. */
const CONFIRM_SECONDS = 60;

/** Time in seconds for the activation of a system and its probes. */
export function switchSeconds({ readyTimeoutSeconds }: Pick<VmSpec, 'readyTimeoutSeconds'>): number {
  return Math.max(SWITCH_SECONDS_MIN, readyTimeoutSeconds);
}

/** Time in seconds after which a guest goes back by itself. */
export function timerSeconds(spec: Pick<VmSpec, 'readyTimeoutSeconds'>): number {
  return switchSeconds(spec) + CONFIRM_SECONDS;
}

/** Time in seconds for which an activation waits for units that had failed before: half of the time for the switch. */
export function patienceSeconds(timer: number): number {
  return Math.floor((timer - CONFIRM_SECONDS) / 2);
}

/** The runner whose system the guest runs. Undefined without a process. */
export function activeRunner(status: Pick<VmStatus, 'bootedRunner' | 'switchedRunner'>): string | undefined {
  return status.switchedRunner ?? status.bootedRunner;
}

/** Why no guest with this spec can switch, as a text to follow "because". */
export function switchObstacle({ source }: VmSpec): string | undefined {
  if (source.kind === 'flake' || source.hypervisor === 'qemu') return undefined;
  return `it runs on ${source.hypervisor}, which has no port for a guest agent`;
}
