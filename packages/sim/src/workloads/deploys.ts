/**
 * Simulates admins who deploy their hosts, in any order and with or without a quorum. Guests get good and bad builds, are
 * removed, and move to other hosts' configurations. After a power cut, a host may boot an old generation.
 */
import type { HandOver } from '@n3x/core/api/deploy-routes';
import type { Random } from '@n3x/core/base/random';
import { hasLeftBuild } from '@n3x/core/machine/deploy/owners';
import { recordHash } from '@n3x/core/machine/state/record-hash';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { type Activation, hostCollection } from '@n3x/core/model/deploy/deploy';
import { guestAttribute } from '@n3x/core/model/vm/flake-attribute';
import { vmSpecSchema } from '@n3x/core/model/vm/vm';
import { DeployChecker, type Runners } from '../checkers/deploys.ts';
import { OwnDataChecker } from '../checkers/own-data.ts';
import type { Trace } from '../trace/trace.ts';
import { declarationText } from '../world/guest-places.ts';
import { Observers, type WorldObserver } from '../world/observer.ts';
import type { SimulatedHost } from '../world/simulated-host.ts';
import type { Tampering } from '../world/tampering.ts';
import type { World } from '../world/world.ts';
import { DeployPorts } from './deploy-port.ts';
import type { WorkloadFeature } from './parts.ts';

const GUESTS = ['wiki', 'mail', 'dns', 'git'];
/** Mean time in ms between two things that an admin does. */
const PAUSE_MS = 900;
/** Maximum time in ms after a boot in which nobody deploys a host. */
const UNTOUCHED_MS = 20_000;

/** A configuration that a host has, and when it last became that host's default. */
interface Generation {
  readonly runners: Runners;
  readonly askedAtMs: number;
}

function handOverOf(host: string, runners: Runners, activation: Omit<Activation, 'digest'>): HandOver {
  const evaluated = { vcpu: 1, memoryMib: 64 };
  const objects = [...runners].map(([name, ref]) => {
    const source = { kind: 'flake', ref, attribute: guestAttribute(host, name), prebuilt: evaluated };
    const spec = vmSpecSchema.parse({ source, ...evaluated, failover: 'stay', readyTimeoutSeconds: 8 });
    return { kind: 'vm' as const, name, spec };
  });
  const guests = [...runners].map(([name, runner]) => ({ name, runner, evaluated, autostart: true }));
  const digest = recordHash(host, Object.fromEntries(runners)).toString(16);
  return {
    activation: { ...activation, digest },
    objects,
    guests,
    otherBlocks: [],
    take: false,
    prune: false,
    yes: false,
  };
}

export class DeployFeature implements WorkloadFeature {
  readonly checker: WorkloadFeature['checker'];
  readonly observer: WorldObserver;
  /** A deploy waits for guests that boot, and a block that has moved needs a transfer and a move. */
  readonly settleMs = 400_000;
  readonly #world: () => World;
  readonly #random: Random;
  readonly #deploys = new DeployChecker();
  readonly #ports: DeployPorts;
  /** The admins' repository: the host and the runner of each guest that it has. */
  readonly #blocks = new Map<string, { readonly host: string; readonly runner: string }>();
  /** The generations of each host, its default last. */
  readonly #generations = new Map<string, Generation[]>();
  /** The hosts that have had the last state of the repository. */
  readonly #finished = new Set<string>();
  readonly #untouchedUntilMs = new Map<string, number>();
  #trace: Trace | undefined;
  #isFinished = false;
  #serial = 0;

  constructor(world: () => World, state: () => ClusterState | undefined, random: Random) {
    this.#world = world;
    this.#random = random.fork('admins');
    this.#ports = new DeployPorts(world, random.fork('ports'));
    const data = new OwnDataChecker(state, (hostId, name) => world().hostById(hostId)?.driver.runs(name) === true);
    const deploys = this.#deploys;
    this.checker = {
      get counts() {
        return { ...data.counts, ...deploys.counts };
      },
      applied: (changes, applied) => {
        data.applied(changes, applied);
        deploys.applied(changes, applied);
      },
    };
    this.observer = new Observers([data, { stopped: ({ name }, kind) => this.#ports.stopped(name, kind) }]);
  }

  around(planted: Tampering): Tampering {
    return this.#ports.around(planted);
  }

  start(trace: Trace): void {
    this.#trace = trace;
    // Two guests run before n3x knows them.
    for (const [at, name] of GUESTS.entries()) {
      const host = this.#pick(this.#world().hosts);
      const runner = this.#newRunner(name, false);
      if (host === undefined) continue;
      this.#blocks.set(name, { host: host.name, runner });
      if (at < 2 && host.isUp) host.driver.place(name, name, true, runner);
    }
    this.#act();
  }

  /** The admins repair the repository, and deploy it everywhere. */
  finish(): void {
    this.#isFinished = true;
    for (const [name, { host }] of this.#blocks) this.#blocks.set(name, { host, runner: this.#newRunner(name, false) });
  }

  whyNotSettled(state: ClusterState): string | undefined {
    if (this.#trace === undefined) return undefined;
    const host = [...state.hosts()].find(
      ({ name, deploy }) =>
        !this.#finished.has(name) || deploy?.id !== this.#ports.lastOf(name)?.activation.id || deploy?.state !== 'done',
    );
    if (host !== undefined) return `${host.name} has not ended its last deploy`;
    const wrong = GUESTS.find((name) => !this.#isAsDeclared(state, name));
    return (
      wrong &&
      `guest ${wrong} is not as declared: ${JSON.stringify([...state.hosts()].map(({ deploy }) => deploy?.problems))}`
    );
  }

  #isAsDeclared(state: ClusterState, name: string): boolean {
    const vm = state.vm(name);
    const block = this.#blocks.get(name);
    if (block === undefined) return vm?.power !== 'running';
    const host = this.#world().hosts.find((one) => one.name === block.host);
    return (
      vm?.collection?.name === hostCollection(block.host) &&
      host?.driver.runs(name) === true &&
      host.driver.vms.get(name)?.bootedRunner === block.runner
    );
  }

  #pick<T>(from: readonly T[]): T | undefined {
    return from[this.#random.below(Math.max(1, from.length))];
  }

  /** The guest of a bad runner never gets ready. */
  #newRunner(name: string, isBad: boolean): string {
    const places = declarationText(name === 'dns' ? [] : name === 'git' ? ['var', 'persist'] : ['var']);
    return `/nix/store/${name}-${++this.#serial}-${places}${isBad ? '/boot' : ''}`;
  }

  #act(): void {
    const { timeline, hosts } = this.#world();
    timeline.after(this.#random.below(2 * PAUSE_MS), () => this.#act());
    const up = hosts.filter(({ isUp }) => isUp);
    for (const host of up) if (this.#ports.lastOf(host.name) === undefined) this.#boot(host);
    const host = this.#pick(up);
    if (host === undefined || timeline.nowMs < (this.#untouchedUntilMs.get(host.name) ?? 0)) return;
    if (this.#isFinished) this.#deployLast(host);
    else if (this.#random.below(6) === 0) this.#rollBack(host);
    else {
      this.#edit(host);
      this.#deploy(host);
    }
  }

  /** Changes one block. Its former host is deployed whenever its turn comes. */
  #edit(host: SimulatedHost): void {
    const name = this.#pick(GUESTS) ?? '';
    const block = this.#blocks.get(name);
    const roll = this.#random.below(12);
    // A microVM that n3x has not adopted yet would stay where it is.
    const mayLeave = this.#world().hosts.every(({ driver }) => !driver.vms.has(name) || driver.manages(name));
    if (block === undefined || (roll < 2 && mayLeave))
      this.#blocks.set(name, { host: host.name, runner: this.#newRunner(name, false) });
    else if (roll === 2 && mayLeave) this.#blocks.delete(name);
    else if (roll < 8) this.#blocks.set(name, { ...block, runner: this.#newRunner(name, roll === 3) });
  }

  #deploy(host: SimulatedHost): void {
    const runners = new Map(
      [...this.#blocks].flatMap(([name, block]) => (block.host === host.name ? [[name, block.runner] as const] : [])),
    );
    // As with `nixos-rebuild boot`, it may run only after the next power cut.
    this.#choose(host, runners, this.#isFinished || this.#random.below(6) > 0);
  }

  #rollBack(host: SimulatedHost): void {
    const earlier = this.#pick(this.#generations.get(host.name)?.slice(-4, -1) ?? []);
    if (earlier !== undefined) this.#choose(host, earlier.runners, true);
  }

  /** Makes a configuration the host's default. */
  #choose(host: SimulatedHost, runners: Runners, switches: boolean): void {
    const askedAtMs = Math.floor(this.#world().timeline.nowMs);
    const others = this.#generations.get(host.name)?.filter((one) => one.runners !== runners) ?? [];
    this.#generations.set(host.name, [...others, { runners, askedAtMs }]);
    this.#deploys.asked(hostCollection(host.name), runners);
    this.#trace?.record({ type: 'note', text: `somebody gives ${host.name} ${[...runners.values()].join(' ')}` });
    if (!switches) return;
    if (host.loop?.status.hasQuorum !== true) this.#deploys.counts.deploysWithoutQuorum++;
    this.#ports.handOver(
      host.name,
      handOverOf(host.name, runners, { id: `a${++this.#serial}`, cause: 'switch', askedAtMs }),
    );
  }

  #boot(host: SimulatedHost): void {
    const generations = this.#generations.get(host.name) ?? [];
    const booted = this.#isFinished || this.#random.below(2) === 0 ? generations.at(-1) : this.#pick(generations);
    if (booted === undefined) return;
    const { runners, askedAtMs } = booted;
    this.#untouchedUntilMs.set(host.name, this.#world().timeline.nowMs + this.#random.below(UNTOUCHED_MS));
    this.#trace?.record({ type: 'note', text: `${host.name} has booted ${[...runners.values()].join(' ')}` });
    this.#ports.handOver(
      host.name,
      handOverOf(host.name, runners, { id: `a${++this.#serial}`, cause: 'boot', askedAtMs }),
    );
  }

  /** Each host is deployed once more. Only a deploy that has told of a failure is repeated. */
  #deployLast(host: SimulatedHost): void {
    const state = host.loop?.state;
    const { deploy, cordonedSinceMs } = state?.host(host.id) ?? {};
    // A host that other users have drained takes no guest, and its deploy says so.
    if (cordonedSinceMs !== undefined)
      host.command(`undrain.${++this.#serial}`, { type: 'hostUndrain', name: host.name }, 5_000, () => undefined);
    const isOver = deploy?.state === 'done' && deploy.id === this.#ports.lastOf(host.name)?.activation.id;
    const hasFailed =
      state !== undefined &&
      isOver &&
      (deploy.problems.some(({ awaitsHost }) => !awaitsHost) || deploy.objects.some((one) => hasLeftBuild(state, one)));
    if (this.#finished.has(host.name) && !hasFailed) return;
    this.#finished.add(host.name);
    this.#deploy(host);
  }
}
