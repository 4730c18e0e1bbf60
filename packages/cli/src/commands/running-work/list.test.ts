import { imageViewSchema } from '@n3x/core/api/image-routes';
import { snapshotViewSchema } from '@n3x/core/api/snapshot-routes';
import { jobViewSchema } from '@n3x/core/api/vm-backup-routes';
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import t, { type Test } from 'tap';
import { ApiDouble } from '../../testing/api-double.ts';
import { EPOCH_MS, makeHost, makeSet, makeVm, makeVolume } from '../../testing/objects.ts';
import { listedRollout, makeRollout, makeRolloutHost } from '../../testing/rollouts.ts';
import { runCli, startCli, until } from '../../testing/run-cli.ts';

const listed = <Item>(items: Item[], index = 9) => ({ items, index, stale: false });

const activity = (kind: string, work?: string) => ({ kind, work, message: 'is busy', wayOut: 'wait' });
const snapshot = (id: string, state: string, ofHost: string) =>
  snapshotViewSchema.parse({
    kind: 'snapshot',
    id,
    name: id,
    purpose: 'user',
    state,
    vm: 'db',
    project: 'default',
    volumes: [],
    atMs: EPOCH_MS,
    consistency: null,
    pausedMs: null,
    note: null,
    failure: null,
    hosts: [{ host: 'n2', state: ofHost, reachable: true, problem: null }],
  });
const job = (name: string, type: string, state: string) =>
  jobViewSchema.parse({
    kind: 'backup',
    name,
    type,
    state,
    index: 3,
    hostId: 1,
    host: 'n1',
    vm: 'db',
    target: 'vault',
    bytes: 0,
    starts: 1,
    createdAtMs: EPOCH_MS,
    modifiedIndex: 3,
  });
const image = (name: string, state: string, isWhole: boolean, message = '') =>
  imageViewSchema.parse({
    kind: 'image',
    name,
    project: 'default',
    id: 'i3-0',
    state,
    message,
    source: 'upload',
    content: null,
    neededBy: [],
    createdAtMs: EPOCH_MS,
    modifiedIndex: 3,
    hosts: [{ host: 'n2', pool: 'default', isWhole, reachable: true, progress: null, problem: null }],
  });

/** A cluster that has objects of every kind, and no work. */
async function idle(t: Test): Promise<ApiDouble> {
  const api = await ApiDouble.start(t);
  return api
    .on('listVms', () => listed([makeVm(), makeVm({ name: 'off', power: 'stopped', phase: 'stopped' })]))
    .on('listHosts', () => listed([makeHost(), makeHost({ name: 'n9', membership: 'lost' })]))
    .on('listSets', () => listed([makeSet({ state: 'settled' })]))
    .on('listFollows', () => listed([]))
    .on('listVolumes', () => listed([makeVolume()]))
    .on('listSnapshots', () => listed([snapshot('s1', 'ready', 'whole')]))
    .on('listImages', () => listed([image('old', 'ready', true), image('gone', 'lost', false)]))
    .on('listBackupJobs', () => listed([job('j1', 'backup', 'done')]))
    .on('listRollouts', () => listed([listedRollout(makeRollout([], { state: 'paused' }))]));
}

t.test('every kind of work is listed, and nothing else', async (t) => {
  const api = await idle(t);
  const ctl = (...words: string[]) => runCli(['work', ...words, '--socket', api.socket]);
  t.same(await ctl(), { code: 0, stdout: 'no work is under way\n', stderr: '' });
  const hosts = [makeRolloutHost({ hostId: 1, step: 'switching' }), makeRolloutHost({ hostId: 2, step: 'unchanged' })];
  const drain = { mode: 'drain', parallel: 4, index: 5, startedAtMs: EPOCH_MS, total: 2 } as const;
  api.on('listRollouts', () => listed([listedRollout(makeRollout(hosts))]));
  api.on('listHosts', () => listed([makeHost({ drain, vms: 2 }), makeHost({ name: 'n2', membership: 'joining' })]));
  api.on('listBackupJobs', () => listed([job('j2', 'backup', 'running'), job('j3', 'restore', 'waiting')]));
  api.on('listSets', () => listed([makeSet({ name: 'pool', state: 'working', waitsFor: 'pool-1 starts' })]));
  api.on('listVms', () =>
    listed([
      makeVm({ name: 'a', phase: 'building' }),
      makeVm({ name: 'b', power: 'stopped' }),
      makeVm({
        name: 'c',
        activities: [activity('backup'), { ...activity('stream', 'moving'), detail: 'to n2', progress: 'live' }],
      }),
      makeVm({ name: 'd', activities: [activity('deletion', 'deleting')] }),
      makeVm({ name: 'e', activities: [activity('update', 'updating')] }),
      makeVm({ name: 'f', activities: [activity('update', 'updating')], phase: 'starting' }),
      makeVm({ name: 'g', activities: [activity('adoption')] }),
    ]),
  );
  api.on('listVolumes', () =>
    listed([
      makeVolume({ state: 'moving', sizeMib: 4, move: { to: 'n2', copiedBytes: 1_048_576, problem: null } }),
      makeVolume({ uid: 'v2', restoring: { snapshot: 's1', problem: null } }),
      makeVolume({ uid: 'v3', growing: { problem: 'the pool is full' } }),
    ]),
  );
  api.on('listSnapshots', () => listed([snapshot('s2', 'pending', 'taking'), snapshot('s3', 'ready', 'copying')]));
  api.on('listImages', () => listed([image('a', 'pending', false, 'converting on n2'), image('b', 'ready', false)]));
  const rows = (await ctl('list')).stdout.trimEnd().split('\n');
  t.same(
    rows.map((row) => row.split(/ {2,}/).toSpliced(3, 1).join(' | ')),
    [
      'OBJECT | WORK | HOST | DETAIL',
      'rollout/r12 | rollout | - | 1 of 2',
      'host/n1 | draining | n1 | 2 VMs left',
      'host/n2 | joining | n2',
      'backup/j2 | backup | n1 | of db',
      'backup/j3 | restore | n1 | of db, queued',
      'image/a | adding | n2 | converting on n2',
      'image/b | copying | n2',
      'vmset/pool | updating | - | pool-1 starts',
      'vm/a | building | n1',
      'vm/b | stopping | n1',
      'vm/c | moving | n1 | to n2, live',
      'vm/d | deleting | n1',
      'vm/e | updating | n1',
      'vm/f | starting | n1',
      'volume/v1 | moving | n1 | to n2, 25%',
      'volume/v2 | restoring | n1',
      'volume/v3 | growing | n1 | the pool is full',
      'snapshot/s2 | snapshot | n2 | of db',
      'snapshot/s3 | replicating | n2 | of db',
    ],
  );
  const { items, ...mark } = JSON.parse((await ctl('--json')).stdout);
  t.same(mark, { index: 9, stale: false });
  t.same(items[1], { kind: 'host', name: 'n1', work: 'draining', host: 'n1', detail: '2 VMs left', sinceMs: EPOCH_MS });
});

t.test('following tells what begins and ends, without the kinds that are refused', async (t) => {
  const api = await idle(t);
  api.on('listHosts', () => Promise.reject(new N3xError(ERROR_CODES.forbidden, 'no')));
  api.on('listRollouts', () => Promise.reject(new N3xError(ERROR_CODES.forbidden, 'no')));
  const interrupt = new AbortController();
  const run = startCli(['work', '-f', '--socket', api.socket], { interrupted: interrupt.signal });
  await until(() => api.watchers === 1);
  t.same(String(api.seen('watch')[0]?.query['kinds']).split(',').sort(), [
    'backup',
    'follow',
    'image',
    'snapshot',
    'vm',
    'vmset',
    'volume',
  ]);
  for (const [index, vm, line] of [
    [10, makeVm({ phase: 'starting' }), '  vm/web: starting on n1\n'],
    [11, makeVm(), '  vm/web: starting has ended\n'],
  ] as const) {
    api.on('listVms', () => listed([vm], index));
    api.tell({ type: 'removed', index, kind: 'vm', name: 'other' });
    await until(() => run.output().stdout.endsWith(line));
  }
  interrupt.abort();
  t.match(await run.result, { code: 130, stderr: /^$/ });
  t.equal(api.seen('listHosts').length, 1);
});
