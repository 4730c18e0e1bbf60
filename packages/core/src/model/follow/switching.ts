/** Updates that switch a running NixOS guest in place. n3xctl uses this too, so it loads no schemas. */
import type { VmSpec, VmStatus } from '../vm/vm.ts';

/** The reason in the status of a running VM during a switch. */
export const SWITCHING = 'Switching';

/** Minimum time in seconds for a switch. A limit that suits a fast boot may be shorter than the wait for failing units. */
const SWITCH_SECONDS_MIN = 20;
/** Further time in seconds for the verdict to pass through the log. It covers an election, or a restart of n3xd. */
const CONFIRM_SECONDS = 60;
const ACTIVATION_FACTOR = 5;

/** Time in seconds for the probes, after the activation. */
export function switchSeconds({ readyTimeoutSeconds }: Pick<VmSpec, 'readyTimeoutSeconds'>): number {
  return Math.max(SWITCH_SECONDS_MIN, readyTimeoutSeconds);
}

/**
 * Time in seconds for the activation. It waits for every service that starts, and the way back would put the previous version on a
 * database that is half converted.
 */
export function activationSeconds(spec: Pick<VmSpec, 'readyTimeoutSeconds'>): number {
  return ACTIVATION_FACTOR * switchSeconds(spec);
}

/** Time in seconds after the activation, or after its limit, at which a guest goes back by itself. */
export function timerSeconds(spec: Pick<VmSpec, 'readyTimeoutSeconds'>): number {
  return switchSeconds(spec) + CONFIRM_SECONDS;
}

/** The runner whose system the guest runs. Undefined without a process. */
export function activeRunner(status: Pick<VmStatus, 'bootedRunner' | 'switchedRunner'>): string | undefined {
  return status.switchedRunner ?? status.bootedRunner;
}

/** Why no guest with this spec can switch, as a text to follow "because". */
export function switchObstacle({ source }: VmSpec): string | undefined {
  if (source.kind === 'flake' || source.hypervisor === 'qemu') return undefined;
  return withoutAgentText(source.hypervisor);
}

export function withoutAgentText(hypervisor: string): string {
  return `it runs on ${hypervisor}, which has no port for a guest agent`;
}
