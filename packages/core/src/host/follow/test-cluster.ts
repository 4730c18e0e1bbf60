/** A cluster for tests of follows: the real worker, planner and rollouts, with a branch and hosts that do as a test says. */
import { type Declaration, declarationSchema } from '../../api/collection-routes.ts';
import { assert } from '../../base/assert.ts';
import { N3xError } from '../../base/errors.ts';
import { runToEnd } from '../../base/steps.ts';
import { planCommit } from '../../collection/commit-plan.ts';
import { applyRequest, rolloutRequest } from '../../collection/follow-requests.ts';
import { planCollection } from '../../collection/plan.ts';
import type { LeaderView } from '../../control/decision.ts';
import { Rollouts } from '../../control/rollouts.ts';
import { applyProposal } from '../../machine/apply.ts';
import { COMMAND_FORMATS, type Command } from '../../machine/command.ts';
import type { CommandResult } from '../../machine/command-result.ts';
import { builderOf } from '../../machine/follow/builds.ts';
import { type Next, nextOf } from '../../machine/follow/next.ts';
import { checkInvariants } from '../../machine/invariants.ts';
import type { RolloutReport } from '../../machine/rollout/commands.ts';
import { rolloutCommand } from '../../machine/rollout/request.ts';
import { SampleCluster } from '../../machine/sample.ts';
import { sampleSystem } from '../../machine/sample-rollout.ts';
import { encodeRecord, readRecord } from '../../machine/state/record-codec.ts';
import { warningsOf } from '../../machine/warning/warnings.ts';
import {
  type DeployingFollow,
  type Follow,
  type FollowSettings,
  isChanging,
  nextStepOf,
} from '../../model/follow/follow.ts';
import type { ObjectChange } from '../../model/object.ts';
import type { RolloutHost } from '../../model/rollout/rollout-host.ts';
import { type Vm, vmVolumes } from '../../model/vm/vm.ts';
import { CANCELLED, type DriverOutcome } from '../../ports/driver.ts';
import type { FollowAction, FollowOutcome } from '../../ports/follow.ts';
import type { StandbyAction } from '../../ports/standby.ts';
import { StandbyWorker } from '../standby/worker.ts';
import type { WholeTurn } from '../worker.ts';
import { FollowWorker } from './worker.ts';

/** A Monday, at midnight UTC. */
export const MONDAY_MS = 1_700_438_400_000;
/** A guest with this much memory never gets ready. */
export const BROKEN_MIB = 666;
/** A guest with this much memory cannot be built. */
export const UNBUILDABLE_MIB = 665;
/** A guest with this much memory ends at its first start, with a crash or without, and is not restarted. */
export const HALTING_MIB = { failed: 667, stopped: 668 } as const;

const JOURNAL = { log: () => undefined, fatal: () => undefined };

/** What a commit declares. A host's system that begins with `kernel` needs a reboot, and one with `bad` rolls back. */
export interface TestCommit {
  readonly objects?: readonly object[];
  readonly systems?: Readonly<Record<string, string>>;
  readonly isUnsigned?: true;
  readonly subject?: string;
  /** The error of its evaluation. */
  readonly error?: string;
}

/** The declaration of a VM. It stays on n1, because the hosts here cannot move VMs. */
export function declaredVm(name: string, memoryMib = 256, more: object = {}): object {
  return { kind: 'vm', name, spec: { source: { kind: 'inline' }, placement: { host: 'n1' }, memoryMib, ...more } };
}

/** Three hosts, and a follow `infra` of the collection `home`. */
export class FollowCluster extends SampleCluster {
  wallMs = MONDAY_MS;
  /** The commits of the branch, oldest first. */
  branch: (TestCommit & { readonly id: string })[] = [];
  isGitAway = false;
  gitError = 'the server is away';
  /** The guests that do not get ready, whatever they run. No guest does while n1 has a system that ends with `no-guests`. */
  readonly sick = new Set<string>();
  /** The guests on which their hosts do not report. */
  readonly silent = new Set<string>();
  /** How n1 builds guests ahead: at once, without an end, or with a failure that may pass. */
  builds: 'work' | 'hang' | 'offline' = 'work';
  /** The commit for which n1 holds the runner of each VM. */
  readonly runners = new Map<string, string>();
  /** The id of the host that a VM gets. */
  hostFor: (vm: string) => number | undefined = () => 1;
  /** Whether hosts remove the VMs that are deleted. */
  isRemoving = true;
  /** What the hosts run. */
  readonly systems = new Map(['n1', 'n2', 'n3'].map((name) => [name, 'first']));
  /** Each switch of a host, and each start of a guest with another spec. */
  readonly done: string[] = [];
  /** Types of the commands that have changed something. */
  readonly effects = new Set<string>();
  /** While set, requests wait here. */
  held: (() => CommandResult | undefined)[] | undefined;
  /** Gets the objects that each command has changed. */
  onChanges: (changes: readonly ObjectChange[]) => void = () => undefined;
  readonly #commits = new Map<string, TestCommit>();
  readonly #rollouts = new Rollouts();
  #nowMs = 0;
  #uids = 0;
  #worker = this.#newWorker();
  readonly #building = new Map<number, StandbyAction>();
  readonly #standby = new StandbyWorker({
    id: 1,
    ports: {
      standby: {
        perform: (token, action) => void this.#building.set(token, action),
        cancel: (token) => this.#endBuild(token, { ok: false, reason: CANCELLED, message: '', retriable: true }),
      },
      journal: JOURNAL,
    },
    offer: (_key, command) => void this.apply(command),
  });

  constructor(settings: Partial<FollowSettings> = {}) {
    super();
    this.join('n2');
    this.join('n3');
    this.members([1, 2, 3]);
    for (const hostId of [1, 2, 3]) this.apply({ type: 'hostReachable', hostId, reachable: true });
    const usual = { flake: 'git+ssh://git.example/infra?ref=main', intervalSeconds: 1, stepSeconds: 600 };
    const draft = { secretHash: 'f'.repeat(64) };
    const all = { ...usual, rollout: { soakSeconds: 0, drainSeconds: 0 }, ...settings };
    assert(this.apply({ type: 'followCreate', name: 'infra', settings: all, draft }).ok, 'the follow is valid');
  }

  get follow(): Follow {
    const follow = this.state.table('follow').get('infra');
    assert(follow !== undefined, 'the follow exists');
    return follow;
  }

  /** The next move of its commit. */
  get next(): Next | undefined {
    const { follow } = this;
    return isChanging(follow) ? nextOf(this.state, follow) : undefined;
  }

  /** The results of its commits. */
  get results(): string[] {
    return this.follow.outcomes.map(({ result }) => result);
  }

  /** The present warnings, each as its code and message. */
  get warnings(): string[] {
    return warningsOf(this.state, this.wallMs).map(({ code, message }) => `${code}: ${message}`);
  }

  override apply(command: Command): CommandResult {
    const result = super.apply(command, { atMs: this.wallMs });
    if (result.ok && result.changed) this.effects.add(command.type);
    this.onChanges(this.last.objectChanges);
    return result;
  }

  /** Adds a commit to the branch, and lets a minute pass. Returns its id. */
  push(commit: TestCommit, seconds = 60): string {
    const id = String(this.#commits.size + 1).padEnd(40, 'a');
    this.#commits.set(id, commit);
    this.branch.push({ ...commit, id });
    this.run(seconds);
    return id;
  }

  /** Another host leads, and knows only the state. */
  changeLeader(): void {
    this.#worker = this.#newWorker();
  }

  /** Lets time pass. */
  run(seconds = 60): void {
    for (let second = 0; second < seconds; second++) {
      this.#nowMs += 1000;
      this.wallMs += 1000;
      const { state, wallMs } = this;
      const nowMs = this.#nowMs;
      this.#worker.handle(
        { type: 'systemObserved', system: { running: sampleSystem(this.systems.get('n1') ?? ''), next: '' } },
        nowMs,
      );
      this.#worker.wake();
      // The worker reads no lease.
      this.#worker.run({ state, current: true, isLeader: true, nowMs, wallMs } as WholeTurn);
      for (const one of this.#rollouts.plan(state, nowMs, this.#view()))
        if (one.type === 'command') this.apply(one.command);
      for (const one of [...state.table('rollouthost').all()]) this.#playHost(one);
      this.#playBuilds();
      for (const vm of [...state.vms()]) this.#playGuest(vm);
    }
    const broken = checkInvariants(this.state);
    assert(broken.length === 0, `the invariants hold: ${broken.join('; ')}`);
  }

  /** Lets time pass for as long as something is so, which must end within ten minutes. */
  runWhile(isSo: () => boolean): void {
    for (let second = 0; isSo(); second++) {
      assert(second < 600, 'the wait ends');
      this.run(1);
    }
  }

  #view(): LeaderView {
    const peer = { match: 0, lastHeardMs: this.#nowMs, heardSinceMs: 0, unreachableSinceMs: null };
    return {
      selfId: 1,
      wallMs: this.wallMs,
      confState: { voters: [1, 2, 3], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false },
      confChangePending: false,
      transferring: false,
      committed: this.state.index,
      confSinceMs: 0,
      transferTriedMs: null,
      leaderSinceMs: 0,
      connected: new Set([2, 3]),
      peers: new Map([2, 3].map((id) => [id, peer])),
      inFlight: new Set(),
    };
  }

  #playHost({ rollout: name, hostId, host, step, token = 0, from, to = '', way }: RolloutHost): void {
    const rollout = this.state.table('rollout').get(name);
    if (rollout === undefined || this.state.host(hostId)?.reachable !== true) return;
    const report = (report: RolloutReport) =>
      this.apply({ type: 'rolloutReport', name, createdIndex: rollout.createdIndex, hostId, report });
    const label = to.slice(sampleSystem('').length);
    if (step === 'building' && rollout.locked === undefined)
      report({ type: 'locked', flake: rollout.spec.flake ?? '' });
    else if (step === 'building') {
      const wanted = this.#commits.get(rollout.spec.flake?.slice(-40) ?? '')?.systems?.[host] ?? '';
      const running = this.systems.get(host) ?? '';
      const found = {
        from: sampleSystem(running),
        to: sampleSystem(wanted),
        changes: '',
        unchanged: wanted === running,
      };
      report({ type: 'built', ...found, way: wanted.startsWith('kernel') ? 'reboot' : 'live' });
    } else if (step === 'switching' && from !== sampleSystem(this.systems.get(host) ?? '')) {
      report({ type: 'ended', token, kept: false, message: 'it runs another system by now', interrupted: true });
    } else if (step === 'switching' && (label.startsWith('bad') || !report({ type: 'passed', token }).ok)) {
      report({ type: 'ended', token, kept: false, message: 'it has no network' });
    } else if (step === 'keeping') {
      this.systems.set(host, label);
      this.done.push(`${host} ${way} ${label}`);
      report({ type: 'ended', token, kept: true, message: '' });
    }
  }

  #endBuild(token: number, outcome: DriverOutcome): void {
    this.#building.delete(token);
    this.#standby.handle({ type: 'standbyDone', token, outcome }, this.#nowMs);
  }

  #playBuilds(): void {
    const nowMs = this.#nowMs;
    const failure = (message: string, retriable: boolean) =>
      ({ ok: false, reason: 'BuildFailed', message, retriable }) as const;
    for (const [token, action] of this.#building) {
      const isBuild = action.type === 'build';
      if (isBuild && this.builds === 'hang') continue;
      if (isBuild && this.builds === 'offline') this.#endBuild(token, failure('the cache is away', true));
      else if (isBuild && action.vm.spec.memoryMib === UNBUILDABLE_MIB)
        this.#endBuild(token, failure('a package does not compile', false));
      else {
        if (isBuild) this.runners.set(action.name, action.runner);
        else this.runners.delete(action.name);
        this.#endBuild(token, { ok: true });
      }
    }
    const held = [...this.runners].map(([name, runner]) => ({ name, runner }));
    this.#standby.handle({ type: 'standbyObserved', held }, nowMs);
    this.#standby.wake();
    if (this.state.host(1)?.reachable) this.#standby.run({ state: this.state, current: true, nowMs });
    // The other hosts build at once.
    const { name = '', change } = this.state.table('follow').get('infra') ?? {};
    for (const build of change?.builds ?? []) {
      const hostId = builderOf(this.state, build);
      if (hostId === 1 || build.report !== undefined || this.state.host(hostId)?.reachable !== true) continue;
      const reports = [{ vm: build.name, result: 'built' as const, message: '' }];
      this.apply({ type: 'followBuilt', name, hostId, commit: change?.commit ?? '', reports });
    }
  }

  #playGuest(vm: Vm): void {
    const { name, uid, assignment, revision, generation, spec } = vm;
    const host = vm.power === 'running' ? this.hostFor(name) : undefined;
    if (assignment === null) return void (host !== undefined && this.assign(name, host));
    const { hostId, epoch } = assignment;
    if (this.state.host(hostId)?.reachable !== true || this.silent.has(name)) return;
    if (vm.deleting) return void (this.isRemoving && this.apply({ type: 'vmRemoved', hostId, name, uid, epoch }));
    const volumes = vmVolumes(vm).flatMap((one) => (one.created ? [] : one.uid));
    if (volumes.length > 0) this.apply({ type: 'volumesCreated', hostId, name, uid, epoch, volumes });
    const isSick = this.sick.has(name) || this.systems.get('n1')?.endsWith('no-guests') === true;
    const isBroken = spec.memoryMib === BROKEN_MIB || spec.memoryMib === UNBUILDABLE_MIB || isSick;
    const hasTurned = vm.status.phase === (isBroken ? 'running' : 'unhealthy');
    if (vm.status.observedGeneration === generation && !hasTurned) return;
    const halted = (['failed', 'stopped'] as const).find((one) => HALTING_MIB[one] === spec.memoryMib);
    const phase = vm.power === 'stopped' ? 'stopped' : (halted ?? (isBroken ? 'unhealthy' : 'running'));
    const halt = halted && {
      halt: { phase: halted, reason: 'Exited', message: '', generation, restarts: vm.restarts },
    };
    const isOpen = revision?.state === 'pending' || (revision?.state === 'failed' && !isBroken);
    const isTried = isOpen && phase !== 'stopped';
    if (isTried || phase !== vm.status.phase) this.done.push(`${name} ${phase} ${spec.memoryMib}`);
    const message = isBroken ? 'its guest is not ready' : '';
    const observed = { observedGeneration: generation, observedRestarts: vm.restarts };
    const status = { phase, reason: '', message, sinceMs: this.wallMs, ...observed, ...halt } as const;
    const gate = isTried && {
      gate: { generation: revision.generation, outcome: isBroken ? 'failed' : 'ready', message } as const,
    };
    this.apply({ type: 'vmReport', hostId, reports: [{ name, uid, epoch, status, ...gate }] });
  }

  #newWorker(): FollowWorker {
    const perform = (token: number, action: FollowAction): void => {
      const { held } = this;
      if (held !== undefined && (action.type === 'apply' || action.type === 'rollout')) {
        const command = this.#commandFor(action.type, action.follow);
        return void held.push(() => command && this.#request(action.follow, command));
      }
      const outcome = this.#outcomeOf(action);
      ends.push(() => worker.handle({ type: 'followDone', token, outcome }, this.#nowMs));
    };
    const ends: (() => void)[] = [];
    const offer = (_key: string, command: Command) => void this.apply(command);
    const worker = new FollowWorker({
      id: 1,
      ports: { follow: { perform, cancel: () => undefined }, journal: JOURNAL },
      offer,
    });
    // An action ends after the run that has begun it.
    const run = worker.run.bind(worker);
    worker.run = (turn) => {
      for (const end of ends.splice(0)) end();
      return run(turn);
    };
    return worker;
  }

  #outcomeOf(action: FollowAction): FollowOutcome {
    try {
      if (action.type === 'fetch') return this.#fetch(action.follow);
      if (action.type === 'plan') return this.#plan(action.follow, action.commit);
      const command = this.#commandFor(action.type, action.follow);
      const result =
        command === undefined ? ({ ok: true, changed: false } as const) : this.#request(action.follow, command);
      return result.ok ? { type: 'requested', changed: result.changed } : { type: 'refused', error: result.error };
    } catch (error) {
      if (!(error instanceof N3xError)) throw error;
      return { type: 'refused', error: error.toBody() };
    }
  }

  #fetch({ base }: Follow): FollowOutcome {
    const head = this.branch.at(-1);
    if (this.isGitAway || head === undefined) return { type: 'failed', message: this.gitError, retriable: true };
    const descends = base === undefined || this.branch.some(({ id }) => id === base);
    const { id: commit, subject = 'a change' } = head;
    return { type: 'fetched', head: { commit, subject, descends, isSigned: !head.isUnsigned } };
  }

  #uid(): string {
    this.#uids += 1;
    return `uid-${this.#uids}`;
  }

  #plan(follow: Follow, commit: string): FollowOutcome {
    const { objects = [], systems = {}, error } = this.#commits.get(commit) ?? {};
    if (error !== undefined) return { type: 'failed', message: error, retriable: false };
    const declared = objects.map((one): Declaration => declarationSchema.parse(one));
    const content = {
      collections: declared.length === 0 ? [] : [{ name: 'home', objects: declared }],
      hosts: Object.keys(systems),
    };
    return { type: 'planned', plan: runToEnd(planCommit(this.state, follow, content, () => this.#uid())) };
  }

  #commandFor(type: 'rollout' | 'apply', follow: DeployingFollow): Command | undefined {
    const step = type === 'apply' ? nextStepOf(follow.change) : undefined;
    if (step === undefined) return rolloutCommand(this.state, rolloutRequest(this.state, follow));
    const request = applyRequest(this.state, follow, [step], follow.change.phase === 'stepsBack');
    const context = { uid: () => this.#uid(), sees: () => true, refusal: () => undefined };
    const { view, command, writes } = runToEnd(planCollection(this.state, step.collection, request, context));
    const refused = view.objects.find(({ action }) => action === 'refuse');
    if (refused !== undefined)
      throw new N3xError('N3X_REFUSED', refused.notes[0] ?? '', { details: { errorCode: refused.errorCode } });
    return writes ? command : undefined;
  }

  #request({ name, modifiedIndex, change }: DeployingFollow, command: Command): CommandResult {
    const index = this.state.index + 1;
    const by = {
      principal: 'key:follow-infra',
      host: 'n1',
      commit: change.commit,
      follow: { name, seen: modifiedIndex },
    };
    const proposal = { format: COMMAND_FORMATS[1], requestId: `r${index}`, atMs: this.wallMs, by, command };
    const outcome = applyProposal(this.state, { index, term: 1 }, proposal);
    assert(outcome.type === 'applied', 'the format is supported');
    for (const [key, value] of outcome.changes) if (value !== null) readRecord(key, encodeRecord(value));
    this.onChanges(outcome.objectChanges);
    return outcome.result;
  }
}

/** Uses every command of follows. Returns the types of the commands that had an effect. */
export function playFollows(): ReadonlySet<string> {
  const lab = new FollowCluster();
  const name = 'infra';
  lab.push({ objects: [declaredVm('web'), declaredVm('db')], systems: { n1: 'a' } }, 30);
  lab.systems.set('n1', 'by-hand');
  lab.push({ objects: [declaredVm('web', BROKEN_MIB), declaredVm('db')] }, 30);
  lab.apply({ type: 'followApprove', name, commit: lab.push({ objects: [declaredVm('web')] }, 10) });
  lab.apply({ type: 'followSet', name, changes: { intervalSeconds: 2 } });
  for (const type of ['followPause', 'followResume', 'followDelete'] as const) lab.apply({ type, name });
  return lab.effects;
}
