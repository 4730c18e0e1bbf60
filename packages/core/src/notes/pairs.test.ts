/** Random sequences of the verbs that change a VM, against what its user expects to stay. */
import assert from 'node:assert/strict';
import fc from 'fast-check';
import t from 'tap';
import { selects } from '../machine/backup/due.ts';
import { activeJobs } from '../machine/backup/queue.ts';
import type { Command } from '../machine/command.ts';
import { newestReplica, replicaPlan } from '../machine/snapshot/replicas.ts';
import { DataCluster } from '../machine/snapshot/test-cluster.ts';
import { volumeOf } from '../machine/volume/volume-of.ts';
import { networkSpecSchema } from '../model/network.ts';
import { fits } from '../model/network-rule.ts';
import { type Vm, type VmSpec, vmVolumes } from '../model/vm.ts';
import { notesOn } from './notes.ts';

const PROD = { tier: 'prod' };
const DATA = { name: 'data', sizeMib: 10, fsType: 'ext4' } as const;

/** A stopped VM with an address, two rules and scheduled snapshots. `db` follows it through its names. */
class Shop extends DataCluster {
  constructor() {
    super();
    const rules = [{ labels: PROD }, { vm: 'app' }].map((from) => ({ from, to: {}, outside: 'none' }));
    const spec = networkSpecSchema.parse({ ipv4: { subnet: '10.7.0.0/24' }, link: { vxlan: 7 }, rules });
    this.run({ type: 'networkCreate', name: 'lan', spec });
    this.run({ type: 'backupTargetAdd', name: 'vault', settings: { repository: '/srv/r', keyFile: '/key' } });
    const settings = { target: 'vault', select: PROD, at: ['02:30'], timeZone: 'UTC', keep: { days: 7 } };
    this.run({ type: 'backupScheduleAdd', name: 'nightly', settings });
    this.create('app', {
      failover: 'restart',
      source: { kind: 'inline', volumes: [DATA], interfaces: [{ type: 'tap', network: 'lan' }] },
    });
    this.must(this.assign('app', 1));
    this.settle();
    this.stop();
    this.run({ type: 'volumeSet', uid: this.uid(), changes: { snapshotSeconds: 3600 } });
    this.run({ type: 'vmSnapshot', name: 'app' });
  }

  override get db(): Vm {
    return this.state.vm('app') ?? this.state.vm('shop') ?? super.db;
  }

  /** Each protection that the VM has. Those that an update may end are named by the code of their note. */
  protections() {
    const { state, db } = this;
    const [byLabel, byName] =
      state
        .table('network')
        .get('lan')
        ?.spec.rules?.map(({ from }) => fits(db, from)) ?? [];
    return {
      BackupsEnd: [...state.table('backupschedule').all()].some((one) => selects(one, db)),
      RulesEnd: byLabel,
      ReplicasEnd: replicaPlan(state, db) !== undefined,
      byName,
      isProtected: db.protected === true,
      addresses: JSON.stringify(db.allocation.addresses),
      snapshotSeconds: db.volumes?.[0]?.protection?.snapshotSeconds,
      snapshots: this.all('user').length,
    };
  }

  /** Plays the host of a restore in place. */
  finishJobs(): void {
    for (const { name, hostId, replaces } of activeJobs(this.state)) {
      for (const { uid } of replaces?.volumes ?? [])
        this.volumes.get(hostId)?.set(uid, { uid, pool: 'default', epoch: 0, usedBytes: 0 });
      this.settle();
      this.run({ type: 'backupExchange', hostId, job: name, bytes: 0 });
    }
  }
}

/** A command, and the protections that the user changes with it. */
type Verb = (vm: Vm, shop: Shop) => [Command, Partial<ReturnType<Shop['protections']>>?];

function update({ name, spec }: Vm, changes: Partial<VmSpec>): Command {
  return { type: 'vmUpdate', name, spec: JSON.parse(JSON.stringify({ ...spec, ...changes })), rebuild: false };
}

const VERBS: Record<string, Verb> = {
  label: (vm) => [update(vm, { labels: PROD }), { BackupsEnd: true, RulesEnd: true }],
  relabel: (vm) => [update(vm, { labels: { owner: 'shop' } }), { BackupsEnd: false, RulesEnd: false }],
  limitLoss: (vm) => [update(vm, { maxLossSeconds: 180 }), { ReplicasEnd: true }],
  allowLoss: (vm) => [update(vm, { maxLossSeconds: undefined }), { ReplicasEnd: false }],
  build: (vm) => [update(vm, { memoryMib: vm.spec.memoryMib + 64 })],
  protect: (vm) => [{ type: 'vmProtect', name: vm.name, isOn: !vm.protected }, { isProtected: !vm.protected }],
  rollback: ({ name, revisions }) => [{ type: 'vmRollback', name, to: revisions?.[0]?.generation ?? 1 }],
  rollbackWithData: ({ name }, shop) => [
    { type: 'vmRestore', name, snapshot: shop.all('user')[0]?.id ?? 's1', withBuild: true },
  ],
  rename: ({ name }) => [{ type: 'vmRename', name, to: name === 'app' ? 'shop' : 'app' }],
  recreate: ({ name }) => [{ type: 'volumeRecreate', name }],
  failover: (vm, { state }) => [
    { type: 'vmUseReplica', name: vm.name, snapshot: newestReplica(state, vm)?.snapshot.id ?? 's1', acceptLoss: true },
  ],
  restore: ({ name, assignment }) => {
    const of = { target: 'vault', backup: 'a'.repeat(64), vm: name };
    return [
      { type: 'backupRestoreInPlace', name, on: assignment?.hostId ?? 1, of, atMs: 0, volumes: [DATA], start: false },
    ];
  },
};

/** Returns whether the verb had an effect. Throws if it surprises its user. */
function play(shop: Shop, verb: Verb): boolean {
  const before = shop.db;
  const had = shop.protections();
  const [command, asked] = verb(before, shop);
  const result = shop.apply(command);
  const told = notesOn(shop.state, before, shop.db).map(({ code }) => code);
  shop.finishJobs();
  shop.stop();
  shop.settle(60);
  const has = shop.protections();
  assert.deepEqual(has, { ...had, ...(result.ok && asked) });
  for (const code of ['BackupsEnd', 'RulesEnd', 'ReplicasEnd'] as const)
    assert.equal(told.includes(code), had[code] && !has[code], code);
  for (const { uid } of vmVolumes(before)) assert.ok(volumeOf(shop.state, uid), 'no data is deleted');
  return result.ok && result.changed;
}

t.test('only the protections that the user changes end, and each gets a note', async (t) => {
  const effective = new Set<string>();
  const verbs = fc.array(fc.noBias(fc.constantFrom(...Object.entries(VERBS))), { minLength: 15, maxLength: 20 });
  const property = fc.property(verbs, (steps) => {
    const shop = new Shop();
    for (const [name, verb] of steps) if (play(shop, verb)) effective.add(name);
  });
  fc.assert(property, { numRuns: 25, endOnFailure: true });
  t.strictSame([...effective].sort(), Object.keys(VERBS).sort());
});
