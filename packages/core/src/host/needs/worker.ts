/**
 * The worker for what guests need of their hosts. It records the setups of the guests whose origin this host is, reports what
 * it lacks for all others, and connects those that run away from their origin.
 */

import { inForce } from '../../machine/in-force.ts';
import { same } from '../../machine/state/difference.ts';
import type { ClusterState } from '../../machine/state/state.ts';
import { clip } from '../../machine/state/transaction.ts';
import type { Host } from '../../model/host/host.ts';
import { isExpectedOn, moveOf } from '../../model/move/move.ts';
import {
  attachmentsOf,
  guestAddresses,
  hostNeeds,
  isCarriedNetwork,
  isOrigin,
  ownTaps,
  parentLinks,
} from '../../model/needs/needs.ts';
import { LACK_TEXT_MAX, UNMET_VMS_MAX, type UnmetNeeds } from '../../model/needs/setup.ts';
import { lacksText, waysOutText } from '../../model/needs/setup-text.ts';
import type { Vm } from '../../model/vm/vm.ts';
import { hasOwnCode } from '../../model/volume/vm-data.ts';
import type { DriverInput } from '../../ports/driver-input.ts';
import type { FoundNeeds, NeedsOrder } from '../../ports/needs.ts';
import type { StartBlocker } from '../volumes/start-blocker.ts';
import { type Schedule, type Turn, Worker } from '../worker.ts';
import { setupOf, tapAttachment } from './attachments.ts';
import { connectionsOf } from './connections.ts';
import { lacksOf, type Site } from './lacks.ts';
import { linkNamed } from './links.ts';

/** Time in ms for which a tap must stay as it is, before a change of its attachment counts. */
const SETTLE_MS = 10_000;

/** Changes whenever a VM must not rely on an earlier observation: with each move, assignment, start and new need. */
function tokenOf(vm: Vm, hostId: number): string {
  const arrival = vm.assignment?.hostId === hostId ? vm.assignment.epoch : moveOf(vm)?.index;
  return JSON.stringify([vm.uid, arrival, vm.generation, hostNeeds(vm)]);
}

/** `own` are the VMs on their origin, this host. `others` are those with needs and another origin. */
function orderFor(hostId: number, own: readonly Vm[], others: readonly Vm[]): NeedsOrder {
  const tapNames = (vm: Vm) => ownTaps(vm).map(({ name }) => name);
  const withUnits = [...own, ...others.filter(({ setup }) => setup?.overrides.length !== 0)];
  const paths = others.flatMap(hostNeeds).flatMap((need) => ('path' in need ? need.path : []));
  const addresses = others.flatMap((vm) => attachmentsOf(vm).flatMap((one) => guestAddresses(vm, one)));
  const macs = own.flatMap(ownTaps).map(({ mac }) => mac);
  return {
    tokens: others.filter((vm) => isExpectedOn(vm, hostId)).map((vm) => tokenOf(vm, hostId)),
    paths: [...new Set(paths)],
    units: withUnits.map((vm) => ({ vm: vm.name, taps: tapNames(vm) })),
    watchesLinks: [...own, ...others].some((vm) => ownTaps(vm).length + parentLinks(vm).length > 0),
    neighbours: [...macs, ...addresses],
  };
}

/** The VMs that have a host as their origin, and are on another one. */
function awayFrom(state: ClusterState, { id }: Host): Vm[] {
  return [...state.indexes.withSetup]
    .sort()
    .flatMap((name) => state.vm(name) ?? [])
    .filter(({ setup, assignment }) => setup?.hostId === id && assignment !== null && assignment.hostId !== id);
}

/** A guest that starts replaces the link with the name of its tap. That may be the cable of a guest that is away. */
function takenTapText(state: ClusterState, self: Host, vm: Vm): string | undefined {
  const taps = vm.status.evaluated?.taps ?? [];
  for (const other of taps.length === 0 ? [] : awayFrom(state, self)) {
    const cable = attachmentsOf(other).find(
      (one) => isCarriedNetwork(one) && taps.some(({ name }) => name === one.link),
    );
    if (cable !== undefined && other.uid !== vm.uid)
      return `its tap ${cable.link} would replace the link of ${other.name} on ${self.name}: give the tap another id`;
  }
  return undefined;
}

export class NeedsWorker extends Worker<'needs'> {
  #found: FoundNeeds | undefined;
  /** The order that was last sent to the port, as JSON. */
  #lastSent: string | undefined;
  /** By tap: its attachment as JSON, and since when it has had that. */
  #taps = new Map<string, { readonly text: string | undefined; readonly sinceMs: number }>();
  #isSettled = true;
  protected override readonly schedule: Schedule = {
    needs: 'needs',
    restTicks: 2,
    // After a reboot, the VMs that stay with the host need their networks.
    runsAlone: true,
    revision: (state) => state.index,
  };

  override handle(input: DriverInput): void {
    if (input.type !== 'needsObserved') return;
    this.#found = input.found;
    this.wake();
  }

  protected override isSettled(): boolean {
    return this.#isSettled;
  }

  /** Why a VM must not start on this host yet, or must not stop on its present one to come here. */
  blocker(state: ClusterState, vm: Vm): StartBlocker | undefined {
    const { id: hostId, ports } = this.host;
    const self = state.host(hostId);
    if (ports.needs === undefined || self === undefined) return undefined;
    const taken = takenTapText(state, self, vm);
    if (taken !== undefined) return { phase: 'failed', reason: 'NeedsUnmet', message: taken };
    if (vm.setup === undefined) return undefined;
    const found = this.#found;
    const waits = { phase: 'building', reason: 'CheckingNeeds', message: 'checks what it needs of its host' } as const;
    // A cable may still have the name of its tap.
    if (isOrigin(vm, self))
      return vm.assignment?.hostId === hostId && ownTaps(vm).some(({ name }) => found?.cables.includes(name))
        ? waits
        : undefined;
    if (found === undefined || !found.tokens.includes(tokenOf(vm, hostId))) return waits;
    const lacks = lacksOf({ state, hostId, found }, vm);
    if (lacks.length > 0) {
      const message = clip(`${self.name} ${lacksText(lacks)}: ${waysOutText(lacks, self.name)}`, 1024);
      return { phase: 'failed', reason: 'NeedsUnmet', message };
    }
    const message = connectionProblem(found, vm);
    return message === undefined ? undefined : { phase: 'failed', reason: 'NetworkFailed', message };
  }

  protected reconcile({ state, current, nowMs }: Turn): void {
    const hostId = this.host.id;
    const self = state.host(hostId);
    if (self === undefined || !inForce(state, 9)) return;
    const here = [...state.vmsOnHost(hostId)].filter(({ spec, status }) => hasOwnCode(spec) && status.evaluated);
    const withSetup = [...state.indexes.withSetup].sort().flatMap((name) => state.vm(name) ?? []);
    const own = here.filter((vm) => isOrigin(vm, self));
    const others = withSetup.filter((vm) => !isOrigin(vm, self));
    const order = orderFor(hostId, own, others);
    const isAway = withSetup.some((vm) => ownTaps(vm).length > 0);
    const found = this.#found;
    // The connections follow from the links. So a token is sent only with connections that know the links.
    const knowsLinks = found !== undefined && (found.links.length > 0 || !(order.watchesLinks || isAway));
    this.#send({
      ...order,
      watchesLinks: order.watchesLinks || isAway,
      ...(knowsLinks ? { connections: connectionsOf({ state, hostId, found }) } : { tokens: [] }),
    });
    if (!current || !knowsLinks) return;
    this.#watchTaps(found, [...here, ...awayFrom(state, self)], nowMs);
    this.#report({ state, hostId, found }, self, { own, others, here, withSetup }, nowMs);
  }

  #send(order: NeedsOrder): void {
    const text = JSON.stringify(order);
    if (text === this.#lastSent) return;
    this.#lastSent = text;
    this.host.ports.needs?.keep(order);
  }

  #watchTaps(found: FoundNeeds, vms: readonly Vm[], nowMs: number): void {
    const before = this.#taps;
    this.#taps = new Map();
    for (const { name } of vms.flatMap(ownTaps)) {
      if (linkNamed(found, name)?.kind !== 'tap') continue;
      const text = JSON.stringify(tapAttachment(found, name));
      const known = before.get(name);
      this.#taps.set(name, known !== undefined && known.text === text ? known : { text, sinceMs: nowMs });
    }
  }

  #report(
    site: Site,
    self: Host,
    vms: Record<'own' | 'others' | 'here' | 'withSetup', readonly Vm[]>,
    nowMs: number,
  ): void {
    const { hostId, found } = site;
    const settled = (tap: string) => nowMs - (this.#taps.get(tap)?.sinceMs ?? nowMs) >= SETTLE_MS;
    this.#isSettled = [...this.#taps.keys()].every(settled);
    for (const vm of vms.own) {
      if (found.overrides[vm.name] === undefined) continue;
      const setup = setupOf(vm, hostId, found, settled);
      if (same(vm.setup, setup && { hostId, ...setup })) continue;
      this.#isSettled = false;
      this.host.offer(`vmSetupSeen/${vm.uid}`, {
        type: 'vmSetupSeen',
        hostId,
        name: vm.name,
        uid: vm.uid,
        ...(setup && { setup }),
      });
    }
    const loose = vms.here.flatMap((vm) => {
      const isLoose = (tap: string) =>
        settled(tap) && linkNamed(found, tap)?.master === undefined && !tapAttachment(found, tap);
      const tap = ownTaps(vm).find(({ name }) => isLoose(name))?.name;
      const message = `its tap ${tap} is in no bridge and has no route, so it leads nowhere: connect it in the configuration of that host`;
      return tap === undefined ? [] : { uid: vm.uid, message };
    });
    const failing = vms.withSetup.flatMap((vm) => {
      const message = connectionProblem(found, vm);
      return message === undefined ? [] : { uid: vm.uid, message };
    });
    const replaced = awayFrom(site.state, self).flatMap((vm) => {
      const tap = attachmentsOf(vm).find((one) => isCarriedNetwork(one) && settled(one.link))?.link;
      const message = `another guest has a tap named ${tap}, where its network must end: give that tap another id`;
      return tap === undefined ? [] : { uid: vm.uid, message };
    });
    const unmet: UnmetNeeds = {
      vms: vms.others
        .map((vm) => ({ uid: vm.uid, lacks: lacksOf(site, vm) }))
        .filter(({ lacks }) => lacks.length > 0)
        .slice(0, UNMET_VMS_MAX),
      taps: [...failing, ...replaced, ...loose].slice(0, UNMET_VMS_MAX),
    };
    if (same(unmet, self.unmetNeeds ?? { vms: [], taps: [] })) return;
    this.#isSettled = false;
    this.host.offer('hostNeeds', { type: 'hostNeeds', hostId, unmet });
  }
}

function connectionProblem({ problems }: FoundNeeds, vm: Vm): string | undefined {
  const link = attachmentsOf(vm).find((one) => Object.hasOwn(problems, one.link))?.link;
  return link === undefined ? undefined : clip(`${link} cannot be connected: ${problems[link]}`, LACK_TEXT_MAX);
}
