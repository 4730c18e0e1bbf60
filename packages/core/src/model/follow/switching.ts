/**
 * Time limits and conditions for a switch: an update that activates a new NixOS system in a running guest, without a
 * restart. n3xctl uses this too, so it loads no schemas.
 */
import type { VmSpec, VmStatus } from '../vm/vm.ts';

/** The reason in the status of a running VM during a switch. */
export const SWITCHING = 'Switching';

/**
 * Minimum time in seconds for a switch. A VM's ready timeout may suit a fast boot, and yet be shorter than the wait for
 * failing units.
 */
const SWITCH_SECONDS_MIN = 20;
/**
 * Extra time in seconds for the result of a switch to pass through the log. It covers an election, or a restart of
 * n3xd.
 */
const CONFIRM_SECONDS = 60;
/** The activation may take this many times as long as the probes. */
const ACTIVATION_FACTOR = 5;

/** Returns the time limit in seconds for the guest's probes, which run after the activation. */
export function switchSeconds({ readyTimeoutSeconds }: Pick<VmSpec, 'readyTimeoutSeconds'>): number {
  return Math.max(SWITCH_SECONDS_MIN, readyTimeoutSeconds);
}

/**
 * Returns the time limit in seconds for the activation. It is generous, because the activation waits for every service
 * that starts, and an early rollback could run the previous version on a half-converted database.
 */
export function activationSeconds(spec: Pick<VmSpec, 'readyTimeoutSeconds'>): number {
  return ACTIVATION_FACTOR * switchSeconds(spec);
}

/** Returns the time in seconds after the activation, or after its limit, at which a guest rolls back by itself. */
export function selfRollbackSeconds(spec: Pick<VmSpec, 'readyTimeoutSeconds'>): number {
  return switchSeconds(spec) + CONFIRM_SECONDS;
}

/** Returns the runner whose system the guest runs. Undefined if the VM has no process. */
export function activeRunner(status: Pick<VmStatus, 'bootedRunner' | 'switchedRunner'>): string | undefined {
  return status.switchedRunner ?? status.bootedRunner;
}

/**
 * Returns why a guest with this spec cannot switch, as a clause to follow "because". Undefined if the spec does not
 * prevent it.
 */
export function switchObstacle({ source }: VmSpec): string | undefined {
  if (source.kind === 'flake' || source.hypervisor === 'qemu') return undefined;
  return withoutAgentText(source.hypervisor);
}

export function withoutAgentText(hypervisor: string): string {
  return `it runs on ${hypervisor}, which has no port for a guest agent`;
}
