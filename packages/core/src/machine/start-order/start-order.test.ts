import * as fc from 'fast-check';
import t from 'tap';
import { planCollection } from '../../collection/plan.ts';
import { inStartOrder } from '../../model/start-order/start-order.ts';
import { vmSpecSchema } from '../../model/vm/vm.ts';
import { newVmNotes } from '../../notes/new-vm.ts';
import type { CommandResult } from '../command-result.ts';
import { SampleCluster, sampleSpec } from '../sample.ts';
import { STOP_WAIT_MAX_SECONDS, stopWaitSeconds } from './graph.ts';

const said = (result: CommandResult) => (result.ok ? 'accepted' : result.error.message);

/** app after db after dns. */
class Chain extends SampleCluster {
  constructor() {
    super();
    this.create('dns');
    this.create('db', { after: ['dns'] });
    this.create('app', { after: ['db'] });
  }

  after(name: string, after: string[], vcpu = 1): string {
    return said(this.apply({ type: 'vmUpdate', name, spec: sampleSpec({ after, vcpu }), rebuild: false }));
  }

  set(name: string, after: string[]): string {
    const limits = { replicas: 2, maxUnavailable: 1, onFailure: 'rollback' } as const;
    return said(this.apply({ type: 'vmSetCreate', name, uid: name, template: sampleSpec({ after }), ...limits }));
  }

  plan(order: Record<string, string[] | undefined>) {
    const objects = Object.entries(order).map(([name, after]) => {
      return { kind: 'vm', name, spec: sampleSpec(after && { after }) } as const;
    });
    let uids = 0;
    const context = { uid: () => `u${uids++}`, sees: () => true, refusal: () => undefined };
    const steps = planCollection(this.state, 'home', { objects, prune: false, take: true }, context);
    for (let next = steps.next(); ; next = steps.next()) if (next.done) return next.value;
  }
}

t.test('a cycle is refused, and named', async (t) => {
  const lab = new Chain();
  t.match(lab.after('dns', ['app']), /^the start order would be a cycle, dns after app after db after dns: remove/);
  t.match(lab.after('dns', ['dns']), /^dns cannot start after itself/);
  t.equal(lab.set('web', ['app']), 'accepted');
  t.match(lab.after('dns', ['web']), /cycle, dns after web after app after db after dns/);
  t.match(lab.set('loop', ['loop']), /^loop cannot start after itself/);
});

t.test('a new predecessor must exist in the same project', async (t) => {
  const lab = new Chain();
  t.match(lab.after('app', ['nas']), /^app is to start after nas, which does not exist/);
  t.match(lab.set('web', ['nas']), /which does not exist/);
  const foreign = vmSpecSchema.safeParse({ source: { kind: 'inline' }, after: ['shop.db'] });
  t.match(foreign.error?.message, /only start after VMs of its project/);
});

t.test('a deleted predecessor blocks nothing, and its name still counts for cycles', async (t) => {
  const lab = new Chain();
  lab.apply({ type: 'vmDelete', name: 'dns' });
  t.equal(lab.after('db', ['dns'], 2), 'accepted');
  t.equal(said(lab.apply({ type: 'vmClone', name: 'db', to: 'db2', uid: 'copy', power: 'stopped' })), 'accepted');
  t.match(said(lab.create('dns', { after: ['app'] })), /cycle, dns after app after db after dns/);
  t.match(said(lab.apply({ type: 'vmRename', name: 'app', to: 'dns' })), /cannot be renamed: .*cycle/);
});

t.test('the order follows a rename, and a set that cannot follow is named', async (t) => {
  const lab = new Chain();
  t.equal(said(lab.apply({ type: 'vmRename', name: 'db', to: 'pg' })), 'accepted');
  t.same([lab.state.vm('app')?.spec.after, lab.state.vm('pg')?.spec.after], [['pg'], ['dns']]);
  t.same([...lab.state.indexes.successors.keys()].sort(), ['dns', 'pg']);
  lab.set('web', ['pg']);
  t.match(said(lab.apply({ type: 'vmRename', name: 'pg', to: 'db' })), /set web starts after pg, and needs --after db/);
});

t.test('files may name their VMs in any order, reverse the order, and get the same refusal of a cycle', async (t) => {
  const lab = new Chain();
  const fresh = lab.plan({ a: ['b'], b: ['c'], c: ['d'], d: undefined });
  t.same(new Set(fresh.view.objects.map(({ action }) => action)), new Set(['create']));
  t.equal(said(lab.apply(fresh.command)), 'accepted');
  t.equal(said(lab.apply(lab.plan({ a: undefined, b: ['a'], c: ['b'], d: ['c'] }).command)), 'accepted');
  t.same(lab.state.vm('d')?.spec.after, ['c']);
  const [x] = lab.plan({ x: ['y'], y: ['x'] }).view.objects.filter(({ name }) => name === 'x');
  t.match(x, { action: 'refuse', notes: [/cycle, x after y after x/] });
});

t.test('notes name the predecessors for which a VM will not really wait', async (t) => {
  const lab = new Chain();
  lab.create('quick', { readiness: { type: 'process' } });
  lab.apply({ type: 'vmSetPower', name: 'dns', power: 'stopped' });
  const codes = (after: string[]) => newVmNotes(lab.state, 'new', sampleSpec({ after })).map(({ code }) => code);
  t.same(codes(['dns', 'quick']), ['AfterStoppedVm', 'ReadyAtOnce']);
  t.same(codes(['db']), []);
});

t.test('a stop waits for the longest chain of successors, and the lease for a shutdown covers that', async (t) => {
  const lab = new Chain();
  const wait = (name: string) => {
    const vm = lab.state.vm(name);
    return vm && stopWaitSeconds(lab.state, vm);
  };
  t.same(['dns', 'db', 'app'].map(wait), [130, 70, 0]);
  lab.assign('dns');
  lab.apply({ type: 'hostRestarting', hostId: 1, bootId: 'run', cause: 'shutdown' });
  t.ok((lab.state.host(1)?.restarting?.holdMs ?? 0) > (130 + 60) * 1000);
  lab.create('slow', { after: ['app'], stopTimeoutSeconds: 3_600 });
  t.equal(wait('dns'), STOP_WAIT_MAX_SECONDS);
});

t.test('sorting keeps every item once, and without a cycle puts each after its predecessors', async () => {
  const edges = fc.array(fc.tuple(fc.nat(7), fc.nat(7)));
  const items = fc.shuffledSubarray([0, 1, 2, 3, 4, 5, 6, 7]);
  await fc.assert(
    fc.property(edges, items, fc.boolean(), (all, given, mayCycle) => {
      const used = all.filter(([from, to]) => mayCycle || to < from);
      const sorted = inStartOrder(given, (item) => used.filter(([from]) => from === item).map(([, to]) => to));
      const isKept = sorted.toSorted().join() === given.toSorted().join();
      const inside = used.filter((edge) => edge.every((item) => given.includes(item)));
      return isKept && (mayCycle || inside.every(([from, to]) => sorted.indexOf(to) < sorted.indexOf(from)));
    }),
  );
});
