import t from 'tap';
import { misfits } from '../machine/placement/fit.ts';
import { sampleFacts, sampleSettings, sampleSpec } from '../machine/sample.ts';
import { replicaHostProblem } from '../machine/snapshot/failover.ts';
import { DataCluster } from '../machine/snapshot/test-cluster.ts';
import { warningsOf } from '../machine/warning/warnings.ts';
import { specNotes } from './spec.ts';

t.test('a host that keeps its data or a pool in memory has a warning, and a VM there gets a note', async (t) => {
  const lab = new DataCluster();
  const warned = () => warningsOf(lab.state, lab.wallMs).filter(({ code }) => code === 'DataInMemory');
  const noted = (placement = {}) => {
    const source = { kind: 'inline' as const, volumes: [{ name: 'root', sizeMib: 1024, mountPoint: '/' }] };
    return specNotes(lab.state, sampleSpec({ source, placement })).filter(({ code }) => code === 'PoolInMemory');
  };
  t.same([warned(), noted()], [[], []]);
  lab.pool(2, { can: { backend: 'tmpfs', snapshots: 'copy', changes: false } });
  t.match(warned(), [{ name: 'n2', severity: 'error', message: /^a reboot deletes all data in its pool default,/ }]);
  t.match(noted(), [{ message: /^pool default of n2 is in memory/ }]);
  t.same(noted({ host: 'n1' }), []);
  const facts = sampleFacts({ inMemory: ['data_dir'] });
  lab.apply({ type: 'hostReport', hostId: 2, addresses: [], settings: sampleSettings(), facts });
  t.match(warned(), [{ name: 'n2', message: /in its data_dir,/ }]);
});

t.test('a volatile pool takes no move and no replica, except for a disposable VM', async (t) => {
  const lab = new DataCluster();
  const { settings, facts } = lab.state.host(2) ?? { settings: sampleSettings(), facts: undefined };
  const pools = facts?.pools?.map((pool) => ({ ...pool, isVolatile: true as const }));
  lab.must(lab.apply({ type: 'hostReport', hostId: 2, addresses: [], settings, facts: sampleFacts({ pools }) }));
  const volatile = [...lab.state.hosts()].filter(({ id }) => id === 2);
  const broken = (spec = {}) =>
    volatile.flatMap((host) => misfits({ ...lab.db, spec: { ...lab.db.spec, ...spec } }, host, lab.state.indexes));
  t.match(broken(), [{ rule: /^pool$/, failure: /is in memory/ }]);
  t.same(broken({ disposable: true }), []);
  t.match(
    volatile.map((host) => replicaHostProblem(lab.state, lab.db, host)),
    [/is in memory/],
  );
});
