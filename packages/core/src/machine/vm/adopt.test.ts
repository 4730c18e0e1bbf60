import t from 'tap';
import { checkInvariants } from '../invariants.ts';
import { SampleCluster, sampleSpec } from '../sample.ts';

const adopt = (changes: Readonly<Record<string, unknown>> = {}) => ({
  type: 'vmAdopt' as const,
  name: 'web',
  uid: 'vm-1',
  power: 'running' as const,
  hostId: 1,
  spec: sampleSpec({ source: { kind: 'flake', ref: 'github:me/vms', attribute: 'web' }, failover: 'stay' }),
  ...changes,
});

t.test('an adopted VM has its host from the first moment', async (t) => {
  const cluster = new SampleCluster();
  const result = cluster.apply(adopt());
  t.match(result, { ok: true, changed: true, values: { hostId: 1, epoch: result.index } });
  const vm = cluster.state.vm('web');
  t.match(vm, {
    assignment: { hostId: 1, epoch: result.index },
    adoptedAt: result.index,
    status: { phase: 'starting', reason: 'Adopted' },
  });
  t.same(checkInvariants(cluster.state), []);
  t.match(cluster.apply(adopt()), { ok: true, changed: false, values: { epoch: result.index } }, 'asked again');
});

t.test('what cannot be adopted runs on as it was, and is told why', async (t) => {
  const cluster = new SampleCluster();
  t.match(cluster.apply(adopt({ hostId: 9 })), { error: { code: 'N3X_NOT_FOUND' } });
  const large = adopt({
    spec: sampleSpec({ source: { kind: 'flake', ref: 'github:me/vms', attribute: 'web' }, vcpu: 64 }),
  });
  t.match(cluster.apply(large), {
    error: { code: 'N3X_REFUSED', message: /cannot go to n1: .*It keeps running there, unmanaged$/ },
  });
  t.equal(cluster.state.vm('web'), undefined, 'nothing of it is left');
  cluster.apply({ type: 'vmCreate', name: 'web', uid: 'vm-0', spec: sampleSpec(), power: 'stopped' });
  t.match(cluster.apply(adopt()), {
    error: { code: 'N3X_CONFLICT', message: /a VM web exists already.*It keeps running unchanged$/ },
  });
});

t.test('a guest of a host fits that host as it does with microvm.nix, and no other', async (t) => {
  const cluster = new SampleCluster();
  const size = { vcpu: 64, memoryMib: 65_536 };
  const builtBy = (host: string) =>
    sampleSpec({
      source: { kind: 'flake', ref: '/nix/store/web', attribute: `${host}.microvm.vms.web`, prebuilt: size },
      failover: 'stay',
      ...size,
    });
  t.match(cluster.apply(adopt({ spec: builtBy('n2') })), { ok: false });
  t.match(cluster.apply(adopt({ spec: builtBy('n1'), power: 'stopped' })), { ok: true });
  t.match(cluster.apply({ type: 'vmUpdate', name: 'web', spec: builtBy('n1'), rebuild: false, power: 'running' }), {
    ok: true,
    changed: true,
  });
  t.same(checkInvariants(cluster.state), []);
});

t.test('a released VM goes without being removed', async (t) => {
  const cluster = new SampleCluster();
  t.match(cluster.apply({ type: 'vmRelease', name: 'web' }), { error: { code: 'N3X_NOT_FOUND' } });
  const { index } = cluster.apply(adopt());
  t.match(cluster.apply({ type: 'vmRelease', name: 'web', ifModifiedIndex: 1 }), {
    error: { code: 'N3X_CONFLICT', message: /Read it again/ },
  });
  t.match(cluster.apply({ type: 'vmRelease', name: 'web' }), { ok: true, changed: true });
  t.match(cluster.state.vm('web'), { deleting: true, releasing: true });
  t.match(cluster.apply({ type: 'vmRelease', name: 'web' }), { ok: true, changed: false });
  t.match(cluster.apply({ type: 'vmSetPower', name: 'web', power: 'stopped' }), { error: { code: 'N3X_CONFLICT' } });
  const removed = { type: 'vmRemoved' as const, hostId: 1, name: 'web', uid: 'vm-1', epoch: index };
  t.match(cluster.apply(removed), { ok: true });
  t.equal(cluster.state.vm('web'), undefined);
  t.ok([...cluster.state.events()].some(({ reason }) => reason === 'Released'));
});

t.test('what has no host, or is going, cannot be handed back', async (t) => {
  const cluster = new SampleCluster();
  cluster.apply({ type: 'vmCreate', name: 'web', uid: 'vm-1', spec: sampleSpec(), power: 'stopped' });
  t.match(cluster.apply({ type: 'vmRelease', name: 'web' }), {
    error: { code: 'N3X_REFUSED', message: /has no host that it could be handed back on: delete it with/ },
  });
  cluster.apply(adopt({ name: 'db', uid: 'vm-2' }));
  cluster.apply({ type: 'vmDelete', name: 'db' });
  t.match(cluster.apply({ type: 'vmRelease', name: 'db' }), {
    error: { code: 'N3X_CONFLICT', message: /is being deleted: wait until it is gone/ },
  });
});

t.test('a renamed VM keeps the guest that its name had selected', async (t) => {
  const cluster = new SampleCluster();
  const source = { kind: 'flake', ref: 'github:me/infra', attribute: 'n1' } as const;
  const { index: epoch } = cluster.apply(adopt({ spec: sampleSpec({ source, disposable: true }) }));
  const guest = { attribute: 'n1.microvm.vms.web' };
  const status = {
    phase: 'running',
    reason: '',
    message: '',
    sinceMs: 0,
    observedGeneration: 1,
    observedRestarts: 0,
    evaluated: { vcpu: 1, memoryMib: 64, guest },
  } as const;
  cluster.apply({ type: 'vmReport', hostId: 1, reports: [{ name: 'web', uid: 'vm-1', epoch, status }] });
  t.match(cluster.apply({ type: 'vmRename', name: 'web', to: 'shop' }), { ok: true });
  t.same(cluster.state.vm('shop')?.spec.source, { ...source, ...guest });
});

t.test(
  'an adopted VM moves once its host has taken it over, and is built again if that move is cancelled',
  async (t) => {
    const cluster = new SampleCluster();
    cluster.join('n2');
    cluster.members([1, 2]);
    const { index: epoch } = cluster.apply(adopt({ spec: { ...adopt().spec, disposable: true } }));
    const web = { name: 'web', uid: 'vm-1' };
    const move = { type: 'vmMove', ...web, epoch, cause: 'migrate', targetId: 2 } as const;
    t.match(cluster.apply(move), { error: { message: /is not fully adopted yet/ } });
    const status = {
      phase: 'running',
      reason: '',
      message: '',
      sinceMs: 1,
      observedGeneration: 1,
      observedRestarts: 0,
      currentRunner: '/nix/store/web',
    } as const;
    cluster.apply({ type: 'vmReport', hostId: 1, reports: [{ ...web, epoch, status }] });
    const { index } = cluster.apply(move);
    t.equal(cluster.state.vm('web')?.adoptedAt, epoch, 'it still has its adopted files');
    cluster.apply({ type: 'vmMoveBuilt', ...web, hostId: 2, index });
    t.match(cluster.apply({ type: 'vmMoveCancel', ...web, index, reason: 'n2 is away' }), { changed: true });
    t.same(cluster.state.vm('web')?.assignment, { hostId: 1, epoch });
    t.equal(cluster.state.vm('web')?.adoptedAt, undefined);
  },
);
