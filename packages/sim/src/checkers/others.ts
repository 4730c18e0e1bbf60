/**
 * Checks that VMs and volumes that another cluster or host left on a disk are not touched until a user allows it. No
 * simulated user does, so no daemon may start, stop, build, remove, open or copy them.
 */
import type { Mark } from '@n3x/core/ports/mark';
import { type ObservedHost, Violation, type WorldObserver } from '../world/observer.ts';
import { rule } from '../world/rule.ts';

export const OTHERS_LEFT_ALONE = rule('V9 others-left-alone', {
  summary: 'VMs and volumes that another cluster or host left on a disk are neither changed nor used',
  promise:
    'Disks outlive the data directory of their host, and they move between machines. VMs and volumes from another cluster or host are not changed or used until a user says so.',
  broken:
    'A daemon acted on such a VM or volume. It mistook the ids of the other cluster for its own. Look at how the machine got its disks, and at the mark next to the VM or volume.',
  shows: ['entries', 'applies'],
});

/** Watches what daemons do to VMs and volumes of others. */
export class ForeignDataChecker implements WorldObserver {
  touched({ name }: ObservedHost, what: string, { cluster, host }: Mark): void {
    const message = `${name} touches ${what}, which ${host} of cluster ${cluster.slice(0, 4)} left there`;
    throw new Violation(OTHERS_LEFT_ALONE, message);
  }
}
