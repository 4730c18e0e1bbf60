/** The message for a stop that had to kill the guest. */
import type { Killed } from './killed.ts';
import type { Vm } from './vm.ts';

/** The reason in the event about such a stop. */
export const STOPPED_HARD = 'StoppedHard';

/**
 * Says why the guest was killed, and how to avoid that. For a member of a set, the suggested command updates the set.
 */
export function killedText({ name, memberOf }: Pick<Vm, 'name' | 'memberOf'>, { cause, seconds }: Killed): string {
  const updateCommand = `n3xctl vm update ${memberOf?.set ?? name}`;
  const lossText = 'so unsaved data may be lost';
  return cause === 'timeout'
    ? `killed because it did not shut down within ${seconds} s, ${lossText}. \`n3xctl vm logs ${name}\` shows whether it began to. If it did, give it more time: \`${updateCommand} --stop-timeout ${Math.min(3600, Math.max(60, 2 * seconds))}s\``
    : `killed because its hypervisor cannot ask a guest to shut down, ${lossText}. Shut it down from inside, or choose a hypervisor that can ask, such as qemu`;
}
