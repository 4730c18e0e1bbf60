import t from 'tap';
import { JudgedCluster } from '../../machine/test-judged.ts';
import { Backoff } from './backoff.ts';
import { withKeys } from './keys.ts';

t.test('without an agent, only a boot ends the warning about earlier keys', async (t) => {
  const cluster = new JudgedCluster();
  cluster.create('db', {
    source: { kind: 'inline', interfaces: [{ type: 'user' }], boot: { firmware: 'bios', order: ['net'] } },
  });
  const created = cluster.state.vm('db');
  if (created === undefined) throw new Error('db is missing');
  const vm = { ...created, generation: 2, keyChange: { generation: 2, restarts: 0, removed: [] } };
  const moved = { ...vm, arrival: { epoch: 9, state: 'resumed' } } as const;
  const messageOf = (of: typeof vm, startedGeneration: number, restarts: number) =>
    withKeys(
      { backoff: new Backoff(), nowMs: 0 },
      of,
      {
        name: 'db',
        ready: true,
        process: { pid: 1, startedAtMs: 0 },
        managed: { uid: vm.uid, epoch: 9, builtGeneration: 1, startedGeneration, restarts },
        keys: { generation: 2, state: 'noAgent' },
      },
      { seen: { phase: 'running', reason: '', message: '' } },
    ).seen.message;
  t.match(messageOf(vm, 1, 0), /keys still allow a login/);
  t.equal(messageOf(vm, 2, 0), '');
  t.match(messageOf(moved, 2, 0), /keys may still allow a login/, 'a live migration is no boot');
  t.equal(messageOf(moved, 2, 1), '');
});
