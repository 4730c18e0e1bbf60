/** `--wait` of the verbs that return immediately by default and have no other test for it. */
import { ERROR_CODES } from '@n3x/core/base/errors';
import t from 'tap';
import { ApiDouble, apiError } from '../testing/api-double.ts';
import { makeHost, makeVm, makeVolume } from '../testing/objects.ts';
import { makeRollout, makeRolloutHost } from '../testing/rollouts.ts';
import { runCli } from '../testing/run-cli.ts';

const CHANGED = { changed: true, index: 10 };
const ctl = (api: ApiDouble, line: string) => runCli([...line.split(' '), '--socket', api.socket]);

/** Answers with the objects in turn, and then that there is none. */
function thenGone<T>(...objects: T[]): () => T {
  return () => {
    const next = objects.shift();
    if (next === undefined) throw apiError(ERROR_CODES.notFound, 'it does not exist');
    return next;
  };
}

t.test('a deletion waits until the object is gone', async (t) => {
  const api = await ApiDouble.start(t);
  const kept = makeVolume({ vm: null, state: 'kept' });
  api.on('deleteVolume', () => CHANGED).on('getVolume', thenGone(kept, { ...kept, state: 'deleting' }));
  t.match(await ctl(api, 'volume rm v1 -y --wait'), { code: 0, stdout: 'volume v1: deleted\n' });
  t.equal(api.seen('getVolume').length, 3);
  api.on('leaveCluster', () => CHANGED).on('getHost', () => makeHost({ membership: 'leaving' }));
  t.match(await ctl(api, 'cluster leave n1'), { code: 0, stdout: 'host n1: leaves the cluster\n' });
  t.match(await ctl(api, 'cluster leave n1 --wait --timeout 1s'), { code: 6, stderr: /host n1 to be gone/ });
  api.on('getHost', thenGone(makeHost({ membership: 'leaving' })));
  t.match(await ctl(api, 'cluster leave n1 --wait'), { code: 0, stdout: 'host n1: has left the cluster\n' });
});

t.test('a rebalance waits for its moves, and fails with one', async (t) => {
  const api = await ApiDouble.start(t);
  const vm = makeVm();
  const move = {
    name: 'web',
    uid: vm.uid,
    epoch: vm.assignment?.epoch ?? 0,
    from: 'n1',
    to: 'n2',
    targetId: 2,
    gain: 1,
  };
  api.on('planRebalance', () => ({ moves: [move], considered: 1, index: 9, stale: false }));
  api.on('rebalanceCluster', () => ({ ...CHANGED, moved: 1, left: 0, reason: null }));
  const moved = { assignment: { hostId: 2, epoch: 99 } };
  api.on(
    'getVm',
    thenGone(makeVm({ ...moved, phase: 'starting' }), makeVm({ ...moved, phase: 'starting' }), makeVm(moved)),
  );
  t.match(await ctl(api, 'cluster rebalance --wait'), { code: 0, stdout: /1 VM moved\n$/ });
  t.equal(api.seen('getVm').length, 3);
  api.on('getVm', () => makeVm({ ...moved, phase: 'failed' }));
  t.match(await ctl(api, 'cluster rebalance --wait'), { code: 1, stderr: /vm web failed/ });
});

t.test('a plan with --no-wait returns while its hosts build', async (t) => {
  const api = await ApiDouble.start(t);
  const rollout = makeRollout([makeRolloutHost({ hostId: 1, step: 'building' })], { state: 'planned' });
  api.on('createRollout', () => ({ ...CHANGED, rollout }));
  t.match(await ctl(api, 'rollout plan --flake github:me/infra --no-wait'), {
    code: 0,
    stdout: /r12: planned; its hosts/,
  });
  t.same(
    api.requests.map(({ operation }) => operation),
    ['createRollout'],
  );
});
