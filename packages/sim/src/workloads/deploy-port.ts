/** Simulates the deploy port. Like n3xd's API, it reads the newest state, and plans with the core's code. */
import type { HandOver } from '@n3x/core/api/deploy-routes';
import { ERROR_CODES, type ErrorBody } from '@n3x/core/base/errors';
import type { Random } from '@n3x/core/base/random';
import { runToEnd } from '@n3x/core/base/steps';
import { planCollection } from '@n3x/core/collection/plan';
import { adoptedSpec } from '@n3x/core/deploy/adopted-spec';
import { driverVm } from '@n3x/core/host/vm/want';
import type { LoopInput } from '@n3x/core/loop/input';
import type { Command } from '@n3x/core/machine/command';
import type { ClusterState } from '@n3x/core/machine/state/state';
import type { DeployOutcome, DeployRequest } from '@n3x/core/ports/deploy';
import type { SimulatedHost } from '../world/simulated-host.ts';
import type { Tampering } from '../world/tampering.ts';
import type { World } from '../world/world.ts';

/** Maximum time in ms for each stage of a request. */
const STAGE_MS = 40;
/** Time limit for the log's answer, in ms. */
const ANSWER_MS = 5_000;

const NO_ANSWER: DeployOutcome = {
  ok: false,
  error: { code: ERROR_CODES.timeout, message: 'the log has not answered' },
};
const NO_CHANGE: DeployOutcome = { ok: true, changed: false };

function refusal(message: string, details: ErrorBody['details'] = {}): DeployOutcome {
  return { ok: false, error: { code: ERROR_CODES.refused, message, details } };
}

/** The command that the API would propose, or its answer without one. */
function commandFor(state: ClusterState, host: SimulatedHost, request: DeployRequest): Command | DeployOutcome {
  if (request.type === 'apply') {
    const context = { uid: () => '', sees: () => true, refusal: () => undefined };
    const { view, command, writes } = runToEnd(planCollection(state, request.collection, request.body, context));
    const refused = view.objects.find(({ action }) => action === 'refuse');
    if (refused !== undefined) return refusal(refused.notes[0] ?? '', { errorCode: refused.errorCode });
    return writes ? command : NO_CHANGE;
  }
  if (request.type === 'adopt') {
    const { guest, declared } = request;
    const { name } = guest;
    if (state.vm(name) !== undefined) return NO_CHANGE;
    const spec = adoptedSpec(declared, guest, host.driver.vms.get(name)?.runner ?? guest.runner);
    return {
      type: 'vmAdopt',
      name,
      uid: name,
      spec,
      power: host.driver.runs(name) ? 'running' : 'stopped',
      hostId: host.id,
    };
  }
  const { name } = request;
  if (request.type === 'release') return { ...request, type: 'vmRelease' };
  if (request.type === 'restart') return { type: 'vmRestart', name };
  if (request.type === 'adoptVolumes')
    return { type: 'vmAdoptVolumes', name, places: request.paths.map((path) => ({ path, mib: 64 })) };
  const { uid = '', assignment } = state.vm(name) ?? {};
  return { type: 'vmMove', name, uid, epoch: assignment?.epoch ?? 1, cause: 'migrate', targetId: host.id };
}

/** The second half of an adoption, on the host's disk. */
function takeOver(state: ClusterState, host: SimulatedHost, name: string): DeployOutcome {
  const vm = state.vm(name);
  const source = vm?.spec.source;
  if (source?.kind !== 'flake' || vm?.assignment?.hostId !== host.id || vm.adoptedAt !== vm.assignment.epoch)
    return { ok: false, error: { code: ERROR_CODES.conflict, message: 'another VM has the name' } };
  if (!host.driver.vms.has(name)) host.driver.place(name, name, false, source.ref);
  host.driver.adopt(driverVm(vm, vm.adoptedAt));
  return { ok: true, changed: true };
}

/** The deploy ports of all daemons, and the hand-over that each machine keeps until its power goes. */
export class DeployPorts {
  readonly #world: () => World;
  readonly #random: Random;
  readonly #stored = new Map<string, HandOver>();
  readonly #deliver = new Map<string, (input: LoopInput) => void>();
  #serial = 0;

  constructor(world: () => World, random: Random) {
    this.#world = world;
    this.#random = random;
  }

  /** What the machine has handed over since its boot. */
  lastOf(host: string): HandOver | undefined {
    return this.#stored.get(host);
  }

  handOver(host: string, handOver: HandOver): void {
    this.#stored.set(host, handOver);
    this.#deliver.get(host)?.({ type: 'handedOver', handOver });
  }

  stopped(host: string, kind: 'process' | 'power'): void {
    this.#deliver.delete(host);
    if (kind === 'power') this.#stored.delete(host);
  }

  around(planted: Tampering): Tampering {
    return {
      ...planted,
      ports: (host, ports, deliver) => {
        this.#deliver.set(host.name, deliver);
        this.#world().timeline.after(1, () => {
          const handOver = this.#stored.get(host.name);
          if (handOver !== undefined) deliver({ type: 'handedOver', handOver });
        });
        const perform = (token: number, request: DeployRequest) => {
          const own = this.#world().hostById(host.id);
          if (own !== undefined)
            this.#perform(own, request, (outcome) => deliver({ type: 'deployDone', token, outcome }));
        };
        const withPort = { ...ports, deploy: { perform } };
        return planted.ports?.(host, withPort, deliver) ?? withPort;
      },
    };
  }

  #perform(host: SimulatedHost, request: DeployRequest, answer: (outcome: DeployOutcome) => void): void {
    const { loop } = host;
    /** Runs `work` a little later, unless the daemon has ended. */
    const later = (work: (state: ClusterState) => void): void => {
      this.#world().timeline.after(1 + this.#random.below(STAGE_MS), () => {
        if (loop === undefined || host.loop !== loop) return;
        if (host.isStalled) later(work);
        else work(loop.state);
      });
    };
    const end = (outcome: DeployOutcome) =>
      later((state) =>
        answer(outcome.ok && request.type === 'adopt' ? takeOver(state, host, request.guest.name) : outcome),
      );
    const propose = (command: Command) =>
      host.command(`deploy.${++this.#serial}`, command, ANSWER_MS, (outcome) => {
        if (outcome?.type !== 'result') end(NO_ANSWER);
        else end(outcome.result.ok ? { ok: true, changed: outcome.result.changed } : outcome.result);
      });
    const handle = (state: ClusterState) => {
      const next = commandFor(state, host, request);
      if ('type' in next) later(() => propose(next));
      else end(next);
    };
    later(() => host.read(ANSWER_MS, (read) => (read?.type === 'ready' ? later(handle) : end(NO_ANSWER))));
  }
}
