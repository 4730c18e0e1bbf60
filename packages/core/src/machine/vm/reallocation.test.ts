/** The networks of an existing VM change. */
import t from 'tap';
import { networkSpecSchema } from '../../model/network/network.ts';
import type { Interface, Vm, VmStatus } from '../../model/vm/vm.ts';
import { restoresOutdated } from '../../model/vm/wanted-build.ts';
import { sampleSpec } from '../sample.ts';
import type { VmSetCommand } from '../set/commands.ts';
import { JudgedCluster } from '../test-judged.ts';

const USER: Interface = { type: 'user' };
const on = (network: string, ipv4?: string): Interface => ({ type: 'tap', network, ...(ipv4 && { ipv4 }) });
const withInterfaces = (...interfaces: Interface[]) => ({ source: { kind: 'inline' as const, interfaces } });

/** Has the networks `lan` and `dmz`, which hold no address back, and the VM `web`, which runs on n1. */
class Networked extends JudgedCluster {
  constructor(...interfaces: Interface[]) {
    super();
    for (const [name, subnet] of Object.entries({ lan: '10.0.0.0/24', dmz: '10.0.1.0/24' })) {
      this.apply({ type: 'networkCreate', name, spec: networkSpecSchema.parse({ ipv4: { subnet }, holdSeconds: 0 }) });
    }
    this.create('web', withInterfaces(...interfaces));
    this.assign('web');
    this.report({ phase: 'running', pid: 7, bootedRunner: '/old', currentRunner: '/old' });
  }

  get web(): Vm {
    return this.state.vm('web') as Vm;
  }

  /** The address of each interface, or its type. */
  get addresses(): string[] {
    const { macs, addresses = [] } = this.web.allocation;
    return macs.map((_, at) => addresses.find(({ position }) => position === at)?.ipv4?.address ?? 'user');
  }

  change(...interfaces: Interface[]) {
    return this.apply({
      type: 'vmUpdate',
      name: 'web',
      spec: sampleSpec(withInterfaces(...interfaces)),
      rebuild: false,
    });
  }

  report(status: Pick<VmStatus, 'phase'> & Partial<VmStatus>, outcome?: 'ready' | 'failed'): void {
    const { name, uid, assignment, generation, restarts, revision } = this.web;
    const seen = { reason: '', message: '', sinceMs: 1, observedGeneration: generation, observedRestarts: restarts };
    const gate = outcome && { gate: { generation: revision?.generation ?? 1, outcome, message: 'no boot' } };
    const report = { name, uid, epoch: assignment?.epoch ?? 0, status: { ...seen, ...status }, ...gate };
    this.apply({ type: 'vmReport', hostId: 1, reports: [report] });
  }

  getsReady(): void {
    this.report({ phase: 'running', pid: 8, bootedRunner: '/new', currentRunner: '/new' }, 'ready');
  }

  /** Whether another VM can have an address of `lan`. */
  isFree(ipv4: string): boolean {
    const { ok } = this.create('other', withInterfaces(on('lan', ipv4)));
    this.apply({ type: 'vmDelete', name: 'other' });
    return ok;
  }
}

t.test('a running VM goes from user networking to a network, with its MAC', async (t) => {
  const cluster = new Networked(USER);
  const { macs } = cluster.web.allocation;
  t.has(cluster.change(on('lan')), { ok: true });
  t.same([cluster.addresses, cluster.web.allocation.macs], [['10.0.0.1'], macs]);
  t.equal(cluster.web.revision?.state, 'pending');
});

t.test(
  'interfaces that stay keep their MACs and addresses at any position, and a new one gets another MAC',
  async (t) => {
    const cluster = new Networked(USER, on('lan'), on('dmz'));
    const [, lan, dmz] = cluster.web.allocation.macs;
    cluster.change(on('dmz'), on('lan'));
    t.same(
      [cluster.addresses, cluster.web.allocation.macs],
      [
        ['10.0.1.1', '10.0.0.1'],
        [dmz, lan],
      ],
    );
    cluster.change(on('dmz'), on('lan'), on('lan'));
    const [, , added] = cluster.web.allocation.macs;
    t.same(cluster.addresses, ['10.0.1.1', '10.0.0.1', '10.0.0.2']);
    t.notOk([dmz, lan].includes(added));
    cluster.change(on('lan', '10.0.0.2'), on('lan', '10.0.0.1'), USER);
    t.same(
      [cluster.addresses, cluster.web.formerAddresses],
      [['10.0.0.2', '10.0.0.1', 'user'], [{ network: 'dmz', address: '10.0.1.1' }]],
    );
    t.equal(new Set(cluster.web.allocation.macs).size, 3);
  },
);

t.test('the old address stays with the VM until its guest runs the new build', async (t) => {
  const cluster = new Networked(on('lan'));
  cluster.change(on('dmz'));
  cluster.report({ phase: 'running', pid: 7, bootedRunner: '/old', currentRunner: '/new' });
  t.notOk(cluster.isFree('10.0.0.1'));
  t.has(cluster.apply({ type: 'networkDelete', name: 'lan' }), { ok: false });
  cluster.getsReady();
  t.equal(cluster.web.formerAddresses, undefined);
  t.ok(cluster.isFree('10.0.0.1'));
  t.has(cluster.apply({ type: 'networkDelete', name: 'lan' }), { ok: true });
});

t.test('a confirmed stop releases it too, and so does the deletion', async (t) => {
  const stopped = new Networked(on('lan'));
  stopped.apply({ type: 'vmSetPower', name: 'web', power: 'stopped' });
  stopped.change();
  t.notOk(stopped.isFree('10.0.0.1'), 'its host has not seen the stop');
  stopped.report({ phase: 'stopped' });
  t.ok(stopped.isFree('10.0.0.1'));

  const deleted = new Networked(on('lan'));
  deleted.change();
  const { uid, assignment } = deleted.web;
  deleted.apply({ type: 'vmDelete', name: 'web' });
  deleted.apply({ type: 'vmRemoved', name: 'web', uid, hostId: 1, epoch: assignment?.epoch ?? 0 });
  t.ok(deleted.isFree('10.0.0.1'));
});

t.test(
  'a build that fails leaves a network that it has joined, but does not return to one that it has left',
  async (t) => {
    for (const old of [on('lan'), on('lan', '10.0.0.1')]) {
      const cluster = new Networked(old);
      cluster.change(on('dmz'), old);
      cluster.report({ phase: 'failed' }, 'failed');
      t.same([cluster.addresses, cluster.web.revision?.restores], [['10.0.0.1'], 1]);
      t.same(cluster.web.formerAddresses, [{ network: 'dmz', address: '10.0.1.1' }]);
    }
    const cluster = new Networked(USER, on('lan'));
    cluster.change(on('dmz'));
    const { allocation } = cluster.web;
    cluster.report({ phase: 'failed' }, 'failed');
    t.same([cluster.web.allocation, cluster.web.revision?.restores], [allocation, 1]);
  },
);

t.test('a failed build rolls back to the old address on the same network too', async (t) => {
  const cluster = new Networked(on('lan'));
  cluster.change(on('lan', '10.0.0.50'));
  cluster.report({ phase: 'failed' }, 'failed');
  t.same(cluster.addresses, ['10.0.0.1']);
});

t.test('a failed build rolls back to the old MACs, also of interfaces that have shifted', async (t) => {
  for (const [first, second] of [
    [[USER, on('lan')], [on('lan')]],
    [[on('lan')], [on('dmz'), on('lan')]],
  ] as const) {
    const cluster = new Networked(...first);
    cluster.change(...second);
    cluster.getsReady();
    const { allocation } = cluster.web;
    cluster.change(USER, ...second);
    cluster.report({ phase: 'failed' }, 'failed');
    t.same(cluster.web.allocation, allocation);
  }
});

t.test('a running VM may take its chosen MAC to another network or position, but not exchange it', async (t) => {
  const mac = '52:54:00:00:00:01';
  const cluster = new Networked({ ...USER, mac });
  t.has(cluster.change({ ...on('lan'), mac }), { ok: true });
  t.has(cluster.change(on('dmz'), { ...on('lan'), mac }), { ok: true });
  t.match(cluster.change(on('dmz'), on('lan')), { error: { message: /cannot change while it runs/ } });
  t.has(cluster.change(on('dmz')), { ok: true });
});

t.test('a later rollback does without its taken address, and so needs a new runner', async (t) => {
  const cluster = new Networked(on('lan'));
  cluster.change(on('lan', '10.0.0.50'));
  cluster.getsReady();
  cluster.create('other', withInterfaces(on('lan', '10.0.0.1')));
  t.has(cluster.apply({ type: 'vmRollback', name: 'web' }), { ok: true });
  t.same(cluster.addresses, ['10.0.0.50']);
  t.ok(restoresOutdated(cluster.web));
});

t.test('a refused change changes nothing', async (t) => {
  const cluster = new Networked(on('lan'));
  cluster.create('db', withInterfaces(on('dmz', '10.0.1.9')));
  const before = cluster.web;
  const refusals = [
    [[on('lan'), on('dmz', '10.0.1.9')], /VM db has it/],
    [[on('lan', '10.0.0.1'), on('lan', '10.0.0.1')], /the VM asks for it twice/],
    [[on('lna')], /network lna does not exist/],
  ] as const;
  for (const [interfaces, message] of refusals) t.match(cluster.change(...interfaces), { error: { message } });
  t.equal(cluster.web, before);
});

t.test('the former addresses of a VM are bounded', async (t) => {
  const cluster = new Networked(on('lan'));
  const results = Array.from({ length: 40 }, (_, at) => cluster.change(on('lan', `10.0.0.${100 + at}`)));
  t.equal(cluster.web.formerAddresses?.length, 32);
  t.match(results.at(-1), { error: { message: /too many earlier addresses: run `n3xctl vm stop web --wait`/ } });
});

t.test('a clone can get other interfaces, if its ports allow that', async (t) => {
  const cluster = new Networked(on('lan', '10.0.0.7'));
  const clone = (name: string, to: string, interfaces: Interface[]) =>
    cluster.apply({ type: 'vmClone', name, to, uid: `uid-${to}`, power: 'stopped', interfaces });
  t.notMatch(JSON.stringify(clone('web', 'copy', [on('dmz')])), 'left out');
  t.match(cluster.state.vm('copy')?.allocation.addresses?.[0], { ipv4: { address: /^10\.0\.1\.1$/ } });
  cluster.create('site', { source: { kind: 'inline', interfaces: [USER], forwards: [{ guestPort: 80 }] } });
  t.match(clone('site', 'bare', []), { error: { message: /forwarded ports need .*: choose other interfaces/ } });
});

t.test('a set changes its network, and gives up a template whose address a member cannot have', async (t) => {
  const cluster = new Networked(on('lan', '10.0.0.9'));
  const template = (...interfaces: Interface[]) => sampleSpec(withInterfaces(...interfaces));
  const step = (step: VmSetCommand<'vmSetStep'>['step']) =>
    cluster.apply({ type: 'vmSetStep', name: 'app', uid: 'set', step });
  const update = (number: number, one: Interface) => {
    cluster.apply({ type: 'vmSetUpdate', name: 'app', template: template(one), rebuild: false });
    return step({ type: 'update', ordinal: 0, template: number });
  };
  const limits = { replicas: 1, maxUnavailable: 1, onFailure: 'rollback', power: 'stopped' } as const;
  cluster.apply({ type: 'vmSetCreate', name: 'app', uid: 'set', template: template(USER), ...limits });
  step({ type: 'create', ordinal: 0 });
  t.has(update(2, on('dmz')), { ok: true });
  t.equal(cluster.state.vm('app-0')?.allocation.addresses?.[0]?.ipv4?.address, '10.0.1.1');
  t.has(update(3, on('lan', '10.0.0.9')), { ok: true });
  t.match(cluster.state.table('vmset').get('app')?.revisions.at(-1), { outcome: /^failed$/, message: /VM web has it/ });
});
