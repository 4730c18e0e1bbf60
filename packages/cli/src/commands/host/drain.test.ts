import type { DrainView } from '@n3x/core/api/move-routes';
import { DRAIN_DEADLINE_MAX_SECONDS, DRAIN_PARALLEL_MAX } from '@n3x/core/model/host/drain';
import t from 'tap';
import { ApiDouble } from '../../testing/api-double.ts';
import { EPOCH_MS, makeHost } from '../../testing/objects.ts';
import { runCli } from '../../testing/run-cli.ts';

const DRAIN = { mode: 'drain', parallel: 4, index: 7, startedAtMs: EPOCH_MS, total: 3 } as const;

function view(change: Partial<DrainView> = {}): DrainView {
  return {
    host: 'n1',
    drain: DRAIN,
    moved: 1,
    moving: 1,
    waiting: 0,
    stuck: 1,
    index: 9,
    stale: false,
    volumes: [],
    vms: [
      { name: 'db', state: 'stuck', to: null, text: 'has volumes, and their data is on its host' },
      { name: 'web', state: 'moving', to: 'n2', text: 'runs on until n2 has built it' },
    ],
    ...change,
  };
}

async function double(t: Parameters<typeof ApiDouble.start>[0], views: readonly DrainView[]) {
  const api = await ApiDouble.start(t);
  const left = [...views];
  api.on('drainHost', () => ({ changed: true, index: 8 }));
  api.on('getDrain', () => (left.length > 1 ? left.shift() : left[0]) ?? view());
  return { api, ctl: (...args: string[]) => runCli([...args, '--socket', api.socket]) };
}

t.test('a drain is waited for until the host is empty', async (t) => {
  const { api, ctl } = await double(t, [
    view(),
    view({ drain: { ...DRAIN, outcome: 'drained', message: 'is empty' }, moved: 3, moving: 0, stuck: 0, vms: [] }),
  ]);
  const done = await ctl('host', 'drain', 'n1', '--parallel', '2', '--deadline', '10m');
  t.match(done, {
    code: 0,
    stderr: '',
    stdout: /^host n1: drained \(3 VMs moved\).*\n$/,
  });
  t.same(api.seen('drainHost')[0]?.body, { mode: 'drain', parallel: 2, deadlineSeconds: 600 });
  const left = view({
    drain: { ...DRAIN, outcome: 'drained', message: 'is empty' },
    vms: [],
    volumes: ['v4-0', 'v5-0'],
  });
  api.on('getDrain', () => left);
  t.match((await ctl('host', 'drain', 'n1')).stdout, /\n2 .*\(v4-0, v5-0\).*n3xctl volume move\n$/);
  api.on('getDrain', () => ({ ...left, volumes: [] }));
  t.equal((await ctl('host', 'evacuate', 'n1', '-q')).stdout, 'n1\n');
  t.same(api.seen('drainHost').at(-1)?.body, { mode: 'evacuate' });
  t.match(JSON.parse((await ctl('host', 'drain', 'n1', '-o', 'json')).stdout), { host: 'n1', changed: true });
});

t.test('a VM that has left and does not start fails the drain', async (t) => {
  const text = 'does not start on n3 (StartFailed: no hypervisor)';
  const vms = [{ name: 'web', state: 'stuck', to: 'n3', text, hasLeft: true } as const];
  const { ctl } = await double(t, [view({ drain: { ...DRAIN, outcome: 'stuck', left: 0 }, moving: 0, moved: 2, vms })]);
  t.match(await ctl('host', 'drain', 'n1'), {
    code: 7,
    stderr:
      /^ {2}web: does not start on n3 .*\nn3xctl: host n1 is not drained: VM web .*\nhint: .*n3xctl vm migrate web/,
  });
});

t.test('what stays is named with its reason', async (t) => {
  const stuck = view({
    drain: { ...DRAIN, outcome: 'stuck', message: 'x' },
    moving: 0,
    moved: 2,
    vms: view().vms.slice(0, 1),
  });
  const { ctl } = await double(t, [stuck]);
  const ended = await ctl('host', 'drain', 'n1');
  t.equal(ended.code, 7);
  t.match(
    ended.stderr,
    /^ {2}db: has volumes, .*\nn3xctl: host n1 is not empty: .* 2 of 3 moved, 1 stuck\nhint: .*n3xctl host undrain n1.*\n$/,
  );
  const late = await double(t, [view({ drain: { ...DRAIN, outcome: 'expired', message: 'x' } })]);
  t.match(await late.ctl('host', 'drain', 'n1', '--deadline', '1s'), {
    code: 7,
    stderr: /\nn3xctl: host n1 is not empty: the deadline passed, 1 of 3 moved, 1 moving, 1 stuck\n/,
  });
  const ended2 = await double(t, [view({ drain: null })]);
  t.match(await ended2.ctl('host', 'drain', 'n1'), {
    code: 4,
    stderr: /^n3xctl: .*drain of host n1/,
  });
  const slow = await double(t, [view()]);
  t.match(await slow.ctl('host', 'drain', 'n1', '--timeout', '1500ms'), {
    code: 6,
    stderr: /^n3xctl: .*1.5 s.* host n1 \(1 of 3 moved, 1 moving, 1 stuck\)\nhint: .*n3xctl host show n1/,
  });
});

t.test('a drain may be begun and left to the cluster', async (t) => {
  const { ctl } = await double(t, [view()]);
  const begun = await ctl('host', 'drain', 'n1', '--no-wait');
  t.match(
    begun.stdout,
    /^host n1: drain begun \(1 of 3 moved, 1 moving, 1 stuck\)\nVM +STATE +TO +WHY\ndb +stuck +- +has volumes/,
  );
  const wrong: [string[], RegExp][] = [
    [['--parallel', '0'], /^n3xctl: --parallel: "0" is not a whole number from 1 to 256\n$/],
    [['--parallel', String(DRAIN_PARALLEL_MAX + 1)], /is not a whole number from 1 to 256\n$/],
    [
      ['--deadline', `${DRAIN_DEADLINE_MAX_SECONDS + 1}s`],
      /^n3xctl: --deadline: "604801s" is out of range: 1s to 7d\n$/,
    ],
    [['--deadline', 'soon'], /^n3xctl: --deadline: "soon" is not a duration/],
    [['--stale'], /^n3xctl: --stale /],
  ];
  for (const [args, text] of wrong) t.match(await ctl('host', 'drain', 'n1', ...args), { code: 2, stderr: text });
});

t.test('a host shows that it is drained, and takes VMs again', async (t) => {
  const api = await ApiDouble.start(t);
  const ctl = (...args: string[]) => runCli([...args, '--socket', api.socket]);
  const outcomes = [undefined, 'drained', 'stuck', 'expired'] as const;
  const hosts = outcomes.map((outcome, at) =>
    makeHost({
      name: `n${at}`,
      vms: 1,
      drain: { ...DRAIN, ...(outcome === undefined ? {} : { outcome, message: 'so' }) },
    }),
  );
  api.on('listHosts', () => ({ items: hosts, index: 9, stale: false }));
  const { stdout } = await ctl('host', 'list');
  t.match(stdout, /n0 +draining 2\/3[\s\S]*n1 +drained [\s\S]*n2 +stuck 2\/3[\s\S]*n3 +expired 2\/3/);
  api.on('getHost', () => hosts[2] ?? makeHost());
  api.on('getDrain', () => view());
  t.match(
    (await ctl('host', 'show', 'n2')).stdout,
    /Drain: +stuck, 2 of 3 moved, at most 4 at a time, for \w+\nDrain says: +so\n[\s\S]*\nVM +STATE +TO +WHY\ndb +stuck/,
  );
  let changed = true;
  api.on('undrainHost', () => ({ changed, index: 9 }));
  t.equal((await ctl('host', 'undrain', 'n1')).stdout, 'host n1: undrained\n');
  changed = false;
  t.equal((await ctl('host', 'undrain', 'n1')).stdout, 'host n1: unchanged\n');
});

t.test('an evacuation says that VMs wait for their grace, and takes the word that the host is off', async (t) => {
  const vms = [{ name: 'db', state: 'waiting' as const, to: null, text: 'may still run', inGrace: true as const }];
  const { api, ctl } = await double(t, [view({ vms })]);
  t.match(await ctl('host', 'drain', 'n1', '--host-is-off'), { code: 2 });
  t.match((await ctl('host', 'evacuate', 'n1', '--no-wait')).stdout, /1 may still run there .*--host-is-off/);
  await ctl('host', 'evacuate', 'n1', '--no-wait', '--host-is-off');
  t.same(
    api.seen('drainHost').map(({ body }) => body),
    [{ mode: 'evacuate' }, { mode: 'evacuate', hostIsOff: true }],
  );
});
