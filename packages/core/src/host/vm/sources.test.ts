import t from 'tap';
import { sampleSpec } from '../../machine/sample.ts';
import type { SetStep } from '../../machine/set/commands.ts';
import type { Pin, SourceRole } from '../../model/vm/built.ts';
import type { VmSpec } from '../../model/vm/vm.ts';
import { needsOfSpec, pinFor } from '../../model/vm/vm-pins.ts';
import type { DriverAction } from '../../ports/driver.ts';
import { type Lookup, Lookups } from './lookups.ts';
import { Host } from './model-host.test-data.ts';
import { keptSources } from './sources.ts';
import { mayServe } from './store-paths.ts';
import { vouchedVm } from './vouched.ts';
import { driverVm } from './want.ts';

const REFS = { nixpkgs: 'github:a/nixpkgs', microvm: 'github:a/microvm' };
const MODULE = { kind: 'flake', ref: 'github:a/module', attribute: 'default' } as const;
const WITH_MODULE = sampleSpec({ source: { kind: 'inline', modules: [MODULE] } });

function pin(ref: string, version: string, role?: SourceRole): Pin {
  return {
    ref,
    stored: `path:/nix/store/${version}-${ref.split('/').at(-1)}`,
    ...(role === undefined ? {} : { role }),
  };
}

/** A host whose driver finds `latest` for every reference without a pin. */
class Builder extends Host {
  latest = 'v1';
  looks = 0;

  constructor(refs = REFS) {
    super();
    this.configured = refs;
    const observe = this.driver.observe.bind(this.driver);
    this.driver.observe = () =>
      observe().map((vm) => {
        const pins = this.#built.get(vm.name);
        return pins === undefined ? vm : { ...vm, built: { runner: vm.currentRunner ?? '', pins } };
      });
  }

  readonly #built = new Map<string, Pin[]>();

  /** Carries out one action. */
  perform(action: DriverAction): void {
    if (action.type === 'build') {
      const found = needsOfSpec(action.vm.spec).map(
        ({ role, ref = role === undefined ? '' : (this.configured ?? REFS)[role] }) =>
          pinFor(role === undefined ? { ref } : { role }, action.vm.pins ?? []) ?? pin(ref, this.latest, role),
      );
      if (action.sourcesOnly === true) {
        this.looks += 1;
        this.backoff.ended(action, { ok: true, found }, this.nowMs);
        return;
      }
      this.#built.set(action.vm.name, found);
    }
    this.backoff.ended(action, this.driver.perform(action, this.nowMs), this.nowMs);
    this.driver.boot();
  }

  override round(): boolean {
    const { actions, reports, sources } = this.look();
    if (reports.length > 0) this.cluster.apply({ type: 'vmReport', hostId: 1, reports: [...reports] });
    for (const command of sources) this.cluster.apply(command);
    for (const action of actions) {
      this.log.push(action.type);
      this.perform(action);
    }
    return actions.length + reports.length + sources.length > 0;
  }

  /** The versions in a VM's build, once the host has nothing left to do. */
  versions(name = 'web'): string {
    this.settle();
    return (this.vm(name).status.built?.pins ?? [])
      .map(({ stored }) => /store\/(\w+)/.exec(stored ?? '')?.[1])
      .join(' ');
  }

  moveOn(version: string) {
    const nixpkgs = pin(REFS.nixpkgs, version);
    const microvm = pin(REFS.microvm, version);
    return this.cluster.apply({ type: 'clusterSourcesSet', nixpkgs, microvm });
  }

  update(spec: VmSpec, rebuild: boolean): void {
    this.cluster.apply({ type: 'vmUpdate', name: 'web', spec, rebuild });
  }

  createSet(template: VmSpec): void {
    const limits = { replicas: 3, maxUnavailable: 3, onFailure: 'pause' } as const;
    this.cluster.apply({ type: 'vmSetCreate', name: 'app', uid: 's1', template, ...limits });
  }

  /** One step of the set, as the leader would ask for it. */
  member(ordinal: number, type: 'create' | 'update', template: number): string {
    const result = this.cluster.apply({ type: 'vmSetStep', name: 'app', uid: 's1', step: { type, ordinal, template } });
    if (!result.ok) throw new Error(result.error.message);
    if (type === 'create') this.cluster.assign(`app-${ordinal}`);
    return this.versions(`app-${ordinal}`);
  }
}

t.test('the first build chooses the sources, and later VMs get them without a look', async (t) => {
  const host = new Builder();
  host.run();
  t.equal(host.versions(), 'v1 v1');
  t.same(host.cluster.state.cluster?.sources?.nixpkgs?.pin, pin(REFS.nixpkgs, 'v1'));
  host.latest = 'v2';
  host.configured = { nixpkgs: 'github:b/nixpkgs', microvm: 'github:b/microvm' };
  host.run('db');
  t.equal(host.versions('db'), 'v1 v1', 'whatever the host is configured with');
  t.equal(host.looks, 1);
});

t.test('two first builds at the same time get the same sources', async (t) => {
  const host = new Builder();
  host.run('web');
  host.run('db');
  const { actions } = host.look();
  t.match(actions, [{ sourcesOnly: true }, { sourcesOnly: true }]);
  for (const [at, action] of actions.entries()) {
    host.latest = `v${at + 1}`;
    host.perform(action);
  }
  t.match(
    host.look(),
    { actions: { length: 0 }, sources: { length: 2 } },
    'nothing is built before the log has decided',
  );
  t.same([host.versions('web'), host.versions('db')], ['v1 v1', 'v1 v1']);
});

t.test('a VM keeps its sources until it is rebuilt', async (t) => {
  const host = new Builder();
  host.run('web', WITH_MODULE);
  host.settle();
  t.match(host.moveOn('v2'), { ok: true, changed: true });
  t.match(host.moveOn('v2'), { ok: true, changed: false });
  host.latest = 'v3';
  host.configured = { ...REFS, nixpkgs: 'github:b/nixpkgs' };
  t.same(host.settle(), []);
  host.update({ ...WITH_MODULE, memoryMib: 300 }, false);
  t.equal(host.versions(), 'v1 v1 v1');
  host.update(host.vm().spec, true);
  t.equal(host.versions(), 'v2 v2 v3', "the cluster's revision, and the latest of its own module");
  const stored = (version: string) => pin(REFS.nixpkgs, version).stored;
  const { keep, copy } = keptSources(host.cluster.state, 1);
  t.ok(keep.includes(stored('v1') ?? ''), 'a rollback needs the earlier source');
  t.same(copy, [stored('v2'), pin(REFS.microvm, 'v2').stored, pin(MODULE.ref, 'v3').stored]);
});

t.test("a VM's own reference is not the cluster's, even if it is written the same", async (t) => {
  const host = new Builder();
  host.run('web', { source: { kind: 'inline', nixpkgs: REFS.nixpkgs } });
  host.settle();
  t.same(Object.keys(host.cluster.state.cluster?.sources ?? {}), ['microvm']);
  host.moveOn('v2');
  host.latest = 'v3';
  host.update(host.vm().spec, true);
  t.equal(host.versions(), 'v2 v3');
  host.update(sampleSpec({ source: { kind: 'inline' } }), false);
  t.equal(host.versions(), 'v2 v2');
});

t.test("a rebuild reads the host's directory again", async (t) => {
  const host = new Builder({ nixpkgs: 'path:/srv/nixpkgs', microvm: 'path:/nix/store/abc-microvm' });
  host.run();
  host.settle();
  host.latest = 'v2';
  host.update(host.vm().spec, true);
  t.equal(host.versions(), 'v2 v1');
});

t.test('stored pins without roles keep their VM on its sources', async (t) => {
  const host = new Builder();
  host.run('web', WITH_MODULE);
  host.settle();
  const { uid, assignment, status } = host.vm();
  const built = status.built && { ...status.built, pins: status.built.pins.map(({ role: _, ...rest }) => rest) };
  const report = { name: 'web', uid, epoch: assignment?.epoch ?? 0, status: { ...status, built } };
  host.cluster.apply({ type: 'vmReport', hostId: 1, reports: [report] });
  t.notOk(host.vm().status.built?.pins.some(({ role }) => role !== undefined));
  host.moveOn('v2');
  host.update(sampleSpec({ source: { kind: 'inline' } }), false);
  t.equal(host.versions(), 'v1 v1');
});

t.test('all members of a set get the same sources, whenever they are created', async (t) => {
  const host = new Builder();
  host.createSet(WITH_MODULE);
  t.equal(host.member(0, 'create', 1), 'v1 v1 v1');
  host.moveOn('v2');
  host.latest = 'v3';
  t.equal(host.member(1, 'create', 1), 'v1 v1 v1');
  const template = { ...WITH_MODULE, memoryMib: 300 };
  host.cluster.apply({ type: 'vmSetUpdate', name: 'app', template, rebuild: false });
  t.equal(host.member(2, 'create', 2), 'v1 v1 v1');
  host.cluster.apply({ type: 'vmSetUpdate', name: 'app', template, rebuild: true });
  t.equal(host.member(0, 'update', 3), 'v2 v2 v3');
  host.moveOn('v4');
  host.latest = 'v5';
  t.equal(host.member(1, 'update', 3), 'v2 v2 v3');
});

t.test('a stored set without pins keeps its sources, also if a member without a build is updated first', async (t) => {
  const host = new Builder();
  const { cluster } = host;
  host.createSet(WITH_MODULE);
  host.member(0, 'create', 1);
  // Early releases recorded no pins for a set.
  const set = cluster.state.table('vmset').get('app');
  for (const revision of set?.revisions ?? []) delete revision.pins;
  host.moveOn('v2');
  host.latest = 'v3';
  cluster.apply({ type: 'vmSetStep', name: 'app', uid: 's1', step: { type: 'create', ordinal: 1 } });
  cluster.assign('app-1');
  const template = { ...WITH_MODULE, memoryMib: 300 };
  cluster.apply({ type: 'vmSetUpdate', name: 'app', template, rebuild: false });
  t.same([host.member(1, 'update', 2), host.member(0, 'update', 2)], ['v1 v1 v1', 'v1 v1 v1']);
  cluster.apply({ type: 'vmSetUpdate', name: 'app', template, rebuild: true });
  t.equal(host.member(0, 'update', 3), 'v2 v2 v3');
});

t.test('a member that was created after a rebuild follows its set back', async (t) => {
  const host = new Builder();
  host.createSet(WITH_MODULE);
  for (const ordinal of [0, 1, 2]) host.member(ordinal, 'create', 1);
  const settle = () => host.cluster.apply({ type: 'vmSetStep', name: 'app', uid: 's1', step: { type: 'settle' } });
  settle();
  host.moveOn('v2');
  host.cluster.apply({ type: 'vmSetUpdate', name: 'app', template: WITH_MODULE, rebuild: true });
  for (const ordinal of [0, 1, 2]) host.member(ordinal, 'update', 2);
  settle();
  host.cluster.apply({ type: 'vmSetScale', name: 'app', replicas: 4 });
  t.equal(host.member(3, 'create', 2), 'v2 v2 v1');
  t.match(host.cluster.apply({ type: 'vmSetRollback', name: 'app' }), { ok: true });
  t.equal(host.member(3, 'update', 1), 'v1 v1 v1');
});

t.test('an update right after a rollback keeps the sources of the restored build', async (t) => {
  const host = new Builder();
  host.run();
  host.settle();
  host.moveOn('v2');
  host.update(host.vm().spec, true);
  t.equal(host.versions(), 'v2 v2');
  host.cluster.apply({ type: 'vmRollback', name: 'web' });
  host.update({ ...host.vm().spec, memoryMib: 300 }, false);
  t.equal(host.versions(), 'v1 v1');
});

/** A confined host, beside a leader that finds `found`. */
class Agent extends Builder {
  found: string | undefined = 'leader';
  lookups = 0;
  /** Set if the leader's lookups never end. */
  hanging: Lookup[] | undefined;
  readonly #leader = new Lookups();

  constructor() {
    super();
    const { state } = this.cluster;
    const formerHosts = [{ id: 1, name: 'n1', peerId: 'peer-1', compromised: true }];
    if (state.cluster !== undefined) state.put({ ...state.cluster, formerHosts });
  }

  override round(): boolean {
    const { actions, answers } = this.#leader.plan(this.cluster.state, REFS, this.hanging ?? [], this.nowMs);
    for (const action of actions) {
      const found = action.needs.flatMap(({ role, ref = role ? REFS[role] : '' }) =>
        this.found ? pin(ref, this.found, role) : [],
      );
      if (this.hanging) this.hanging.push(action);
      else this.#leader.ended(action, { ok: true, found });
      this.lookups += 1;
    }
    for (const command of answers) this.cluster.apply(command);
    return super.round() || actions.length + answers.length > 0;
  }

  /** What a host would be told to build. */
  orderFor(hostId: number) {
    return vouchedVm(this.cluster.state, hostId, this.vm(), driverVm(this.vm(), 1));
  }
}

t.test('a confined host builds from what the leader finds', async (t) => {
  const host = new Agent();
  for (const name of ['web', 'db']) host.run(name, WITH_MODULE);
  t.same([host.versions(), host.lookups], ['leader leader leader', 1], 'one lookup serves both');
  t.equal(host.vm().lookup, undefined);
  host.found = 'later';
  host.update({ ...WITH_MODULE, memoryMib: 300 }, false);
  host.run('plain');
  t.same([host.versions(), host.versions('plain'), host.lookups], ['leader leader leader', 'leader leader', 1]);
  host.update(WITH_MODULE, true);
  t.equal(host.versions(), 'leader leader later');
  t.same(
    host.orderFor(2).claimed?.pins.map(({ agentId }) => agentId),
    [undefined, undefined, undefined],
  );
});

for (const [ref, found, warns] of [
  ['path:/srv/module', 'leader', false],
  ['path:/nix/store/a/../../../etc', 'leader', false],
  [MODULE.ref, undefined, true],
] as const) {
  t.test(`a confined host reads ${ref} itself, and other hosts must check it`, async (t) => {
    const host = new Agent();
    host.moveOn('v0');
    host.found = found;
    host.run('web', { source: { kind: 'inline', modules: [{ ...MODULE, ref }] } });
    t.equal(host.versions(), 'v0 v0 v1');
    t.equal(
      [...host.cluster.state.events()].some(({ reason }) => reason === 'SourceNotVouched'),
      warns,
    );
    host.latest = 'v2';
    host.update({ ...host.vm().spec, memoryMib: 300 }, false);
    t.equal(host.versions(), 'v0 v0 v1', 'it keeps its own version');
    t.same(
      host.orderFor(2).pins?.map(({ agentId }) => agentId),
      [undefined, undefined, 1],
    );
    t.equal(keptSources(host.cluster.state, 2).keep.length, 2);
  });
}

t.test('only the confined host itself goes back to a runner that it has named', async (t) => {
  const host = new Agent();
  host.run();
  host.settle();
  const { currentRunner: runner = '' } = host.vm().status;
  t.same(
    [1, 2].map((id) => mayServe(host.cluster.state, id, runner)),
    [true, false],
  );
  host.update({ ...host.vm().spec, memoryMib: 300 }, false);
  host.settle();
  host.cluster.apply({ type: 'vmRollback', name: 'web' });
  t.match(host.orderFor(1), { restore: { runner }, made: { runner } });
  const { restore, made, claimed } = host.orderFor(2);
  t.same([restore, made, claimed?.runner], [undefined, undefined, runner]);
});

t.test('stored pins without roles stay vouched for when a confined host adds their roles', async (t) => {
  const host = new Agent();
  host.run();
  host.settle();
  host.moveOn('v2');
  const { built } = host.vm().status;
  if (built !== undefined) built.pins = built.pins.map(({ role: _, ...rest }) => rest);
  host.settle();
  t.same(host.vm().status.built?.pins, [
    pin(REFS.nixpkgs, 'leader', 'nixpkgs'),
    pin(REFS.microvm, 'leader', 'microvm'),
  ]);
});

t.test('a confined host asks again when a VM without a build is started again', async (t) => {
  const host = new Agent();
  host.run('web', WITH_MODULE);
  const { uid, generation } = host.vm();
  host.cluster.apply({ type: 'vmSourcesAsk', hostId: 1, name: 'web', uid });
  host.cluster.apply({ type: 'vmSourcesFound', name: 'web', uid, generation, pins: [pin(MODULE.ref, 'broken')] });
  for (const power of ['stopped', 'running'] as const) host.cluster.apply({ type: 'vmSetPower', name: 'web', power });
  t.equal(host.versions(), 'leader leader leader');
});

t.test('a leader that hangs holds up a build for ten minutes, and the VM says so', async (t) => {
  const host = new Agent();
  host.hanging = [];
  host.run();
  t.same([host.versions(), host.vm().status.reason], ['', 'WaitsForSources']);
  host.nowMs += 600_000;
  t.equal(host.versions(), 'v1 v1');
});

t.test('only a build that a user has just asked for fetches its flake again', async (t) => {
  const host = new Builder();
  const flake = (ref: string) => sampleSpec({ source: { kind: 'flake', ref, attribute: 'web' } });
  const fetches = () => {
    const found = host.look().actions.flatMap((one) => (one.type === 'build' ? [one.vm.fetches] : []));
    host.settle();
    return found;
  };
  host.run('web', flake('github:a/vms'));
  t.strictSame(fetches(), ['first']);
  host.update(flake('github:a/vms/next'), false);
  t.strictSame(fetches(), ['update']);
  host.run('restored', flake('github:a/vms'));
  host.cluster.state.put({ ...host.vm('restored'), restoredFrom: 'a'.repeat(64) });
  t.strictSame(fetches(), [undefined], 'its Git server may be among the lost guests');

  host.createSet(flake('github:a/vms'));
  const step = (one: SetStep) => host.cluster.apply({ type: 'vmSetStep', name: 'app', uid: 's1', step: one });
  const create = (ordinal: number) => {
    step({ type: 'create', ordinal });
    host.cluster.assign(`app-${ordinal}`);
    return fetches();
  };
  t.strictSame([0, 1, 2].flatMap(create), ['first', 'first', 'first']);
  step({ type: 'settle' });
  host.cluster.apply({ type: 'vmSetScale', name: 'app', replicas: 4 });
  t.strictSame(create(3), [undefined]);
});
