/** The worker of deploys. It records what this host's configuration has handed over, and makes the cluster match it. */
import type { HandOver } from '../api/deploy-routes.ts';
import { type Schedule, type Turn, Worker } from '../host/worker.ts';
import { mayResume } from '../machine/deploy/deploy.ts';
import { inForce } from '../machine/in-force.ts';
import type { ClusterState } from '../machine/state/state.ts';
import { isConfined } from '../machine/user/guarded.ts';
import { DECLARED_MAX } from '../model/collection/collection.ts';
import { type Deploy, declaredIn } from '../model/deploy/deploy.ts';
import type { Host } from '../model/host/host.ts';
import { isPrebuilt } from '../model/vm/vm.ts';
import type { DeployRequest } from '../ports/deploy.ts';
import type { DriverInput } from '../ports/driver-input.ts';
import { type Asking, DeployRun } from './run.ts';

/** Time in ms after a hand-over at boot in which the host's guests count as just started. */
const AFTER_BOOT_MS = 600_000;

/** The objects of a hand-over, as the log records them. */
export function listOf({ objects, guests, otherBlocks }: HandOver, last: Deploy | undefined) {
  const microvms = new Set(guests.map(({ name }) => name));
  const declared = objects.map((one) => {
    const { kind, name } = one;
    if (one.kind !== 'vm' || one.spec.source.kind !== 'flake' || !microvms.has(name)) return { kind, name };
    const { source } = one.spec;
    return { kind, name, isMicrovm: true as const, ...(isPrebuilt(source) && { runner: source.ref }) };
  });
  // A guest whose block is still there is not removed, as after `manageMicrovms` was turned off.
  const kept = otherBlocks
    .map((name) => ({ kind: 'vm' as const, name, isMicrovm: true as const }))
    .filter(
      (one) =>
        declaredIn(last, one)?.isMicrovm && !objects.some(({ kind, name }) => kind === 'vm' && name === one.name),
    );
  return [...declared, ...kept].slice(0, DECLARED_MAX);
}

/** It sends one request at a time. So the requests of a later deploy never overtake those of an earlier one. */
export class DeployWorker extends Worker<'deploy', DeployRequest> {
  protected override readonly schedule: Schedule = { needs: 'deploy' };
  #handOver: HandOver | undefined;
  #handedOverMs = 0;
  #run: DeployRun | undefined;
  #asking: Asking | undefined;

  override handle(input: DriverInput, nowMs: number): void {
    if (input.type === 'handedOver') {
      this.#handOver = input.handOver;
      this.#handedOverMs = nowMs;
      this.wake();
    } else if (input.type === 'deployDone' && this.ended(input.token) !== undefined) {
      this.#asking?.answered(input.outcome, nowMs);
    }
  }

  override stateChanged(): void {
    if (this.#handOver !== undefined) this.wake();
  }

  protected override isSettled(state: ClusterState): boolean {
    const host = state.host(this.host.id);
    if (this.#handOver === undefined || host === undefined) return true;
    return host.deploy?.id === this.#handOver.activation.id && host.deploy.state === 'done' && !mayResume(state, host);
  }

  protected reconcile(turn: Turn): void {
    const { state } = turn;
    const { id: hostId } = this.host;
    const handOver = this.#handOver;
    const host = state.host(hostId);
    if (handOver === undefined || host?.facts === undefined || this.running.size > 0) return;
    if (!inForce(state, 9) || isConfined(state, hostId)) return;
    const { activation } = handOver;
    const { deploy } = host;
    if (deploy?.id !== activation.id) {
      const begin = { type: 'deployBegin', hostId, activation, objects: listOf(handOver, deploy) } as const;
      this.host.offer('deploy', { ...begin, ...(deploy && { after: deploy.id }) });
    } else if (deploy.state === 'applying') this.#advance(turn, host, handOver);
    else if (mayResume(state, host)) this.host.offer('deploy', { type: 'deployResume', hostId, id: deploy.id });
    else this.#run = undefined;
  }

  #advance({ state, nowMs }: Turn, host: Host, handOver: HandOver): void {
    const { deploy } = host;
    if (deploy === undefined) return;
    if (this.#run?.index !== deploy.index) this.#run = new DeployRun(state, host, deploy, handOver, nowMs);
    const isAfterBoot = handOver.activation.cause === 'boot' && nowMs - this.#handedOverMs < AFTER_BOOT_MS;
    const next = this.#run.next({ state, host, deploy, isAfterBoot }, nowMs);
    if (next === undefined) return;
    if ('request' in next) {
      this.#asking = next;
      this.begin(this.host.ports.deploy, next.request);
    } else
      this.host.offer('deploy', { type: 'deployEnd', hostId: host.id, id: deploy.id, index: deploy.index, ...next });
  }
}
