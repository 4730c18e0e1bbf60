import t from 'tap';
import { ApiDouble } from '../../testing/api-double.ts';
import { EPOCH_MS, makeVm } from '../../testing/objects.ts';
import { runCli } from '../../testing/run-cli.ts';

const MOVING = { cause: 'migrate', step: 'prepare', index: 8, targetId: 2, sinceMs: EPOCH_MS } as const;

t.test('a VM is moved, and waited for', async (t) => {
  const api = await ApiDouble.start(t);
  const ctl = (...args: string[]) => runCli([...args, '--socket', api.socket]);
  const moving = makeVm({ moving: MOVING, movingTo: 'n2' });
  api.on('migrateVm', () => ({ vm: moving, changed: true, index: 8, together: ['db'] }));
  t.equal(
    (await ctl('vm', 'migrate', 'web', '--together')).stdout,
    'vm web: moves to n2 together with db (running on n1)\n',
  );
  t.same(api.seen('migrateVm')[0]?.body, { together: true });
  api.on('migrateVm', () => ({ vm: moving, changed: true, index: 8, together: [] }));
  t.equal((await ctl('vm', 'migrate', 'web', '--to', 'n2')).stdout, 'vm web: moves to n2 (running on n1)\n');
  t.same(api.seen('migrateVm')[1]?.body, { host: 'n2', together: false });
  const arrived = makeVm({ hostName: 'n2', assignment: { hostId: 2, epoch: 12 } });
  const states = [moving, makeVm({ phase: 'pending', hostName: null, assignment: null }), arrived];
  api.on('getVm', () => states.shift() ?? arrived);
  t.match(await ctl('vm', 'migrate', 'web', '--wait'), { code: 0, stdout: 'vm web: moved (running on n2)\n' });
  api.on('listVms', () => ({ items: [moving], index: 9, stale: false }));
  t.match((await ctl('vm', 'list')).stdout, /web +running +n1 -> n2/);
  const failed = makeVm({ moveFailure: { hostId: 2, message: 'n2 cannot build it: BuildFailed: no', atMs: EPOCH_MS } });
  api.on('getVm', () => failed);
  t.match(await ctl('vm', 'migrate', 'web', '--wait'), {
    code: 7,
    stderr:
      /^n3xctl: vm web stays on n1: n2 cannot build it: BuildFailed: no\nhint: n3xctl events --kind vm --name web/,
  });
  t.match((await ctl('vm', 'show', 'web')).stdout, /Last move: +failed: n2 cannot build it: BuildFailed: no\n/);
  api.on('getVm', () => makeVm({ uid: 'other' }));
  t.match(await ctl('vm', 'migrate', 'web', '--wait'), { code: 4, stderr: /^n3xctl: vm web was deleted/ });
  api.on('getVm', () => makeVm({ assignment: { hostId: 2, epoch: 12 }, hostName: 'n2', phase: 'failed' }));
  t.match(await ctl('vm', 'migrate', 'web', '--wait'), { code: 1, stderr: /^n3xctl: vm web failed: failed on n2/ });
  api.on('getVm', () => moving);
  t.match(await ctl('vm', 'migrate', 'web', '--wait', '--timeout', '1500ms'), {
    code: 6,
    stderr: /vm web to move .*\nhint: .*n3xctl vm show web/,
  });
});

t.test('a failure on the old host is no failure of the move', async (t) => {
  const api = await ApiDouble.start(t);
  const failed = makeVm({ phase: 'failed', status: { reason: 'NetworkFailed' }, moving: MOVING, movingTo: 'n2' });
  const states = [failed, { ...failed, status: { ...failed.status, sinceMs: EPOCH_MS + 1 } }];
  api.on('migrateVm', () => ({ vm: failed, changed: true, index: 8, together: [] }));
  api.on('getVm', () => states.shift() ?? makeVm({ hostName: 'n2', assignment: { hostId: 2, epoch: 12 } }));
  t.match(await runCli(['vm', 'migrate', 'web', '--wait', '--socket', api.socket]), {
    code: 0,
    stdout: 'vm web: moved (running on n2)\n',
  });
});

t.test('a move is taken back', async (t) => {
  const api = await ApiDouble.start(t);
  const ctl = (...args: string[]) => runCli([...args, '--socket', api.socket]);
  api.on('cancelMigration', () => ({ vm: makeVm(), changed: true, index: 12 }));
  api.on('getVm', () => makeVm());
  t.match(await ctl('vm', 'migrate', 'web', '--cancel'), {
    code: 0,
    stdout: 'vm web: move cancelled (running on n1)\n',
  });
  t.match(await ctl('vm', 'migrate', 'web', '--cancel', '--wait'), { code: 0, stdout: /cancelled/ });
  api.on('cancelMigration', () => ({ vm: makeVm(), changed: false, index: 12 }));
  t.match(await ctl('vm', 'migrate', 'web', '--cancel'), {
    code: 0,
    stdout: 'vm web: unchanged, it is not moving (running on n1)\n',
  });
  t.match(await ctl('vm', 'migrate', 'web', '--cancel', '--to', 'n2'), { code: 2, stderr: /cannot be used with/ });
});
