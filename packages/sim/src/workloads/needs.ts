/** Simulates guests that need a credential and a NAT bridge of their host, and users who move them. The hosts share a VPN that fails often. */
import type { Random } from '@n3x/core/base/random';
import type { Command } from '@n3x/core/machine/command';
import { inForce } from '@n3x/core/machine/in-force';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { type Vm, vmSpecSchema } from '@n3x/core/model/vm/vm';
import type { DriverPort } from '@n3x/core/ports/driver';
import type { NeedsPort } from '@n3x/core/ports/needs';
import { NeedsChecker } from '../checkers/needs.ts';
import type { Trace } from '../trace/trace.ts';
import type { WorldObserver } from '../world/observer.ts';
import { needyNumber, SimulatedNeeds } from '../world/simulated-needs.ts';
import { type HostInfo, withPaths } from '../world/simulated-vpn.ts';
import type { Tampering } from '../world/tampering.ts';
import type { World } from '../world/world.ts';
import { type PickRandom, SimulatedUsers } from './asker.ts';
import type { Workload } from './operation.ts';
import type { WorkloadFeature } from './parts.ts';
import { SNAPSHOT_USER } from './snapshot-users.ts';

const GUEST_COUNT = 6;
/** The VPN is up for this time in ms, and then down for as long. */
const VPN_PHASE_MS = 5_000;
/** This guest does not come up on any host that a move brings it to, unless an evacuation bars its way back. */
const HOMESICK = 'needy1';

/** Returns the workload, by name. `next` is what the ordinary clients do meanwhile. */
export function needsWorkloads(next: Workload['next']): Record<string, Workload> {
  const summary = 'guests that need a credential and a NAT bridge of their host, while they move and fail over';
  return {
    needs: {
      name: 'needs',
      summary,
      clients: 1,
      pauseMs: 3_000,
      membership: false,
      needs: true,
      data: 'replicas',
      moves: true,
      next,
    },
  };
}

export class NeedsFeature implements WorkloadFeature {
  readonly checker = new NeedsChecker((hostId) => this.#machineOf(hostId));
  readonly observer: WorldObserver = {
    acting: (host, action) => this.checker.acting(host, action),
    vm: (host) => this.#machineOf(host.id).look(),
    stopped: (host, kind) => {
      this.#daemons.delete(host.id);
      this.#machineOf(host.id).detach(kind);
    },
  };
  readonly #world: () => World;
  readonly #random: Random;
  readonly #machines = new Map<number, SimulatedNeeds>();
  /** By host id: how to pass an input to its present daemon, and what that has learned at its start. */
  readonly #daemons = new Map<number, { deliver: (input: HostInfo) => void; info?: HostInfo }>();
  #isFinished = false;

  constructor(world: () => World, random: Random) {
    this.#world = world;
    this.#random = random;
  }

  #machineOf(id: number): SimulatedNeeds {
    return this.#machines.getOrInsertComputed(id, () => {
      const world = this.#world;
      return new SimulatedNeeds({
        id,
        random: this.#random.fork(`host ${id}`),
        after: (ms, run) => void world().timeline.after(ms, run),
        running: () => [...(world().hostById(id)?.driver.vms ?? [])].flatMap(([name, vm]) => (vm.process ? name : [])),
      });
    });
  }

  around(inner: Tampering): Tampering {
    return {
      ...inner,
      input: (host, given) => {
        const daemon = this.#daemons.get(host.id);
        const isFirst = given.type === 'hostInfo' && daemon !== undefined && daemon.info === undefined;
        if (isFirst) daemon.info = given;
        const input = isFirst ? withPaths(given, host.id, [], 'unknown') : given;
        return inner.input?.(host, input) ?? [input];
      },
      ports: (host, given, deliver) => {
        this.#daemons.set(host.id, { deliver });
        const port = this.#machineOf(host.id).attach((found) => deliver({ type: 'needsObserved', found }));
        const needs: NeedsPort = {
          keep: (order) => {
            this.checker.connecting(host, order.connections?.peers ?? []);
            port.keep(order);
          },
        };
        const perform: DriverPort['perform'] = (token, action) => {
          const isHomesick = action.type === 'start' && action.vm.name === HOMESICK;
          const back = isHomesick ? host.loop?.state.vm(HOMESICK)?.wayBack?.hostId : undefined;
          const isBarred = host.loop?.state.host(back)?.drain?.mode === 'evacuate';
          if (back === undefined || back === host.id || isBarred) return given.driver.perform(token, action);
          const outcome = { ok: false, reason: 'StartFailed', message: 'it misses its host', retriable: true } as const;
          this.#world().timeline.after(10, () => deliver({ type: 'driverDone', token, outcome }));
        };
        const ports = { ...given, needs, driver: { ...given.driver, perform } };
        return inner.ports?.(host, ports, deliver) ?? ports;
      },
    };
  }

  #switchVpn(vpn: 'up' | 'down'): void {
    const ids = [...this.#machines.keys()].sort((a, b) => a - b);
    for (const [id, { deliver, info }] of this.#daemons) if (info !== undefined) deliver(withPaths(info, id, ids, vpn));
    if (this.#isFinished) return;
    this.#world().timeline.after(VPN_PHASE_MS, () => this.#switchVpn(vpn === 'up' ? 'down' : 'up'));
  }

  start(trace: Trace): void {
    this.#world().timeline.after(VPN_PHASE_MS, () => this.#switchVpn('up'));
    new SimulatedUsers<Command>(this.#world(), this.#random, trace, {
      name: SNAPSHOT_USER,
      pauseMs: 400,
      choose: (state, through, pick) => (through.isStalled || this.#isFinished ? [] : this.#choose(state, pick)),
      text: (command) => `asks for ${JSON.stringify(command)}`,
    }).start();
  }

  finish(): void {
    this.#isFinished = true;
  }

  /** In the end, each guest away from its origin has one gateway, and nothing is carried for any other. */
  whyNotSettled(state: ClusterState): string | undefined {
    for (const vm of state.vms()) {
      const number = needyNumber(vm.name);
      if (number === undefined || vm.assignment === null) continue;
      if (vm.failedOn?.hostIds.includes(vm.assignment.hostId) && vm.wayBack !== undefined)
        return `VM ${vm.name} has not gone back`;
      const isAway = (vm.setup?.attachments.length ?? 0) > 0 && vm.setup?.hostId !== vm.assignment.hostId;
      const gateways = [...state.hosts()].filter(({ id }) => this.#machineOf(id).cableOf(number)?.hasGateway === true);
      if (gateways.length !== Number(isAway)) return `${gateways.length} hosts carry the gateway of VM ${vm.name}`;
    }
    return undefined;
  }

  #choose(state: ClusterState, pick: PickRandom): Command[] {
    if (!inForce(state, 9)) return [];
    const guests = [...state.vms()].filter(({ name }) => needyNumber(name) !== undefined);
    if (guests.length < GUEST_COUNT) return [creationOf(guests.length + 1)];
    const vm = pick(guests);
    const targetId = pick([...state.hosts()])?.id;
    return vm === undefined || targetId === undefined ? [] : moveOf(vm, targetId);
  }
}

function creationOf(number: number): Command {
  const name = `needy${number}`;
  const source = { kind: 'flake', ref: `github:people/${name}`, attribute: 'guest' };
  const spec = vmSpecSchema.parse({
    source,
    memoryMib: 64,
    readyTimeoutSeconds: 8,
    failover: number % 2 ? 'off' : 'restart',
  });
  return { type: 'vmCreate', name, uid: name, spec, power: 'running' };
}

function moveOf({ name, uid, assignment }: Vm, targetId: number): Command[] {
  return assignment === null
    ? []
    : [{ type: 'vmMove', name, uid, epoch: assignment.epoch, cause: 'migrate', targetId }];
}
