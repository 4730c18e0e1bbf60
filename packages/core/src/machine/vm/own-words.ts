/**
 * Recognises the VM statuses whose message `apply` has composed, and which different builds may word differently. All
 * other messages come from a command, and are the same on all hosts.
 */
import type { VmStatus } from '../../model/vm/vm.ts';

/** The reasons that `apply` gives a VM with a host. */
const REASONS: ReadonlySet<string> = new Set([
  'Adopted',
  'Assigned',
  'CopyingVolumes',
  'Moving',
  'Outgrown',
  'Preempted',
]);

/** Whether the message of an assigned VM may be worded differently on another host. */
export function hasComposedMessage({ reason }: VmStatus): boolean {
  return REASONS.has(reason);
}
