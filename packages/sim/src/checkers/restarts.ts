/**
 * Checks restart policies. A VM whose process exited by itself restarts only as often as its policy allows, whatever
 * happens to the daemons, until a user requests another start. A VM that the log says must not restart does not start
 * on any host. The check runs when processes start and end, using the driver's orders.
 */
import type { ClusterState } from '@n3x/core/machine/state/state';
import { restartOf } from '@n3x/core/model/vm/care';
import { isHalted, requestedGeneration, type Vm } from '@n3x/core/model/vm/vm';
import { type ObservedHost, Violation, type VmProcessEvent, type WorldObserver } from '../world/observer.ts';
import { rule } from '../world/rule.ts';

export const RESTART_POLICY = rule('restart-policy', {
  summary: 'a VM that ended restarts as its policy allows, and not after n3x has given up',
  promise:
    'A VM that ended on its own restarts only as often as its policy allows, until a user asks for another start.',
  broken:
    'The VM restarted too often. Look at what its host had recorded in its directory, and at what the log said about it before that start.',
  shows: ['clients', 'applies'],
});

/** The request that a process was started for, and how often the process has exited by itself since. */
interface StartRequest {
  /** Identifies the request, as `GENERATION/RESTARTS/EPOCH`. */
  readonly key: string;
  readonly generation: number;
  /** The VM's counter of requested restarts. */
  readonly restarts: number;
  readonly policy: 'always' | 'on-failure' | 'never';
  readonly maxRestarts: number;
  /** Number of unordered exits since the last ordered stop. */
  ends: number;
  /** Whether the policy allows no restart after its last end. */
  isOver: boolean;
}

/** Checks the restarts of VMs. */
export class RestartChecker implements WorldObserver {
  readonly #state: () => ClusterState | undefined;
  /** By host and VM. */
  readonly #requests = new Map<string, StartRequest>();
  /** By the uid of the VM, the start requests whose policy has at some time allowed no further restart. */
  readonly #exhausted = new Map<string, { readonly generation: number; readonly restarts: number }[]>();
  #restarts = 0;
  #halts = 0;

  /** `state` returns the committed state of the cluster. */
  constructor(state: () => ClusterState | undefined) {
    this.#state = state;
  }

  /** Number of restarts, and of ends without a restart. */
  get counts(): Readonly<Record<string, number>> {
    return { vmRestarts: this.#restarts, vmHalts: this.#halts };
  }

  /**
   * A halted VM is one that n3x has given up starting. Returns why its policy does not justify that, or undefined if it
   * does.
   */
  whyNotHalted(vm: Vm): string | undefined {
    const exhaustedRequests = this.#exhausted.get(vm.uid) ?? [];
    const mayBeHalted = exhaustedRequests.some(
      ({ generation, restarts }) => generation >= requestedGeneration(vm) && restarts === vm.restarts,
    );
    return mayBeHalted
      ? undefined
      : `does not restart any more (${vm.status.reason}), although no wanted process has ended`;
  }

  course(host: ObservedHost, course: VmProcessEvent): void {
    const hostAndVm = `${host.name} ${course.type === 'started' ? course.vm.uid : course.uid}`;
    if (course.type === 'started') this.#started(host, hostAndVm, course);
    else this.#ended(hostAndVm, course);
  }

  #started(
    host: ObservedHost,
    hostAndVm: string,
    { vm, restarts }: Extract<VmProcessEvent, { type: 'started' }>,
  ): void {
    const key = `${vm.generation}/${restarts}/${vm.epoch}`;
    const before = this.#requests.get(hostAndVm);
    const { policy, maxRestarts } = restartOf(vm.spec);
    const description = `VM ${vm.name}, restart ${policy}, at most ${maxRestarts},`;
    if (before?.key === key) {
      if (before.isOver)
        throw new Violation(RESTART_POLICY, `${description} restarts on ${host.name} although it must not`);
      if (before.ends > maxRestarts) {
        throw new Violation(RESTART_POLICY, `${description} restarts on ${host.name} after ${before.ends} ends`);
      }
      if (before.ends > 0) this.#restarts++;
    } else {
      this.#requests.set(hostAndVm, {
        key,
        generation: vm.generation,
        restarts,
        policy,
        maxRestarts,
        ends: 0,
        isOver: false,
      });
    }
    const committedVm = this.#state()?.vm(vm.name);
    const { epoch } = committedVm?.assignment ?? {};
    if (committedVm?.uid === vm.uid && epoch === vm.epoch && isHalted(committedVm)) {
      throw new Violation(
        RESTART_POLICY,
        `${description} starts on ${host.name}, but the log says ${committedVm.status.reason}`,
      );
    }
  }

  #ended(hostAndVm: string, { uid, cause, code }: Extract<VmProcessEvent, { type: 'ended' }>): void {
    const request = this.#requests.get(hostAndVm);
    if (request === undefined) return;
    if (cause === 'order') {
      request.ends = 0;
      request.isOver = false;
      return;
    }
    request.ends++;
    request.isOver = request.policy === 'never' || (request.policy === 'on-failure' && code === 0);
    if (!request.isOver && request.ends <= request.maxRestarts) return;
    this.#halts++;
    this.#exhausted.set(uid, [...(this.#exhausted.get(uid) ?? []), request]);
  }
}
