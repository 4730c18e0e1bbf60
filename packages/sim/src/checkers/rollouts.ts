/**
 * Checks that a rollout never takes more hosts out of service than its limit, never takes a voter that the cluster
 * cannot spare, and ends with every touched host updated or rolled back. It inspects the simulated machines, not their
 * reports. A failed check throws a `Violation`.
 *
 * A host's *turn* is its change of system. Its `token` is the log index that allowed that change. `back` marks a host
 * that an aborted rollout rolls back. A host may have two *hooks*, which take it out of a service before its turn, and
 * put it back afterwards.
 */

import type { ClusterState } from '@n3x/core/machine/state/state';
import type { ObjectChange } from '@n3x/core/model/object';
import { type Rollout, shareOf } from '@n3x/core/model/rollout/rollout';
import { isTaken, type RolloutHost } from '@n3x/core/model/rollout/rollout-host';
import { isFenced } from '@n3x/core/model/vm/vm';
import { type ObservedHost, Violation, type WorldObserver } from '../world/observer.ts';
import { rule } from '../world/rule.ts';
import type { SimulatedHost } from '../world/simulated-host.ts';
import { PLANNED_WORK } from './single-faults.ts';
import { setCannotSpare } from './upkeep.ts';

export const ROLLOUT_LIMIT = rule('S6 rollout-limit', {
  summary: 'a rollout changes no more hosts at the same time than its limit',
  promise: 'A rollout changes the systems of at most as many hosts at the same time as its user allows.',
  broken:
    'One host more was changing. Look at the steps of the rollout before: which host lost its place in the count while its system was still changing?',
  shows: ['entries', 'applies'],
});

export const ROLLOUT_QUORUM = rule('S6 rollout-quorum', {
  summary: 'a rollout takes no voter that the cluster cannot spare',
  promise:
    'A rollout takes a voter only while the others can lose one more, or while all of them are well. So it never brings the cluster close to losing its quorum.',
  broken:
    'A voter was taken although others had long been down. Look at when the leader last heard from them, and at the step that gave the host its turn.',
  shows: ['heartbeats', 'entries', 'applies'],
});

export const ROLLOUT_TRUTH = rule('S6 rollout-truth', {
  summary: 'every host of a rollout ends with the system that is reported',
  promise:
    'Every host that a rollout touches ends with its new system or with its previous one, also after a power cut. The cluster shows which.',
  broken:
    'The host runs another system than the one it was reported with. Look at the last report of the host, and at whether its timer or a restart came in between.',
  shows: ['entries', 'applies'],
});

export const ROLLOUT_PAUSE = rule('S6 rollout-pause', {
  summary: 'a rollout takes no further host after a failure until a user decides',
  promise: 'When a host fails in a rollout, no further host begins until a user has decided.',
  broken: 'Another host was given its turn after a failure. Look at the order of the two entries.',
  shows: ['entries', 'applies'],
});

export const SHARED_SLOTS = rule('S4 shared-slots', {
  summary: 'hosts of rollouts and clients together never have more than the slots of a lock',
  promise:
    'A host of a rollout with a lock is away only while it holds a slot of that lock. So all users of the lock together never exceed its number of slots.',
  broken:
    'A host was away without a slot, or more claims than slots were held. Look at the entries that gave the slot and took it back.',
  shows: ['entries', 'applies'],
});

export const ROLLOUT_REVISION = rule('S6 rollout-revision', {
  summary: 'all hosts of a rollout build the same revision of its flake',
  promise: 'All hosts of a rollout build the same revision of its flake, also if the branch moves on meanwhile.',
  broken:
    'Two hosts have built different revisions. Look at the revisions that hosts reported, and at which one the rollout took.',
  shows: ['entries', 'applies'],
});

export const ROLLOUT_HOOKS = rule('S6 rollout-hooks', {
  summary: 'a host changes only between its two hooks',
  promise: 'A host changes only after its first hook, and counts as well only after its second.',
  broken: 'A hook had failed or not ended, or a set lost a member during it. Look at the reports of that host.',
  shows: ['entries', 'applies'],
});

/** Time in ms within which the leader must have noticed that a host is down. */
const NOTICED_MS = 30_000;

/** The parts of the world that these rules look at. */
export interface RolloutView {
  nowMs(): number;
  /** The committed state. */
  state(): ClusterState | undefined;
  host(id: number): SimulatedHost | undefined;
}

/**
 * Returns the name of a rollout's simulated flake. Undefined for the rollout of a commit, which `follows.ts` compares
 * with the branch instead.
 */
function simulatedFlakeOf(spec: Rollout['spec'] | undefined): string | undefined {
  return spec?.flake?.startsWith('sim:') === true ? spec.flake.slice('sim:'.length) : undefined;
}

/** Checks the changes of NixOS systems. */
export class RolloutChecker implements WorldObserver {
  readonly #view: RolloutView;
  /** The machines that are changing their system now, by the token of the change. */
  readonly #changing = new Map<number, ObservedHost>();
  readonly #downSinceMs = new Map<number, number>();
  /** The last state of each rollout, by name. */
  readonly #states = new Map<string, string>();
  /** The revision that the first host of a rollout has built. */
  readonly #revisions = new Map<string, string>();
  /** The hosts that are drained for a rollout, as `ROLLOUT.HOST_ID`. */
  readonly #drained = new Set<string>();
  /** Tokens of the changes whose end was checked. */
  readonly #checkedTokens = new Set<number>();
  #updated = 0;
  #returned = 0;

  constructor(view: RolloutView) {
    this.#view = view;
  }

  /** Numbers of updated and rolled-back hosts. */
  get counts(): Readonly<Record<string, number>> {
    return { hostsUpdated: this.#updated, hostsReturned: this.#returned };
  }

  started(host: ObservedHost): void {
    this.#downSinceMs.delete(host.id);
  }

  stopped(host: ObservedHost): void {
    this.#downSinceMs.set(host.id, this.#view.nowMs());
  }

  /**
   * Called when a machine's change of system is prepared (`armed`), begins or is over. When it begins, checks the
   * lease, the hook, the lock and the rollout's limit.
   */
  system(host: ObservedHost, event: 'armed' | 'began' | 'over', token: number): void {
    if (event === 'armed') assertSetsCanSpareHost(this.#view.host(host.id), token);
    if (event === 'over') this.#changing.delete(token);
    if (event !== 'began') return;
    this.#changing.set(token, host);
    assertLongerLease(this.#view.host(host.id), token);
    assertFirstHookRan(this.#view.host(host.id), token);
    this.#checkSharedSlots();
    const state = this.#view.state();
    for (const rollout of state?.table('rollout').all() ?? []) {
      const tokens = rollout.hosts.flatMap(
        (id) => state?.table('rollouthost').get(`${rollout.name}.${id}`)?.token ?? [],
      );
      if (!tokens.includes(token)) continue;
      const changingTokens = tokens.filter((one) => {
        const machine = this.#changing.get(one);
        return machine !== undefined && state?.host(machine.id) !== undefined;
      });
      const maxChanging = shareOf(rollout.spec.maxUnavailable, rollout.hosts.length);
      if (changingTokens.length <= maxChanging) continue;
      const names = changingTokens.map((one) => this.#changing.get(one)?.name).join(', ');
      throw new Violation(
        ROLLOUT_LIMIT,
        `${names} change at the same time for ${rollout.name}, whose limit is ${maxChanging}`,
      );
    }
  }

  /**
   * Checks that the hosts of rollouts and the clients of a lock together do not exceed its slots. A host counts if its
   * step in the log or its machine says that it is busy.
   */
  #checkSharedSlots(): void {
    const state = this.#view.state();
    const busyByLock = new Map<string, { readonly slots: number; readonly hosts: Set<number> }>();
    for (const { name, spec, hosts } of state?.table('rollout').all() ?? []) {
      const { lock, lockSlots: slots = 1 } = spec;
      if (lock === undefined) continue;
      const users = busyByLock.get(lock) ?? { slots, hosts: new Set() };
      busyByLock.set(lock, users);
      for (const id of hosts) {
        const one = state?.table('rollouthost').get(`${name}.${id}`);
        const isChanging = one?.token !== undefined && this.#changing.get(one.token)?.id === id;
        const membership = state?.host(id)?.membership;
        if (one === undefined || membership === undefined || membership === 'lost') continue;
        if (isChanging || ['draining', 'switching', 'keeping'].includes(one.step)) users.hosts.add(id);
      }
    }
    for (const [name, { slots, hosts }] of busyByLock) {
      const others =
        state
          ?.table('lock')
          .get(name)
          ?.holders.filter(({ rollout }) => rollout === undefined) ?? [];
      if (hosts.size + others.length <= slots) continue;
      const all = [...[...hosts].map((id) => `host ${id}`), ...others.map(({ holder }) => holder)].join(', ');
      throw new Violation(SHARED_SLOTS, `lock ${name} has slots: ${slots}, and these use it: ${all}`);
    }
  }

  /** Processes the changes of one entry. Throws `Violation`. */
  applied(changes: readonly ObjectChange[]): void {
    if (changes.some(({ kind }) => kind === 'lock' || kind === 'rollouthost')) this.#checkSharedSlots();
    for (const { object, index } of changes) {
      if (object?.kind === 'rollout') this.#checkRollback(object);
      if (object?.kind !== 'rollouthost' || object.modifiedIndex !== index) continue;
      this.#checkUndrained(object);
      this.#checkRevision(object);
      if (object.step === 'switching' && object.token === index) this.#checkTurnStart(object);
      else if (object.token !== undefined && ['updated', 'returned', 'tried'].includes(object.step))
        this.#checkTurnEnd(object, object.token);
    }
  }

  /** Checks that all hosts of a rollout build the same revision of its flake. */
  #checkRevision({ rollout, host, to, back }: RolloutHost): void {
    const { createdIndex, spec } = this.#view.state()?.table('rollout').get(rollout) ?? {};
    if (to === undefined || back === true || simulatedFlakeOf(spec) === undefined) return;
    const revision = to.slice(to.lastIndexOf('-') + 1);
    const key = `${rollout}.${createdIndex}`;
    const first = this.#revisions.get(key) ?? revision;
    this.#revisions.set(key, first);
    if (first === revision) return;
    throw new Violation(ROLLOUT_REVISION, `${host} has built ${revision} for ${rollout}, and another host ${first}`);
  }

  /** Checks that a host which was drained for a rollout accepts VMs again after its turn. */
  #checkUndrained({ rollout, hostId, host, drained, step }: RolloutHost): void {
    const key = `${rollout}.${hostId}`;
    if (drained === true) this.#drained.add(key);
    else if (!isTaken({ step }) && this.#drained.delete(key) && this.#view.state()?.host(hostId)?.drain !== undefined) {
      throw new Violation(ROLLOUT_TRUTH, `${host} is still drained after its part in ${rollout}`);
    }
  }

  /**
   * Checks that a rollout which was rolled back leaves no host on its new system, unless that host could not leave it.
   */
  #checkRollback({ name, state, hosts }: Rollout): void {
    const before = this.#states.get(name);
    this.#states.set(name, state);
    if (before !== 'returning' || state !== 'aborted') return;
    for (const id of hosts) {
      const one = this.#view.state()?.table('rollouthost').get(`${name}.${id}`);
      const keepsNewSystem = one?.step === 'updated' && one.back !== true && one.from !== one.to;
      const isSkipped = one?.step === 'skipped' && one.back === true && this.#view.state()?.host(id) !== undefined;
      if (!keepsNewSystem && !isSkipped) continue;
      throw new Violation(ROLLOUT_TRUTH, `${name} was taken back, but ${one?.host} still has its new system`);
    }
  }

  /**
   * Checks a host that begins to switch: no unaccepted failure precedes it, its system is from the rollout's flake, and
   * the cluster can spare its vote.
   */
  #checkTurnStart({ rollout, hostId, host, to, back }: RolloutHost): void {
    const state = this.#view.state();
    const { spec, accepted = [], hosts = [], state: now } = state?.table('rollout').get(rollout) ?? {};
    const failed = hosts
      .flatMap((id) => state?.table('rollouthost').get(`${rollout}.${id}`) ?? [])
      .filter((one) => one.back !== true && (one.step === 'returned' || one.step === 'failed'))
      .filter((one) => !accepted.includes(one.hostId));
    if (now === 'running' && failed.length > 0) {
      const names = failed.map((one) => one.host).join(', ');
      throw new Violation(ROLLOUT_PAUSE, `${host} was taken for ${rollout}, although ${names} had failed`);
    }
    const label = simulatedFlakeOf(spec);
    if (back !== true && label !== undefined && to?.includes(`-${label}.`) !== true) {
      throw new Violation(ROLLOUT_TRUTH, `${host} is to run ${to}, which is not of the flake ${spec?.flake}`);
    }
    if (state?.host(hostId)?.membership !== 'voter') return;
    const voters = [...state.hosts()].filter(({ membership }) => membership === 'voter');
    const down = voters.filter(({ id }) => {
      const sinceMs = this.#downSinceMs.get(id);
      return id !== hostId && sinceMs !== undefined && this.#view.nowMs() - sinceMs > NOTICED_MS;
    });
    const remainingVoters = voters.length - 1 - down.length;
    // The cluster can spare the voter if all others are up, or if it would keep its quorum after losing one more.
    if (down.length === 0 || (remainingVoters - 1) * 2 > voters.length) return;
    const names = down.map(({ name }) => name).join(', ');
    throw new Violation(
      ROLLOUT_QUORUM,
      `${host} was taken while ${names} of ${voters.length} voters had long been down`,
    );
  }

  /** Checks that the machine runs the system that its report names, and would also boot it after a power cut. */
  #checkTurnEnd({ hostId, host, step, back, from, to, ill }: RolloutHost, token: number): void {
    const systems = this.#view.host(hostId)?.system.systems;
    if (systems === undefined || this.#checkedTokens.has(token)) return;
    this.#checkedTokens.add(token);
    const hooks = this.#view.host(hostId)?.system.hooks;
    // A turn that ends before its change may be reported by one daemon, while the next repeats its hooks.
    if (step === 'updated' && back !== true && hooks?.service !== 'in' && ill !== true) {
      throw new Violation(ROLLOUT_HOOKS, `${host} counts as well, and no hook has put it back into service`);
    }
    // Whether the host ends on the system `to`. In a rollback, `to` is the former system, so `updated` then means that
    // the host has not reached it.
    const endsOnTarget = (step === 'updated') !== (back === true);
    if (endsOnTarget) this.#updated++;
    else this.#returned++;
    const expected = endsOnTarget ? to : from;
    if (systems.next === expected && systems.running === expected) return;
    throw new Violation(
      ROLLOUT_TRUTH,
      `${host} is reported as ${step}, but runs ${systems.running} and starts ${systems.next} next, not ${expected}`,
    );
  }
}

/** Checks that a machine with hooks changes only after the first hook has succeeded, unless it is being rolled back. */
function assertFirstHookRan(host: SimulatedHost | undefined, token: number): void {
  if (host?.system.hooks.exist !== true || host.system.hooks.service === 'out') return;
  const all = [...(host.loop?.state.table('rollouthost').all() ?? [])];
  if (all.some((one) => one.token === token && one.back === true)) return;
  throw new Violation(ROLLOUT_HOOKS, `${host.name} changes, and no hook has taken it out of service`);
}

/**
 * Checks that a machine with hooks begins no reboot while, by its own state, a set cannot spare one of its VMs. A hook
 * takes time, so the set may have lost members meanwhile.
 */
function assertSetsCanSpareHost(host: SimulatedHost | undefined, token: number): void {
  const state = host?.loop?.state;
  if (host?.system.hooks.exist !== true || state === undefined) return;
  const one = [...state.table('rollouthost').all()].find((one) => one.token === token);
  if (one?.way !== 'reboot' || one.mayStop || [...state.hosts()].length === 1) return;
  const needed = [...state.vmsOnHost(host.id)].find((vm) => setCannotSpare(state, vm));
  if (needed)
    throw new Violation(ROLLOUT_HOOKS, `${host.name} begins to reboot with ${needed.name}, which its set needs`);
}

/**
 * Checks that a host with fenced guests begins a live switch only under an extended lease, because the switch may
 * interrupt the network.
 */
function assertLongerLease(host: SimulatedHost | undefined, token: number): void {
  const state = host?.loop?.state;
  if (host === undefined || state === undefined || !host.fence.holds) return;
  if (state.cluster?.settings.restartLeaseSeconds === 0 || state.host(host.id)?.restarting !== undefined) return;
  if (![...state.table('rollouthost').all()].some((one) => one.token === token && one.way === 'live')) return;
  const exposed = [...state.vmsOnHost(host.id)].find(({ spec, status }) => isFenced(spec) && status.pid !== undefined);
  if (exposed === undefined) return;
  throw new Violation(PLANNED_WORK, `${host.name} begins a live switch, and ${exposed.name} has only a normal lease`);
}

/** Why the rollouts have not settled; undefined when they have. */
export function whyRolloutsNotDone(
  state: ClusterState,
  living: ReadonlySet<number>,
  host: RolloutView['host'],
): string | undefined {
  const excusedHosts = new Set<number>();
  for (const { name, state: now, hosts } of state.table('rollout').all()) {
    if (now === 'done' || now === 'aborted') continue;
    const records = hosts.flatMap((id) => state.table('rollouthost').get(`${name}.${id}`) ?? []);
    // A machine that will not return is part of its rollout until somebody removes it.
    if (records.some(({ hostId }) => !living.has(hostId))) {
      for (const id of hosts) excusedHosts.add(id);
      continue;
    }
    if (now !== 'paused' && now !== 'planned') return `rollout ${name} is ${now}`;
    // A draining host waits while its rollout is paused.
    const busy = records.find(
      ({ step }) => step === 'switching' || step === 'keeping' || (step === 'draining' && now !== 'paused'),
    );
    if (busy !== undefined) return `${busy.host} is ${busy.step} for rollout ${name}`;
  }
  for (const id of living) {
    const machine = host(id);
    if (machine?.system.change !== undefined && !excusedHosts.has(id))
      return `${machine.name} still has the record of a change`;
    const service = machine?.system.hooks.service;
    if ((service === 'leaving' || service === 'out') && !excusedHosts.has(id))
      return `${machine?.name} waits for its second hook`;
  }
  return undefined;
}
