/**
 * Checks restart policies. A VM whose process exited by itself restarts only as often as its policy allows, whatever
 * happens to the daemons, until a user requests another start. A VM that the log says must not restart does not start
 * on any host. The check runs when processes start and end, using the driver's orders.
 */
import type { ClusterState } from '@n3x/core/machine/state/state';
import { restartOf } from '@n3x/core/model/vm/care';
import { isHalted, requestedGeneration, type Vm } from '@n3x/core/model/vm/vm';
import { type ObservedHost, Violation, type VmCourse, type WorldObserver } from '../world/observer.ts';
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
  readonly key: string;
  readonly generation: number;
  readonly restarts: number;
  readonly policy: 'always' | 'on-failure' | 'never';
  readonly maxRestarts: number;
  /** Number of unordered exits since the last ordered stop. */
  ends: number;
  /** Whether the policy allows no restart after its last end. */
  isOver: boolean;
}

/** Checks the restarts of VMs. */
export class RestartRules implements WorldObserver {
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

  /** Why a halted VM should not be halted. Undefined when it may be. */
  whyNotHalted(vm: Vm): string | undefined {
    const over = this.#exhausted.get(vm.uid) ?? [];
    const may = over.some(
      ({ generation, restarts }) => generation >= requestedGeneration(vm) && restarts === vm.restarts,
    );
    return may ? undefined : `does not restart any more (${vm.status.reason}), although no wanted process has ended`;
  }

  course(host: ObservedHost, course: VmCourse): void {
    const at = `${host.name} ${course.type === 'started' ? course.vm.uid : course.uid}`;
    if (course.type === 'started') this.#started(host, at, course);
    else this.#ended(at, course);
  }

  #started(host: ObservedHost, at: string, { vm, restarts }: Extract<VmCourse, { type: 'started' }>): void {
    const key = `${vm.generation}/${restarts}/${vm.epoch}`;
    const before = this.#requests.get(at);
    const { policy, maxRestarts } = restartOf(vm.spec);
    const wanted = `VM ${vm.name}, restart ${policy}, at most ${maxRestarts},`;
    if (before?.key === key) {
      if (before.isOver) throw new Violation(RESTART_POLICY, `${wanted} restarts on ${host.name} although it must not`);
      if (before.ends > maxRestarts) {
        throw new Violation(RESTART_POLICY, `${wanted} restarts on ${host.name} after ${before.ends} ends`);
      }
      if (before.ends > 0) this.#restarts++;
    } else {
      this.#requests.set(at, { key, generation: vm.generation, restarts, policy, maxRestarts, ends: 0, isOver: false });
    }
    const agreed = this.#state()?.vm(vm.name);
    const { epoch } = agreed?.assignment ?? {};
    if (agreed?.uid === vm.uid && epoch === vm.epoch && isHalted(agreed)) {
      throw new Violation(RESTART_POLICY, `${wanted} starts on ${host.name}, but the log says ${agreed.status.reason}`);
    }
  }

  #ended(at: string, { uid, cause, code }: Extract<VmCourse, { type: 'ended' }>): void {
    const wish = this.#requests.get(at);
    if (wish === undefined) return;
    if (cause === 'order') {
      wish.ends = 0;
      wish.isOver = false;
      return;
    }
    wish.ends++;
    wish.isOver = wish.policy === 'never' || (wish.policy === 'on-failure' && code === 0);
    if (!wish.isOver && wish.ends <= wish.maxRestarts) return;
    this.#halts++;
    this.#exhausted.set(uid, [...(this.#exhausted.get(uid) ?? []), wish]);
  }
}
