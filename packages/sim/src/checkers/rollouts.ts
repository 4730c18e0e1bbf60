/**
 * S6: a rollout never takes more hosts than its limit, never takes a voter that the cluster cannot spare, and ends with
 * every touched host updated or returned. Checked on the machines themselves, not on what they report.
 */

import { inForce } from '@n3x/core/machine/in-force';
import type { ClusterState } from '@n3x/core/machine/state/state';
import type { ObjectChange } from '@n3x/core/model/object';
import { type Rollout, shareOf } from '@n3x/core/model/rollout/rollout';
import { isTaken, type RolloutHost } from '@n3x/core/model/rollout/rollout-host';
import { isFenced } from '@n3x/core/model/vm/vm';
import { type ObservedHost, Violation, type WorldObserver } from '../world/observer.ts';
import { rule } from '../world/rule.ts';
import type { SimulatedHost } from '../world/simulated-host.ts';
import { PLANNED_WORK } from './single-faults.ts';
import { lacksOthers } from './upkeep.ts';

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
  /** The agreed state. */
  state(): ClusterState | undefined;
  host(id: number): SimulatedHost | undefined;
}

/** The name of a rollout's flake. A commit has none, and the rules of follows compare its systems with the branch. */
function labelOf(spec: Rollout['spec'] | undefined): string | undefined {
  return spec?.flake?.startsWith('sim:') === true ? spec.flake.slice('sim:'.length) : undefined;
}

/** Checks the changes of NixOS systems. */
export class RolloutRules implements WorldObserver {
  readonly #view: RolloutView;
  /** Tokens of changes that affect a machine, with the machine. */
  readonly #changing = new Map<number, ObservedHost>();
  readonly #downSinceMs = new Map<number, number>();
  readonly #states = new Map<string, string>();
  /** The revision that the first host of a rollout has built. */
  readonly #revisions = new Map<string, string>();
  /** Records of hosts that are drained for a rollout. */
  readonly #drained = new Set<string>();
  /** Tokens of the changes whose end was checked. */
  readonly #over = new Set<number>();
  #updated = 0;
  #returned = 0;

  constructor(view: RolloutView) {
    this.#view = view;
  }

  /** Numbers of updated and returned hosts. */
  get counts(): Readonly<Record<string, number>> {
    return { hostsUpdated: this.#updated, hostsReturned: this.#returned };
  }

  started(host: ObservedHost): void {
    this.#downSinceMs.delete(host.id);
  }

  stopped(host: ObservedHost): void {
    this.#downSinceMs.set(host.id, this.#view.nowMs());
  }

  system(host: ObservedHost, event: 'armed' | 'began' | 'over', token: number): void {
    if (event === 'armed') needSpareAfterHook(this.#view.host(host.id), token);
    if (event === 'over') this.#changing.delete(token);
    if (event !== 'began') return;
    this.#changing.set(token, host);
    needLongerLease(this.#view.host(host.id), token);
    needFirstHook(this.#view.host(host.id), token);
    this.#shared();
    const state = this.#view.state();
    for (const rollout of state?.table('rollout').all() ?? []) {
      const tokens = rollout.hosts.flatMap(
        (id) => state?.table('rollouthost').get(`${rollout.name}.${id}`)?.token ?? [],
      );
      if (!tokens.includes(token)) continue;
      const now = tokens.filter((one) => {
        const machine = this.#changing.get(one);
        return machine !== undefined && state?.host(machine.id) !== undefined;
      });
      const most = shareOf(rollout.spec.maxUnavailable, rollout.hosts.length);
      if (now.length <= most) continue;
      const names = now.map((one) => this.#changing.get(one)?.name).join(', ');
      throw new Violation(
        ROLLOUT_LIMIT,
        `${names} change at the same time for ${rollout.name}, whose limit is ${most}`,
      );
    }
  }

  /** Hosts and clients together never have more than the slots of a lock. Hosts count by their steps and machines. */
  #shared(): void {
    const state = this.#view.state();
    const away = new Map<string, { readonly slots: number; readonly hosts: Set<number> }>();
    for (const { name, spec, hosts } of state?.table('rollout').all() ?? []) {
      const { lock, lockSlots: slots = 1 } = spec;
      if (lock === undefined) continue;
      const users = away.get(lock) ?? { slots, hosts: new Set() };
      away.set(lock, users);
      for (const id of hosts) {
        const one = state?.table('rollouthost').get(`${name}.${id}`);
        const changes = one?.token !== undefined && this.#changing.get(one.token)?.id === id;
        const membership = state?.host(id)?.membership;
        if (one === undefined || membership === undefined || membership === 'lost') continue;
        if (changes || ['draining', 'switching', 'keeping'].includes(one.step)) users.hosts.add(id);
      }
    }
    for (const [name, { slots, hosts }] of away) {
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
    if (changes.some(({ kind }) => kind === 'lock' || kind === 'rollouthost')) this.#shared();
    for (const { object, index } of changes) {
      if (object?.kind === 'rollout') this.#track(object);
      if (object?.kind !== 'rollouthost' || object.modifiedIndex !== index) continue;
      this.#cordoned(object);
      this.#builtAs(object);
      if (object.step === 'switching' && object.token === index) this.#taken(object);
      else if (object.token !== undefined && ['updated', 'returned', 'tried'].includes(object.step))
        this.#ended(object, object.token);
    }
  }

  /** All hosts of a rollout build the same revision of its flake. */
  #builtAs({ rollout, host, to, back }: RolloutHost): void {
    const { createdIndex, spec } = this.#view.state()?.table('rollout').get(rollout) ?? {};
    if (to === undefined || back === true || labelOf(spec) === undefined) return;
    const revision = to.slice(to.lastIndexOf('-') + 1);
    const key = `${rollout}.${createdIndex}`;
    const first = this.#revisions.get(key) ?? revision;
    this.#revisions.set(key, first);
    if (first === revision) return;
    throw new Violation(ROLLOUT_REVISION, `${host} has built ${revision} for ${rollout}, and another host ${first}`);
  }

  /** A host that was drained for its rollout takes VMs again after its part. */
  #cordoned({ rollout, hostId, host, drained, step }: RolloutHost): void {
    const key = `${rollout}.${hostId}`;
    if (drained === true) this.#drained.add(key);
    else if (!isTaken({ step }) && this.#drained.delete(key) && this.#view.state()?.host(hostId)?.drain !== undefined) {
      throw new Violation(ROLLOUT_TRUTH, `${host} is still drained after its part in ${rollout}`);
    }
  }

  /** A rollout that was taken back leaves no host on its new system, unless the host could not leave it. */
  #track({ name, state, hosts }: Rollout): void {
    const before = this.#states.get(name);
    this.#states.set(name, state);
    if (before !== 'returning' || state !== 'aborted') return;
    for (const id of hosts) {
      const one = this.#view.state()?.table('rollouthost').get(`${name}.${id}`);
      const isLeft = one?.step === 'updated' && one.back !== true && one.from !== one.to;
      const isSkipped = one?.step === 'skipped' && one.back === true && this.#view.state()?.host(id) !== undefined;
      if (!isLeft && !isSkipped) continue;
      throw new Violation(ROLLOUT_TRUTH, `${name} was taken back, but ${one?.host} still has its new system`);
    }
  }

  #taken({ rollout, hostId, host, to, back }: RolloutHost): void {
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
    const label = labelOf(spec);
    if (back !== true && label !== undefined && to?.includes(`-${label}.`) !== true) {
      throw new Violation(ROLLOUT_TRUTH, `${host} is to run ${to}, which is not of the flake ${spec?.flake}`);
    }
    if (state?.host(hostId)?.membership !== 'voter') return;
    const voters = [...state.hosts()].filter(({ membership }) => membership === 'voter');
    const down = voters.filter(({ id }) => {
      const sinceMs = this.#downSinceMs.get(id);
      return id !== hostId && sinceMs !== undefined && this.#view.nowMs() - sinceMs > NOTICED_MS;
    });
    const left = voters.length - 1 - down.length;
    if (down.length === 0 || (left - 1) * 2 > voters.length) return;
    const names = down.map(({ name }) => name).join(', ');
    throw new Violation(
      ROLLOUT_QUORUM,
      `${host} was taken while ${names} of ${voters.length} voters had long been down`,
    );
  }

  /** The machine starts the system that its report names, also after a power cut. */
  #ended({ hostId, host, step, back, from, to, ill }: RolloutHost, token: number): void {
    const systems = this.#view.host(hostId)?.system.systems;
    if (systems === undefined || this.#over.has(token)) return;
    this.#over.add(token);
    const hooks = this.#view.host(hostId)?.system.hooks;
    // A turn that ends before its change may be reported by one daemon, while the next repeats its hooks.
    if (step === 'updated' && back !== true && hooks?.service !== 'in' && ill !== true) {
      throw new Violation(ROLLOUT_HOOKS, `${host} counts as well, and no hook has put it back into service`);
    }
    const kept = (step === 'updated') !== (back === true);
    if (kept) this.#updated++;
    else this.#returned++;
    const expected = kept ? to : from;
    if (systems.next === expected && systems.running === expected) return;
    throw new Violation(
      ROLLOUT_TRUTH,
      `${host} is reported as ${step}, but runs ${systems.running} and starts ${systems.next} next, not ${expected}`,
    );
  }
}

/** A machine with hooks changes only after the first one has succeeded, unless its rollout is taken back. */
function needFirstHook(host: SimulatedHost | undefined, token: number): void {
  if (host?.system.hooks.exist !== true || host.system.hooks.service === 'out') return;
  const all = [...(host.loop?.state.table('rollouthost').all() ?? [])];
  if (all.some((one) => one.token === token && one.back === true)) return;
  throw new Violation(ROLLOUT_HOOKS, `${host.name} changes, and no hook has taken it out of service`);
}

/** A hook takes time. So a machine with one begins no reboot that, by its own state, a set cannot spare any more. */
function needSpareAfterHook(host: SimulatedHost | undefined, token: number): void {
  const state = host?.loop?.state;
  if (host?.system.hooks.exist !== true || state === undefined || !inForce(state, 6)) return;
  const one = [...state.table('rollouthost').all()].find((one) => one.token === token);
  if (one?.way !== 'reboot' || one.mayStop || [...state.hosts()].length === 1) return;
  const needed = [...state.vmsOnHost(host.id)].find((vm) => lacksOthers(state, vm));
  if (needed)
    throw new Violation(ROLLOUT_HOOKS, `${host.name} begins to reboot with ${needed.name}, which its set needs`);
}

/** A live switch may interrupt the network, so it begins only under a longer lease if a guest depends on one. */
function needLongerLease(host: SimulatedHost | undefined, token: number): void {
  const state = host?.loop?.state;
  if (host === undefined || state === undefined || !inForce(state, 6) || !host.fence.holds) return;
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
  const waits = new Set<number>();
  for (const { name, state: now, hosts } of state.table('rollout').all()) {
    if (now === 'done' || now === 'aborted') continue;
    const taken = hosts.flatMap((id) => state.table('rollouthost').get(`${name}.${id}`) ?? []);
    // A machine that will not return is part of its rollout until somebody removes it.
    if (taken.some(({ hostId }) => !living.has(hostId))) {
      for (const id of hosts) waits.add(id);
      continue;
    }
    if (now !== 'paused' && now !== 'planned') return `rollout ${name} is ${now}`;
    // A pause holds for a host that is draining.
    const busy = taken.find(
      ({ step }) => step === 'switching' || step === 'keeping' || (step === 'draining' && now !== 'paused'),
    );
    if (busy !== undefined) return `${busy.host} is ${busy.step} for rollout ${name}`;
  }
  for (const id of living) {
    const machine = host(id);
    if (machine?.system.change !== undefined && !waits.has(id))
      return `${machine.name} still has the record of a change`;
    const service = machine?.system.hooks.service;
    if ((service === 'leaving' || service === 'out') && !waits.has(id))
      return `${machine?.name} waits for its second hook`;
  }
  return undefined;
}
