/** Which requests are the next start, and what all others do to pending changes. */
import t from 'tap';
import { wantedSpec } from '../../model/pending/pending.ts';
import { vmResources } from '../../model/vm/vm.ts';
import { pendingNotes } from '../../notes/pending.ts';
import type { Command } from '../command.ts';
import { said } from '../snapshot/test-cluster.ts';
import { RunningCluster } from './test-cluster.ts';

const name = 'db';
const FORWARDED = { kind: 'inline' as const, interfaces: [{ type: 'user' as const }], forwards: [{ guestPort: 80 }] };

function waiting(...spec: ConstructorParameters<typeof RunningCluster>): RunningCluster {
  const lab = new RunningCluster(...spec);
  lab.must(lab.update({ memoryMib: 8192 }, 'nextStart'));
  return lab;
}

const sizes = ({ db }: RunningCluster) => [db.spec.memoryMib, wantedSpec(db).memoryMib];

t.test('three changes wait without a build or room, and one restart makes them one update', async (t) => {
  const lab = waiting();
  const { source } = lab.db.spec;
  lab.must(lab.update({ vcpu: 2, labels: { tier: 'a' } }, 'nextStart'));
  lab.must(lab.update({ source: { ...source, ...FORWARDED } }, 'nextStart'));
  t.same(lab.db.pending?.fields, ['source.interfaces', 'source.forwards', 'vcpu', 'memoryMib']);
  t.same([lab.db.revision, lab.db.restarts, lab.db.allocation.hostPorts], [undefined, 0, []]);
  t.same([vmResources(lab.db), lab.db.spec.labels], [{ vcpu: 1, memoryMib: 512 }, { tier: 'a' }]);
  t.match(lab.update({ vcpu: 2 }, 'nextStart'), { ok: true, changed: false });
  lab.run({ type: 'vmRestart', name });
  t.same([lab.db.pending, lab.db.restarts, lab.db.revisions?.length], [undefined, 1, 1]);
  t.same([vmResources(lab.db), lab.db.allocation.hostPorts.length], [{ vcpu: 2, memoryMib: 8192 }, 1]);
  lab.report({}, 'failed');
  t.same([...sizes(lab), lab.db.revision?.restores], [512, 512, 1], 'and that has its way back');
});

t.test('a stop, a reset and the start of a halted VM take them', async (t) => {
  const commands: Command[] = [
    { type: 'vmSetPower', name, power: 'stopped' },
    { type: 'vmSetPower', name, power: 'stopped', force: true },
    { type: 'vmRestart', name, force: true },
  ];
  for (const command of commands) {
    const lab = waiting();
    lab.run(command);
    t.same([...sizes(lab), lab.db.pending], [8192, 8192, undefined], JSON.stringify(command));
  }
  const lab = waiting();
  t.match(lab.apply({ type: 'vmSetPower', name, power: 'running' }), { changed: false });
  const halt = { phase: 'stopped', reason: 'Exited', message: '', generation: lab.db.generation, restarts: 0 } as const;
  lab.report({ phase: 'stopped', pid: undefined, halt });
  t.same(sizes(lab), [512, 8192]);
  lab.run({ type: 'vmSetPower', name, power: 'running' });
  t.same(sizes(lab), [8192, 8192]);
});

t.test('a crash, a failover, a rename and a rollback keep them pending, and a clone lacks them', async (t) => {
  const lab = new RunningCluster({ source: { kind: 'inline' } });
  lab.must(lab.update({ vcpu: 2 }));
  lab.report({}, 'ready');
  lab.must(lab.update({ memoryMib: 8192 }, 'nextStart'));
  lab.report({ pid: 99, startedAgain: 1 });
  lab.lose();
  lab.must(lab.update({ labels: { a: 'b' } }));
  lab.must(lab.assign(name, 2));
  lab.run({ type: 'vmRollback', name });
  t.same([...sizes(lab), wantedSpec(lab.db).vcpu], [512, 8192, 1]);
  lab.run({ type: 'vmClone', name, to: 'copy', uid: 'uid-copy', power: 'stopped' });
  t.same([lab.state.vm('copy')?.spec.memoryMib, lab.state.vm('copy')?.pending], [512, undefined]);
  lab.report({}, 'ready');
  lab.run({ type: 'vmRename', name, to: 'other' });
  t.same(lab.state.vm('other')?.pending?.fields, ['memoryMib']);
});

t.test('a later update brings them along only if it restarts the guest', async (t) => {
  const lab = waiting({ switch: true });
  const { source } = lab.db.spec;
  const codes = (change: () => unknown) => {
    const before = lab.db;
    change();
    return pendingNotes(lab.state, before, lab.db).map(({ code }) => code);
  };
  t.same(
    codes(() => lab.update({ priority: 3 })),
    ['ChangesPending'],
  );
  const modules = [{ kind: 'text' as const, name: 'a.nix', text: '{}' }];
  lab.must(lab.update({ source: { ...source, kind: 'inline', modules } }));
  t.same([...sizes(lab), lab.db.revision?.state], [512, 8192, 'pending'], 'a switch in place is no start');
  t.same(
    codes(() => lab.update({ vcpu: 2 })),
    ['PendingTaken'],
  );
  t.same(sizes(lab), [8192, 8192]);
  lab.must(lab.update({ memoryMib: 1024 }, 'nextStart'));
  const { revision } = lab.db;
  t.same(
    codes(() => lab.update({ memoryMib: 8192 })),
    ['PendingDropped'],
  );
  t.same([lab.db.pending, lab.db.revision], [undefined, revision], 'the present value drops the change');
  lab.must(lab.update({ memoryMib: 1024 }, 'nextStart'));
  lab.must(lab.update({}, 'now'));
  t.same(sizes(lab), [1024, 1024]);
});

t.test('a probe waits with the port that it needs', async (t) => {
  const lab = new RunningCluster({ source: { kind: 'inline' } });
  const readiness = { type: 'tcp', port: 80 } as const;
  lab.must(lab.update({ source: FORWARDED }, 'nextStart'));
  t.match(said(lab.update({ readiness })), /needs the pending changes of VM db: add --at-next-start/);
  lab.must(lab.update({ readiness }, 'nextStart'));
  t.same([lab.db.spec.readiness.type === 'tcp', wantedSpec(lab.db).readiness], [false, readiness]);
});

t.test('a new disk and a pending mount point come with the same restart', async (t) => {
  const lab = new RunningCluster();
  const { source } = lab.db.spec;
  const volumes = [
    { name: 'data', sizeMib: 100, mountPoint: '/srv' },
    { name: 'log', sizeMib: 100 },
  ];
  lab.must(lab.update({ source: { ...source, kind: 'inline', volumes } }, 'nextStart'));
  lab.run({ type: 'volumeCreate', name, volume: { name: 'more', sizeMib: 8, fsType: 'ext4' } });
  t.equal(lab.db.restarts, 0);
  lab.run({ type: 'vmRestart', name });
  t.match(lab.db.spec.source, { volumes: [{ mountPoint: '/srv' }, { name: 'log' }, { name: 'more' }] });
  t.equal(lab.db.pending, undefined);
});

t.test('room is checked at the request, and again at the start', async (t) => {
  const lab = waiting();
  t.match(said(lab.update({ memoryMib: 32_768 }, 'nextStart')), /would no longer fit its host/);
  lab.create('other', { memoryMib: 12_288 });
  lab.must(lab.assign('other', 1));
  t.match(said(lab.apply({ type: 'vmRestart', name })), /cannot take effect: .*fit.*`n3xctl vm revert db`$/);
  t.equal(lab.db.restarts, 0, 'no reboot is wasted');
  t.match(said(lab.update({ vcpu: 2 })), /fit.*This includes its pending changes/);
  t.equal(said(lab.update({ labels: { a: 'b' } })), 'ok', 'other updates still work');
  lab.must(lab.apply({ type: 'vmRestart', name, force: true }));
  t.same([...sizes(lab), lab.reasons], [512, 8192, ['RestartRequested', 'StaysPending']], 'a reset goes on without');
});

t.test('a stopped VM gets its changes immediately, and a rebuild cannot wait', async (t) => {
  const lab = new RunningCluster();
  const rebuild = { type: 'vmUpdate', name, spec: lab.db.spec, rebuild: true, when: 'nextStart' } as const;
  t.match(said(lab.apply(rebuild)), /--rebuild cannot wait/);
  lab.stop();
  lab.must(lab.update({ memoryMib: 1024 }, 'nextStart'));
  t.same([...sizes(lab), lab.db.pending], [1024, 1024, undefined]);
});
