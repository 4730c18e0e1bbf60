/**
 * Simulates clients of four networks:
 * - `lan` has too few addresses for the VMs that clients create and delete on it. It is full most of the time, and each
 *   address passes from one VM to the next. Some clients request a specific address.
 * - On `inner`, the VMs stay and the rules change.
 * - On `home`, a bridge of some hosts, VMs compete for ports of the virtual IP.
 * - Running VMs join and leave `roamed`, and so pass its few addresses on.
 */

import type { Random } from '@n3x/core/base/random';
import type { Command } from '@n3x/core/machine/command';
import { type NetworkChanges, networkSpecSchema } from '@n3x/core/model/network/network';
import { vmSpecSchema } from '@n3x/core/model/vm/vm';
import type { AddressChecker } from '../checkers/addresses.ts';
import { TRIED_PORTS } from '../checkers/guest-reach.ts';
import type { Trace } from '../trace/trace.ts';
import { LAN_BRIDGE } from '../world/simulated-lan.ts';
import type { World } from '../world/world.ts';

/** The hold time of all simulated networks. The checker of addresses relies on it. */
export const HOLD_SECONDS = 3;
const NETWORK = 'lan';
/** Up to 11 addresses: one for the gateway, one for each host, and the rest for VMs. */
const LAN_SPEC = networkSpecSchema.parse({
  ipv4: { subnet: '10.0.0.0/28', gateway: '10.0.0.1', exclude: ['10.0.0.12-10.0.0.14'] },
  holdSeconds: HOLD_SECONDS,
  link: { vxlan: 'auto' },
});
/**
 * VMs request one of `VM_ADDRESS_COUNT` addresses, whose last bytes begin at this value. The hosts have the lower
 * addresses.
 */
const FIRST_VM_BYTE = 7;
const VM_ADDRESS_COUNT = 5;

/** The network whose rules change. */
const RULES_NETWORK = 'inner';
const RULES_NETWORK_SPEC = networkSpecSchema.parse({ ipv4: { subnet: '10.1.0.0/24' }, link: { vxlan: 'auto' } });
/** The label `role` of each VM on that network. The rules select VMs by it. */
const ROLES = ['web', 'db', 'db'];
/** Mean time in ms between two changes of the network's rules. */
const RULES_MS = 6_000;

/** The network on a bridge. */
const HOME = 'home';
const HOME_SPEC = networkSpecSchema.parse({ link: { bridge: LAN_BRIDGE } });

/** The network that running VMs join and leave. */
const ROAMED = 'roamed';
/** The address of a VM that stays on that network, and from which the others must be reachable. */
const RESIDENT_ADDRESS = '10.2.0.10';
/** Five hosts and that VM leave three addresses to the others. */
const ROAMED_SPEC = networkSpecSchema.parse({
  ipv4: { subnet: '10.2.0.0/28', exclude: ['10.2.0.11-10.2.0.14'] },
  holdSeconds: HOLD_SECONDS,
  link: { vxlan: 'auto' },
});
/** Number of VMs that join and leave that network. */
const ROAMERS = 4;

/** Number of clients that create and delete VMs on `lan`. */
const CLIENTS = 5;
/** Mean pause between two VMs of one client, and mean lifetime of a VM, in ms. */
const PAUSE_MS = 400;
const LIFE_MS = 2_000;
/** In ms: time limit for a host to handle a request, time that a client waits, and pause before it tries again. */
const TIMEOUT_MS = 1_500;
const PATIENCE_MS = 2_000;
const RETRY_MS = 100;
/** The percentages of VMs that request a specific address, and that run. */
const FIXED_ADDRESS_PERCENT = 25;
const RUNS_PERCENT = 50;

/** All clients of networks in one run. */
export class NetworkClients {
  readonly #world: World;
  readonly #random: Random;
  readonly #trace: Trace;
  #stopping = false;
  #pendingRequests = 0;
  #sequence = 1;
  #refused = 0;

  constructor(world: World, random: Random, trace: Trace, checker: AddressChecker) {
    this.#world = world;
    this.#random = random;
    this.#trace = trace;
    checker.expect(LAN_SPEC.holdSeconds * 1_000, () => world.timeline.nowMs);
  }

  /** Number of pending requests. */
  get busy(): number {
    return this.#pendingRequests;
  }

  /** Totals so far. */
  get counts(): { readonly addressesRefused: number } {
    return { addressesRefused: this.#refused };
  }

  /** Sets the virtual IP and creates the four networks. Starts the clients of each network once it exists. */
  start(): void {
    const random = this.#random.fork('network');
    this.#send(random, { type: 'clusterSet', settings: { address: '192.0.2.254' } }, () => undefined);
    this.#send(random, { type: 'networkCreate', name: NETWORK, spec: LAN_SPEC }, () => {
      for (let number = 1; number <= CLIENTS; number++)
        this.#scheduleNextVm(this.#random.fork(`client/${number}`), number);
    });
    this.#send(random, { type: 'networkCreate', name: RULES_NETWORK, spec: RULES_NETWORK_SPEC }, () => {
      for (const [at, role] of ROLES.entries()) {
        const source = { kind: 'inline', interfaces: [{ type: 'tap', network: RULES_NETWORK }] };
        const spec = vmSpecSchema.parse({ source, memoryMib: 64, labels: { role } });
        this.#send(
          random,
          { type: 'vmCreate', name: `${role}-${at}`, uid: `r${at}`, spec, power: 'running' },
          () => undefined,
        );
      }
      this.#changeRules(this.#random.fork('rules'));
      this.#createBridgedNetwork(this.#random.fork('home'));
    });
    const roaming = this.#random.fork(ROAMED);
    this.#send(roaming, { type: 'networkCreate', name: ROAMED, spec: ROAMED_SPEC }, () => {
      const source = { kind: 'inline', interfaces: [{ type: 'tap', network: ROAMED, ipv4: RESIDENT_ADDRESS }] };
      const spec = vmSpecSchema.parse({ source, memoryMib: 64 });
      this.#send(
        roaming,
        { type: 'vmCreate', name: 'resident', uid: 'resident', spec, power: 'stopped' },
        () => undefined,
      );
      for (let number = 1; number <= ROAMERS; number++)
        this.#roam(roaming.fork(String(number)), `roamer-${number}`, 'create');
    });
  }

  /** Creates the bridged network, retrying until a host has reported its bridge. Then starts that network's VMs. */
  #createBridgedNetwork(random: Random): void {
    if (this.#stopping) return;
    this.#send(random, { type: 'networkCreate', name: HOME, spec: HOME_SPEC }, (isCreated) => {
      if (isCreated) for (const name of ['home-1', 'home-2']) this.#cyclePublishedVm(random.fork(name), name);
      else this.#world.timeline.after(PAUSE_MS, () => this.#createBridgedNetwork(random));
    });
  }

  /** Creates and deletes a VM that forwards one of two ports of the virtual IP, again and again. */
  #cyclePublishedVm(random: Random, name: string): void {
    if (this.#stopping) return;
    const forwards = [{ guestPort: 80, clusterPort: 443 + random.below(2) }];
    const source = { kind: 'inline', interfaces: [{ type: 'tap', network: HOME }], forwards };
    const spec = vmSpecSchema.parse({ source, memoryMib: 64 });
    this.#send(random, { type: 'vmCreate', name, uid: `h${this.#sequence++}`, spec, power: 'running' }, (isCreated) => {
      this.#world.timeline.after(random.below(isCreated ? 6 * LIFE_MS : LIFE_MS), () => {
        this.#send(random, { type: 'vmDelete', name }, () => this.#cyclePublishedVm(random, name));
      });
    });
  }

  /**
   * Makes a running VM join and leave the network repeatedly. The VM stays on a lost host, where its guest keeps its
   * address.
   */
  #roam(random: Random, name: string, step: 'create' | 'join' | 'leave'): void {
    if (this.#stopping) return;
    const tap = { type: 'tap', network: ROAMED };
    const interfaceChoices = [
      [tap],
      [tap],
      [{ type: 'user' }, tap],
      [{ ...tap, ipv4: `10.2.0.${FIRST_VM_BYTE + random.below(3)}` }],
    ];
    const interfaces = step === 'join' ? interfaceChoices[random.below(interfaceChoices.length)] : [];
    const spec = vmSpecSchema.parse({ source: { kind: 'inline', interfaces }, memoryMib: 64, failover: 'stay' });
    const command: Command =
      step === 'create'
        ? { type: 'vmCreate', name, uid: name, spec, power: 'running' }
        : { type: 'vmUpdate', name, spec, rebuild: false };
    this.#send(random, command, (ok) => {
      // A refused step is repeated. Otherwise the VM joins and leaves in turn.
      const next = !ok ? step : step === 'join' ? 'leave' : 'join';
      const pauseMs = ok && step === 'join' ? LIFE_MS + random.below(2 * LIFE_MS) : random.below(2 * PAUSE_MS);
      this.#world.timeline.after(pauseMs, () => this.#roam(random, name, next));
    });
  }

  /** Changes the rules now and then. */
  #changeRules(random: Random): void {
    if (this.#stopping) return;
    const drawSelector = () =>
      [{ labels: { role: 'web' } }, { labels: { role: 'db' } }, { vm: 'db-1' }][random.below(4)] ?? {};
    const port = TRIED_PORTS[random.below(TRIED_PORTS.length + 1)];
    const ports = port === undefined ? {} : { ports: [{ protocol: 'tcp' as const, first: port, last: port }] };
    const rule = { from: drawSelector(), to: drawSelector(), ...ports };
    const otherChanges: NetworkChanges[] = [{ default: 'open' }, { default: 'closed' }, { rules: [rule], force: true }];
    const changes = otherChanges[random.below(5)] ?? { addRule: rule, force: true };
    this.#send(random, { type: 'networkSet', name: RULES_NETWORK, changes }, () => {
      this.#world.timeline.after(random.below(2 * RULES_MS), () => this.#changeRules(random));
    });
  }

  /** Creates no new VMs. */
  finish(): void {
    this.#stopping = true;
  }

  #scheduleNextVm(random: Random, number: number): void {
    this.#world.timeline.after(random.below(2 * PAUSE_MS), () => {
      if (!this.#stopping) this.#createAndDeleteVm(random, number);
    });
  }

  /** Creates one VM, and deletes it after a random lifetime. */
  #createAndDeleteVm(random: Random, number: number): void {
    const name = `net-${number}`;
    const ipv4 = `10.0.0.${FIRST_VM_BYTE + random.below(VM_ADDRESS_COUNT)}`;
    const wantsFixedAddress = random.below(100) < FIXED_ADDRESS_PERCENT;
    const tap = { type: 'tap' as const, network: NETWORK, ...(wantsFixedAddress ? { ipv4 } : {}) };
    const spec = vmSpecSchema.parse({ source: { kind: 'inline', interfaces: [tap] }, memoryMib: 64 });
    const power = random.below(100) < RUNS_PERCENT ? 'running' : 'stopped';
    this.#send(random, { type: 'vmCreate', name, uid: `n${this.#sequence++}`, spec, power }, (isCreated) => {
      if (!isCreated) this.#refused++;
      this.#world.timeline.after(isCreated ? random.below(2 * LIFE_MS) : 0, () => {
        this.#send(random, { type: 'vmDelete', name }, () => this.#scheduleNextVm(random, number));
      });
    });
  }

  /** Sends a command to random hosts until one answers. */
  #send(random: Random, command: Command, answered: (ok: boolean) => void): void {
    const { timeline } = this.#world;
    const requestId = `net.${this.#sequence++}`;
    this.#pendingRequests++;
    this.#trace.record({ type: 'invoke', client: 0, host: '', text: `${requestId} ${command.type}` });
    const attempt = (): void => {
      const up = this.#world.hosts.filter((host) => host.isUp);
      const host = up[random.below(Math.max(1, up.length))];
      let isOpen = true;
      const closeAttempt = (then: () => void): void => {
        if (!isOpen) return;
        isOpen = false;
        then();
      };
      const retry = (): void => closeAttempt(() => timeline.after(RETRY_MS, attempt));
      const cancel = host?.command(requestId, command, TIMEOUT_MS, (outcome) => {
        if (outcome?.type !== 'result') retry();
        else {
          closeAttempt(() => {
            const { result } = outcome;
            this.#pendingRequests--;
            const text = `${requestId} ${result.ok ? 'ok' : result.error.code}`;
            this.#trace.record({ type: 'return', client: 0, host: host.name, text });
            answered(result.ok);
          });
        }
      });
      if (cancel === undefined) retry();
      else {
        timeline.after(PATIENCE_MS, () => {
          if (isOpen) cancel();
          retry();
        });
      }
    };
    attempt();
  }
}
