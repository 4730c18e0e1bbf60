/** Simulates secrets: the machines' keys and values, the rules to check, and users. */
import type { Random } from '@n3x/core/base/random';
import { isAnnounced } from '@n3x/core/host/secrets/reconcile';
import type { Command } from '@n3x/core/machine/command';
import { missingReaders, secretServers } from '@n3x/core/machine/secret/readers';
import { secretUses } from '@n3x/core/machine/secret/uses';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { carriedName } from '@n3x/core/model/secret/carried';
import { vmSpecSchema } from '@n3x/core/model/vm/vm';
import { DAMAGED, SecretChecker } from '../checkers/secrets.ts';
import type { Trace } from '../trace/trace.ts';
import { type ObservedHost, Observers, type WorldObserver } from '../world/observer.ts';
import { SecretMachines } from '../world/secret-machines.ts';
import type { SimulatedHost } from '../world/simulated-host.ts';
import { drawRecipient, INVALID_RECIPIENT, wrapsOf } from '../world/simulated-secrets.ts';
import type { Tampering } from '../world/tampering.ts';
import type { World } from '../world/world.ts';
import { type PickRandom, SimulatedUsers } from './asker.ts';
import type { WorkloadFeature } from './parts.ts';

/** Number of VMs. Each has its own secret, of the same name. */
const VM_COUNT = 8;
/** Number of further VMs, which get a file of their first host as a credential. */
const CARRYING_COUNT = 3;
/** A machine loses its file of seal keys in one of this many stops of its daemon. */
const LOSES_KEYS_ONE_IN = 8;

/** What a run needs to exercise and check secrets. */
export class SecretFeature implements WorkloadFeature {
  readonly checker: SecretChecker;
  readonly observer: WorldObserver;
  readonly #machines: SecretMachines;
  readonly #world: () => World;
  readonly #state: () => ClusterState | undefined;
  readonly #random: Random;
  /** Whether some VMs have `carrySecrets`. */
  readonly #carries: boolean;
  /** The key that each running daemon was asked to replace. */
  readonly #keysToReplace = new Map<ObservedHost, string>();
  #trace: Trace | undefined;
  #isLoadRunning = false;
  #sequence = 1;

  constructor(world: () => World, state: () => ClusterState | undefined, random: Random, carries = false) {
    this.#carries = carries;
    this.#world = world;
    this.#state = state;
    this.#random = random.fork('users');
    this.checker = new SecretChecker(state, (host) => this.#machines.of(host));
    this.#machines = new SecretMachines(world, random.fork('machines'), (host) => this.checker.watch(host));
    this.observer = new Observers([this.#machines, this.checker, { stopped: (host) => this.#onDaemonStopped(host) }]);
  }

  around(planted: Tampering): Tampering {
    return this.#machines.around(planted);
  }

  start(trace: Trace): void {
    this.#trace = trace;
    this.#isLoadRunning = true;
    this.#machines.setFlaky(true);
    new SimulatedUsers<Command>(this.#world(), this.#random, trace, {
      name: 'secrets',
      pauseMs: 100,
      choose: (state, through, pick) => {
        if (!secretServers(state).some(({ id }) => id === through.id)) return [];
        return this.#isLoadRunning ? this.#choose(state, through, pick) : this.#repair(state, through);
      },
      text: (command) => `asks for ${command.type}${'name' in command ? ` ${command.name}` : ''}`,
    }).start();
  }

  finish(): void {
    this.#isLoadRunning = false;
    this.#machines.setFlaky(false);
  }

  whyNotSettled(state: ClusterState): string | undefined {
    const members = this.#world().hosts.filter(({ id, isRetired }) => !isRetired && state.host(id) !== undefined);
    const late = members.find((host) => this.#machines.of(host).keys[0] === (this.#keysToReplace.get(host) ?? ''));
    return late === undefined ? this.checker.whyNotSettled(state, members) : `${late.name} has not replaced its key`;
  }

  /** Handles the stop of a daemon. During the load, its machine sometimes loses its seal keys. */
  #onDaemonStopped(host: ObservedHost): void {
    this.#keysToReplace.delete(host);
    if (!this.#isLoadRunning || this.#random.below(LOSES_KEYS_ONE_IN) !== 0) return;
    this.#trace?.record({ type: 'note', text: `${host.name} loses its seal keys` });
    this.#machines.of(host).keys = [];
  }

  /**
   * Draws the next request: to set, deliver or delete a secret, to change the recovery key, or to create or delete a
   * VM. It may also make hosts replace their seal keys. `DAMAGED` names a secret that nobody can open.
   */
  #choose(state: ClusterState, through: SimulatedHost, pick: PickRandom): Command[] {
    const random = this.#random;
    if (this.#carries && random.below(3) === 0) return this.#chooseForCarried(state, through, pick);
    const name = random.below(30) === 0 ? DAMAGED : `db-${random.below(VM_COUNT)}`;
    const existing = state.table('secret').get(name);
    const roll = random.below(40);
    if (existing === undefined || roll < 6) return this.#setSecretRequest(state, through, name);
    if (roll < 12 || name === DAMAGED) {
      const someHosts = [...state.hosts()].filter(() => random.below(4) === 0).map((host) => host.name);
      return [{ type: 'secretDeliver', name, hosts: random.below(6) === 0 ? 'all' : someHosts }];
    }
    if (roll === 12) {
      const recipient = random.below(3) === 0 ? INVALID_RECIPIENT : drawRecipient(random);
      return [{ type: 'secretRecovery', recipient, replace: true }];
    }
    if (roll < 16) {
      const { hosts } = this.#world();
      for (const host of roll === 13 ? hosts : [pick(hosts) ?? through]) this.#rekey(host);
      return [];
    }
    if (state.vm(name) !== undefined) return roll === 16 ? [{ type: 'vmDelete', name }] : [];
    if (roll < 19) return [{ type: 'secretDelete', name, draft: { baseIndex: existing.changedIndex } }];
    const spec = vmSpecSchema.parse({ source: { kind: 'inline' }, vcpu: 1, memoryMib: 64, secrets: [name] });
    return [{ type: 'vmCreate', name, uid: `s${this.#sequence++}`, spec, power: 'running' }];
  }

  /** Creates, moves, changes or deletes a VM with `carrySecrets`, or gives a host new files. */
  #chooseForCarried(state: ClusterState, through: SimulatedHost, pick: PickRandom): Command[] {
    const name = `guest-${this.#random.below(CARRYING_COUNT)}`;
    const vm = state.vm(name);
    const size = { vcpu: 1, memoryMib: 64 };
    if (vm === undefined) {
      const prebuilt = { ...size, guest: { credentials: [{ name: 'key', path: `/run/agenix/${name}` }] } };
      const source = { kind: 'flake', ref: `/nix/store/${'0'.repeat(32)}-${name}`, attribute: name, prebuilt };
      const spec = vmSpecSchema.parse({ source, ...size, disposable: true, failover: 'restart', carrySecrets: true });
      return [{ type: 'vmCreate', name, uid: `s${this.#sequence++}`, spec, power: 'running' }];
    }
    const roll = this.#random.below(16);
    const { carrySecrets, ...without } = vm.spec;
    if (roll === 0) return [{ type: 'vmDelete', name }];
    if (roll === 1 || carrySecrets === undefined)
      return [
        { type: 'vmUpdate', name, rebuild: false, spec: carrySecrets ? without : { ...without, carrySecrets: true } },
      ];
    const host = pick(this.#world().hosts) ?? through;
    if (roll < 7 && vm.assignment !== null)
      return [{ type: 'vmMove', name, uid: vm.uid, epoch: vm.assignment.epoch, cause: 'migrate', targetId: host.id }];
    this.#trace?.record({ type: 'note', text: `${host.name} gets new files of secrets` });
    this.#machines.of(host).changeSources(`files${this.#sequence++}`);
    return [];
  }

  /** The step of `host rekey` that concerns secrets. */
  #rekey(host: SimulatedHost): void {
    const [currentKey] = this.#machines.of(host).keys;
    if (currentKey === undefined || !host.isUp) return;
    this.#trace?.record({ type: 'note', text: `${host.name} is to replace its seal key` });
    this.#keysToReplace.set(host, currentKey);
    host.input({ type: 'sealKeyWanted', replaces: currentKey });
  }

  /**
   * Returns a command that sets the secret. Like the API, it first needs a seal key that the cluster knows, and
   * otherwise only asks the host for one.
   */
  #setSecretRequest(state: ClusterState, through: SimulatedHost, name: string): Command[] {
    if (state.cluster === undefined || !isAnnounced(state.host(through.id), this.#machines.of(through).keys)) {
      through.input({ type: 'sealKeyWanted' });
      return [];
    }
    const existing = state.table('secret').get(name);
    const sealed = { clusterId: state.cluster.id, data: `sealed${this.#sequence++}` };
    const readers = missingReaders(state, { name, hosts: existing?.hosts ?? [], wraps: [] }, secretUses(state));
    // A wrap is the secret's data key, encrypted for one reader.
    const value = { sealed, wraps: wrapsOf(name === DAMAGED ? 'nothing' : sealed.data, readers) };
    return [{ type: 'secretSet', name, rotate: false, draft: { baseIndex: existing?.changedIndex ?? 0, value } }];
  }

  /**
   * Sets a secret again if a fault has destroyed the last key that opens it. Had n3x itself destroyed the key, the run
   * would already have failed.
   */
  #repair(state: ClusterState, through: SimulatedHost): Command[] {
    // Decide only on a state that is up to date.
    if (state.index !== this.#state()?.index) return [];
    const living = secretServers(state)
      .flatMap(({ id }) => this.#world().hostById(id) ?? [])
      .filter((host) => !host.isRetired);
    const lost = [...state.table('secret').all()].find(
      (secret) => secret.name !== DAMAGED && !living.some((host) => this.#machines.of(host).opens(secret)),
    );
    const vm = [...state.vms()].find((one) => carriedName(one) === lost?.name);
    // A host that still has the files seals them again by itself.
    if (vm !== undefined) return state.host(vm.carried?.hostId) ? [] : [{ type: 'vmDelete', name: vm.name }];
    return lost === undefined ? [] : this.#setSecretRequest(state, through, lost.name);
  }
}
