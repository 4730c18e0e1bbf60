import assert from 'node:assert';
import t from 'tap';
import { DataCluster } from '../machine/snapshot/test-cluster.ts';
import { vmSpecSchema } from '../model/vm/vm.ts';
import { notesOn } from './notes.ts';

const source = { kind: 'flake', ref: 'github:someone/guests', attribute: 'db' };

t.test('a VM from a flake is told once that its pool cannot make replicas', async (t) => {
  const lab = new DataCluster();
  const db = (more: object) => ({ ...lab.db, spec: vmSpecSchema.parse({ ...lab.db.spec, source, ...more }) });
  const guarded = { failover: 'restart', maxLossSeconds: 300 };
  const told = (before: object, after: object) =>
    notesOn(lab.state, db(before), db(after)).flatMap(({ code, message }) =>
      code === 'NoInstantSnapshots' ? message : [],
    );
  t.strictSame(told({}, guarded), [], 'the pool has instant snapshots');

  const { addresses, settings, facts } = lab.state.host(1) ?? assert.fail('no host 1');
  assert.ok(facts);
  const can = { backend: 'ext4', snapshots: 'copy', changes: false } as const;
  const pools = [{ name: 'default', sizeMib: 1024, can }];
  lab.run({ type: 'hostReport', hostId: 1, addresses, settings, facts: { ...facts, pools } });
  t.match(told({}, guarded).join(), /^pool default of n1 has no instant snapshots, .* the volume data /);
  t.strictSame(told(guarded, { ...guarded, vcpu: 2 }), [], 'another change');
  t.strictSame(told(guarded, {}), []);
});
