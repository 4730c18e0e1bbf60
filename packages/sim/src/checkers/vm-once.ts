/**
 * Checks that the guest of a VM executes on at most one host at any moment of true time, whatever the daemons and the
 * log say. It observes every start, freeze, thaw and end of a process as it happens. If clocks may be wrong by more
 * than leases tolerate, second copies are counted but are not a violation.
 */
import { type ObservedHost, Violation, type VmProcessEvent, type WorldObserver } from '../world/observer.ts';
import { rule } from '../world/rule.ts';

export const VM_ONCE = rule('S3 vm-once', {
  summary: 'no guest ever executes on two hosts at the same time, as long as clocks stay within their bound',
  promise:
    'A host runs VMs that may fail over only under its lease. The lease has certainly expired when the leader assigns them to another host. So each VM runs at most once at any moment of true time.',
  broken:
    'A VM ran on two hosts at the same time. Look at when the first host last renewed its lease and which moment it took as the start, at when its fencing watchdog should have frozen the VM, and at why the leader considered the lease expired.',
  shows: ['heartbeats', 'applies'],
});

/** Watches where VMs run. */
export class VmOnceChecker implements WorldObserver {
  readonly #isEnforced: boolean;
  /** By uid of a VM: the names of the hosts on which it executes. */
  readonly #running = new Map<string, Set<string>>();
  readonly #ranTwice = new Set<string>();
  /** The last host of each VM. */
  readonly #lastHost = new Map<string, string>();
  #moves = 0;

  /** With `isEnforced`, a second copy is a violation. */
  constructor(isEnforced: boolean) {
    this.#isEnforced = isEnforced;
  }

  /** Number of VMs that ran twice at the same time at least once. */
  get duplicatedVms(): number {
    return this.#ranTwice.size;
  }

  /** Number of starts on a different host from the VM's previous one. */
  get moves(): number {
    return this.#moves;
  }

  /** Forgets the VMs of a host that the simulator no longer watches. */
  discarded(host: ObservedHost): void {
    for (const [uid, hosts] of this.#running)
      if (hosts.delete(host.name) && hosts.size === 0) this.#running.delete(uid);
  }

  /** Checks that a VM does not start twice on one host, which could happen under two names. */
  course(host: ObservedHost, course: VmProcessEvent): void {
    if (course.type !== 'started' || this.#running.get(course.vm.uid)?.has(host.name) !== true) return;
    throw new Violation(
      VM_ONCE,
      `VM ${course.vm.uid} starts as ${course.vm.name} on ${host.name}, where it runs already`,
    );
  }

  frozen(host: ObservedHost, uid: string, isFrozen: boolean): void {
    this.vm(host, uid, !isFrozen);
  }

  /** Records that a guest begins or ceases to execute on a host, and checks for a second copy. */
  vm(host: ObservedHost, uid: string, runs: boolean): void {
    const hosts = this.#running.get(uid) ?? new Set();
    if (runs) {
      hosts.add(host.name);
      if ((this.#lastHost.get(uid) ?? host.name) !== host.name) this.#moves++;
      this.#lastHost.set(uid, host.name);
    } else hosts.delete(host.name);
    if (hosts.size === 0) this.#running.delete(uid);
    else this.#running.set(uid, hosts);
    if (hosts.size < 2) return;
    this.#ranTwice.add(uid);
    if (this.#isEnforced)
      throw new Violation(VM_ONCE, `VM ${uid} runs on ${[...hosts].sort().join(' and ')} at the same time`);
  }
}
