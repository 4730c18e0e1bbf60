import * as fc from 'fast-check';
import t from 'tap';
import type { Manifest } from '../../model/backup/backup-job.ts';
import type { Host, HostFacts, HostSettings } from '../../model/host/host.ts';
import { networkSpecSchema } from '../../model/network/network.ts';
import { type VmSpecInput, vmFailover, vmSpecSchema } from '../../model/vm/vm.ts';
import { misfits } from '../placement/fit.ts';
import { SAMPLE_START_MS, sampleFacts, sampleSettings } from '../sample.ts';
import { DataCluster, said, XFS } from '../snapshot/test-cluster.ts';
import { draftVm } from '../vm/vm.ts';
import { volumeSpecs } from '../volume/volumes.ts';
import { planRestore, type RestoreChoices, restoredSpec, testSpec } from './draft.ts';
import { restoredMachine } from './restored-vm.ts';

const EXT4 = { backend: 'ext4', snapshots: 'copy', changes: false } as const;
const OF = { target: 'vault', backup: 'a'.repeat(64), vm: 'web' };
const DATA = { name: 'data', sizeMib: 100 };
const MAX_LOSS = { maxLossSeconds: 180, failover: 'restart' } as const;
const MINUTE_MS = 60_000;

type Asked = Partial<VmSpecInput>;

function guest(source: Partial<Extract<VmSpecInput['source'], { kind: 'inline' }>>): Asked {
  return { source: { kind: 'inline', volumes: [DATA], ...source } };
}

function manifestOf(asked: Asked, sizeMib?: number): Manifest {
  const spec = vmSpecSchema.parse({ ...guest({}), ...asked });
  const volumes = volumeSpecs(spec).map((one) => ({ ...one, sizeMib: sizeMib ?? one.sizeMib }));
  return { format: 1, name: 'web', uid: '', spec, pins: [], cluster: '', atMs: 0, consistency: 'stopped', volumes };
}

/** Three hosts with ext4, and `db` on n1. */
class Lab extends DataCluster {
  constructor(db: Asked = {}) {
    super(db, EXT4);
    this.run({ type: 'backupTargetAdd', name: 'vault', settings: { repository: '/srv/r', keyFile: '/key' } });
    this.run({
      type: 'networkCreate',
      name: 'lan',
      spec: networkSpecSchema.parse({ ipv4: { subnet: '10.0.0.0/30' } }),
    });
    this.wallMs = SAMPLE_START_MS + 60 * MINUTE_MS;
  }

  report(hostId: number, facts: Partial<HostFacts>, settings: Partial<HostSettings> = {}): void {
    this.run({
      type: 'hostReport',
      hostId,
      addresses: [],
      settings: sampleSettings(settings),
      facts: sampleFacts(facts),
    });
  }

  #plan(manifest: Manifest, given: Partial<RestoreChoices>) {
    const { state } = this;
    const choices = { name: 'web', ...given };
    const withCluster = (one: typeof state): one is Parameters<typeof planRestore>[0] => one.cluster !== undefined;
    if (!withCluster(state)) throw new Error('no cluster');
    return planRestore(state, restoredSpec(manifest, choices), choices, this.wallMs);
  }

  /** Why the restore is refused. */
  refusal(asked: Asked, choices: Partial<RestoreChoices> = {}): string {
    const plan = this.#plan(manifestOf(asked), choices);
    return plan.ok ? 'ok' : plan.message;
  }

  /** Plans a restore, and applies it. */
  restore(asked: Asked, choices: Partial<RestoreChoices> = {}, sizeMib?: number) {
    const manifest = manifestOf(asked, sizeMib);
    const plan = this.#plan(manifest, choices);
    if (!plan.ok) throw new Error(plan.message);
    const { host, leftOut, dataOnly, mayStart } = plan;
    const { name = 'web' } = choices;
    this.run({
      type: 'backupRestore',
      name,
      uid: name,
      spec: vmSpecSchema.parse(plan.spec),
      on: host.id,
      of: OF,
      leftOut,
      labels: [],
      after: 'stay',
      specSizes: volumeSpecs(manifest.spec).map((one) => one.sizeMib),
      ...(dataOnly && { dataOnly }),
    });
    const text = leftOut.map(({ message }) => message).join('\n');
    return { vm: this.state.vm(name), host: host.name, mayStart, text, rules: leftOut.map(({ rule }) => rule).join() };
  }
}

t.test('each rule that no host can keep is left out, with the way back', async (t) => {
  const limit = { label: 'app=db', per: 'host', max: 1 } as const;
  const db = {
    labels: { app: 'db' },
    ...guest({ interfaces: [{ type: 'user' }], forwards: [{ hostPort: 8080, guestPort: 80 }] }),
  };
  const cases: [rules: string, asked: Asked, text: RegExp, other?: Asked][] = [
    ['max-loss', MAX_LOSS, /n1 cannot replicate .* `n3xctl vm update web --max-loss 180s`/],
    ['require', { placement: { requireLabels: { zone: 'a' } } }, /update web --require zone=a`/],
    [
      'feature',
      { placement: { features: ['kvm', 'gpu'] } },
      /without --feature gpu: .*web --feature kvm --feature gpu`/,
    ],
    ['near', { placement: { near: ['app=db', 'app=x'] } }, /without --near app=x: /],
    ['apart', { placement: { apart: ['app=db', 'app=x'] } }, /without --apart app=db: /],
    ['at-most', { labels: db.labels, placement: { limits: [limit] } }, /update web --at-most 1:app=db:host`/],
    ['label', { labels: { app: 'db', a: 'b' } }, /without --label app=db: /, { placement: { apart: ['app=db'] } }],
    ['label', { labels: db.labels, placement: { limits: [limit] } }, /--label/, { placement: { limits: [limit] } }],
    ['forward', db, /host port tcp\/8080 .* in use by db.* --forward 8080:80\/tcp`/],
    ['vcpu', { vcpu: 64 }, /--vcpu 64 \(it gets 7\)/],
    ['pool', guest({ volumes: [{ ...DATA, pool: 'fast' }] }), /pool fast for data \(now in default\)/],
    ['address', guest({ interfaces: [{ type: 'tap', network: 'lan', ipv4: '10.9.9.9' }] }), /address 10.9.9.9/],
  ];
  for (const [rules, asked, text, other] of cases) {
    const lab = new Lab({ ...db, ...other });
    t.match(lab.refusal(asked, { host: 'n1', strict: true }), /^nothing was copied/, rules);
    const back = lab.restore(asked, { host: 'n1' });
    t.same([back.rules, back.mayStart], [rules, true]);
    t.match(back.text, text);
    t.same(
      [...lab.state.events()].filter(({ reason }) => reason === 'RestoredWithout').map(({ message }) => message),
      [back.text],
    );
  }
});

t.test('a host that keeps the rules wins, and else the one that keeps most', async (t) => {
  const lab = new Lab({ labels: { app: 'db' } });
  lab.pool(3, { can: XFS });
  t.match(lab.restore(MAX_LOSS, { name: 'a' }), { host: 'n3', rules: /^$/ });
  t.match(lab.restore({ placement: { near: ['app=db'] } }, { name: 'b' }), { host: 'n1', rules: /^$/ });
  t.match(lab.restore({ ...MAX_LOSS, placement: { near: ['app=db'] } }), { host: 'n3', rules: /^near$/ });
});

t.test('a VM does not begin to fail over because its host is gone, and stops to without a switch', async (t) => {
  const lab = new Lab();
  const { vm, rules } = lab.restore({ ...guest({ volumes: [] }), placement: { host: 'gone' } });
  t.same([rules, vm && vmFailover(vm.spec)], ['host', 'stay']);
  lab.report(2, { fence: { works: false, message: 'no watchdog' } });
  t.equal(lab.restore(MAX_LOSS, { name: 'b', host: 'n2' }).rules, 'max-loss,failover');
});

t.test('a full pool gives way to another, unless the user has chosen it, and so does one without a peer', async (t) => {
  const lab = new Lab();
  const pool = (name: string, capacityMib: number) => ({ name, path: `/${name}`, reserveMib: 0, capacityMib });
  lab.report(2, {}, { pools: [pool('default', 150), pool('big', 150), { ...pool('pair', 150), mirror: 'drbd' }] });
  const two = guest({ volumes: [DATA, { ...DATA, name: 'log' }] });
  t.match(
    lab.refusal(two, { host: 'n2', pool: 'default' }),
    /no host can take the data of VM web: n2 has 150M free.*`overcommit`/,
  );
  t.match(lab.restore(two, { host: 'n2' }).vm?.volumes, [{ pool: 'default' }, { pool: 'big' }]);
  t.match(lab.refusal({}, { name: 'b', host: 'n2', pool: 'pair' }), /mirrored pool pair: a second host must be up/);
  const mirrored = guest({ volumes: [{ ...DATA, sizeMib: 10, pool: 'pair' }] });
  t.match(lab.restore(mirrored, { name: 'b', host: 'n2' }).text, /pool pair for data .*a second host must be up/);
  lab.report(1, {}, { pools: [{ ...pool('pair', 150), mirror: 'drbd' }] });
  t.equal(lab.restore(mirrored, { name: 'c', host: 'n2' }).rules, '');
});

t.test('a guest without its secret or its network stays stopped, and gets nothing in their place', async (t) => {
  const lab = new Lab();
  t.match(lab.restore({ secrets: ['pw'] }, { name: 'a' }), {
    rules: /^secret$/,
    mayStart: false,
    text: /--secret pw`/,
  });
  const probe = { type: 'tcp', port: 80 } as const;
  const on = (network: string) => guest({ interfaces: [{ type: 'tap', network }], forwards: [{ guestPort: 80 }] });
  const back = lab.restore({ ...on('wan'), readiness: probe, health: { probe } });
  t.match(back, {
    rules: /^network$/,
    mayStart: false,
    text: /network wan, its forwarded ports, its --ready probe, its --health/,
  });
  t.notMatch(JSON.stringify(back.vm?.spec), /tap|user|tcp/);
  for (const name of ['b', 'c']) t.equal(lab.restore(on('lan'), { name }).rules, '');
  t.match(lab.restore(on('lan'), { name: 'd' }).text, /network lan has no free address/);
  t.match(lab.refusal({ secrets: ['pw'] }, { name: 'e', mustStart: true }), /cannot boot without --secret pw/);
});

t.test('a VM that no host can run gets its data back, and starts there once it fits', async (t) => {
  const lab = new Lab();
  const other = lab.restore({ placement: { system: 'aarch64-linux' } }, { name: 'arm' });
  t.match(other, {
    rules: /^start$/,
    mayStart: false,
    text: /--system any/,
    vm: { spec: { placement: { system: /aarch64/ } } },
  });
  const { vm } = lab.restore({ memoryMib: 65_536, ...MAX_LOSS }, { host: 'n2' });
  t.match(vm, { assignment: null, spec: { memoryMib: 65_536, ...MAX_LOSS }, volumes: [{ place: { host: 'n2' } }] });
  const uid = vm?.volumes?.[0]?.uid ?? '';
  lab.volumes.get(2)?.set(uid, { ...DATA, uid, pool: 'default', epoch: 0, usedBytes: 0 });
  lab.settle();
  t.equal(lab.state.vm('web')?.volumes?.[0]?.origin, undefined, 'the host reports the image');
  lab.run({ type: 'vmUpdate', name: 'web', spec: manifestOf({}).spec, rebuild: false, power: 'running' });
  t.match(said(lab.assign('web', 3)), /does not have its volume/);
  t.equal(said(lab.assign('web', 2)), 'ok');
  const spec = manifestOf(guest({ volumes: [{ ...DATA, sizeMib: 5000 }] })).spec;
  const command = { type: 'backupRestore', name: 'x', uid: 'x', spec, on: 2, after: 'stay', dataOnly: true } as const;
  t.match(said(lab.apply({ ...command, labels: [] })), /free of 1000M in its pool/);
});

t.test('no rule is dropped for a host that is away for a moment, or an address that is soon free', async (t) => {
  const tap = guest({ interfaces: [{ type: 'tap', network: 'lan', ipv4: '10.0.0.2' }] });
  const lab = new Lab();
  lab.reach(2, false);
  const pinned = { placement: { host: 'n2' } };
  t.match(lab.refusal(pinned), /^n2 is not reachable, and no other host .* --to$/);
  t.equal(lab.refusal({}), 'ok');
  t.equal(lab.refusal(pinned, { host: 'n3' }), 'ok');
  lab.settle(6 * 60);
  t.equal(lab.restore(pinned, { name: 'a' }).rules, 'host');
  lab.must(lab.create('old', tap));
  lab.run({ type: 'vmDelete', name: 'old' });
  t.match(lab.refusal(tap), /held for 600 s/);
  lab.run({ type: 'networkSet', name: 'lan', changes: { holdSeconds: 86_400 } });
  t.equal(lab.restore(tap).rules, 'address');
});

t.test('a project, a quota and the choices of a user are never left out', async (t) => {
  const lab = new Lab();
  t.match(lab.refusal({}, { name: 'shop.web' }), /n3xctl project create shop/);
  lab.run({ type: 'projectCreate', name: 'shop', quotas: { diskMib: { maximum: 150 } } });
  t.throws(() => lab.restore({}, { name: 'shop.web' }, 200), /may have 150M of disk/, 'the grown size counts');
  t.match(lab.refusal({}, { host: 'n9' }), /host n9 does not exist/);
  t.match(lab.refusal({}, { pool: 'fast' }), /has no pool fast/);
});

t.test('a grown volume keeps its size, and the spec stays as its file has it', async (t) => {
  const lab = new Lab();
  const { vm } = lab.restore({}, {}, 200);
  t.match(vm, { restoredFrom: OF.backup, volumes: [{ sizeMib: 200 }] });
  const update = { type: 'vmUpdate', name: 'web', spec: manifestOf({}).spec, rebuild: false } as const;
  t.match(lab.apply(update), { ok: true, changed: false });
});

t.test('a copy or a test takes nothing from the original', async (t) => {
  const manifest = manifestOf({
    ...guest({
      volumes: [{ ...DATA, pool: 'fast' }],
      interfaces: [{ type: 'tap', network: 'lan', ipv4: '10.0.0.5' }],
      forwards: [{ hostPort: 8080, guestPort: 80 }],
    }),
    placement: { host: 'gone' },
    readiness: { type: 'tcp', port: 80 },
    labels: { a: 'b' },
  });
  t.same(restoredSpec(manifest, manifest), manifest.spec);
  const copy = restoredSpec(manifest, { name: 'copy', host: 'n2', pool: 'default' });
  t.notMatch(JSON.stringify(copy), /10\.0\.0\.5|8080|gone|fast/);
  t.notMatch(JSON.stringify(vmSpecSchema.parse(testSpec(manifest.spec))), /lan|guestPort|tcp|"a"/);
});

t.test('a chosen MAC comes back, but not beside the original', async (t) => {
  const lab = new Lab();
  const mac = 'bc:24:11:00:00:01';
  const asked = guest({ interfaces: [{ type: 'user', mac }] });
  t.same(lab.restore(asked).vm?.allocation.macs, [mac]);
  const copy = lab.restore(asked, { name: 'copy' });
  t.match(copy.vm?.allocation.macs, [/^02:6e:/]);
  t.match(copy.text, `without MAC ${mac} (it gets another): another VM has it`);
});

t.test('any mix of rules comes back, and loses something only if no host fits', async (t) => {
  const pairs = fc.subarray(['app=a', 'app=b'], { minLength: 1 });
  const limit = fc.record({
    label: fc.constantFrom('app=a', 'app=b'),
    per: fc.constantFrom('host', 'zone'),
    max: fc.constant(1),
  });
  const placement = fc.record(
    {
      host: fc.constantFrom('n1', 'gone'),
      near: pairs,
      apart: pairs,
      limits: fc.array(limit, { minLength: 1, maxLength: 2 }),
      features: fc.subarray(['kvm', 'gpu'], { minLength: 1 }),
      requireLabels: fc.constant({ rack: 'a' }),
    },
    { requiredKeys: [] },
  );
  const asked = fc.record({ placement, labels: fc.record({ app: fc.constantFrom('a', 'b') }) });
  await fc.assert(
    fc.property(fc.array(fc.tuple(asked, fc.boolean()), { maxLength: 6 }), (all) => {
      const lab = new Lab();
      lab.report(3, { features: ['kvm', 'gpu'] }, { labels: { rack: 'a' } });
      return all.every(([rules, isReplicated], at) => {
        const name = `vm${at}`;
        const one = { ...rules, ...(isReplicated && MAX_LOSS) };
        const { state } = lab;
        const command = { name, uid: name, spec: manifestOf(one).spec, power: 'stopped' } as const;
        const draft = state.cluster && draftVm(state, state.cluster, command, { index: state.index + 1, atMs: 0 });
        const fits = (host: Host) => draft?.type === 'new' && misfits(draft.vm, host, state.indexes).length === 0;
        const canKeep = [...state.hosts()].some(fits);
        const back = lab.restore(one, { name });
        return back.mayStart && (back.rules === '') === canKeep;
      });
    }),
  );
  t.pass('the property holds');
});

t.test('a clone that gets another machine type is still a clone', async (t) => {
  const manifest = { ...manifestOf(guest({ boot: {} })), uid: 'own' };
  const identity = { isClone: true, machineType: 'pc-q35-10.0' } as const;
  const facts = sampleFacts({ qemu: { oldest: '7.0', newest: '7.2', firmwares: ['bios'], tpm: false } });
  const [host] = new DataCluster().state.hosts();
  t.same(host && restoredMachine({ ...manifest, identity }, { ...host, facts })?.identity, {
    isClone: true,
    instanceId: 'own',
  });
});
