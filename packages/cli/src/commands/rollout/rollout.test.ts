import type { RolloutDetail } from '@n3x/core/api/rollout-routes';
import { ERROR_CODES } from '@n3x/core/base/errors';
import t from 'tap';
import { ApiDouble, apiError } from '../../testing/api-double.ts';
import { makeRolloutHost as host, listedRollout, makeRollout } from '../../testing/rollouts.ts';
import { runCli } from '../../testing/run-cli.ts';

const NEW = ['--flake', 'github:me/infra'];

/** A cluster whose rollout goes through these states, one with each look. */
async function double(t: Parameters<typeof ApiDouble.start>[0], states: readonly [RolloutDetail, ...RolloutDetail[]]) {
  const api = await ApiDouble.start(t);
  const left = [...states];
  const [first] = states;
  const answer = () => ({ rollout: first, changed: true, index: 12 });
  api.on('createRollout', answer).on('startRollout', answer).on('abortRollout', answer);
  api.on('getRollout', () => ({ ...((left.length > 1 ? left.shift() : left[0]) ?? first), index: 13, stale: false }));
  api.on('listRollouts', () => ({ items: states.slice(0, 1).map(listedRollout), index: 13, stale: false }));
  return { api, ctl: (...args: string[]) => runCli(['rollout', ...args, '--socket', api.socket]) };
}

t.test('a plan says what would happen to each host, and how to start it', async (t) => {
  const building = [1, 2, 3].map((hostId) => host({ hostId, step: 'building' }));
  const reboots = { way: 'reboot', changes: 'needs a reboot: kernel 6.12 -> 6.18; units: nginx.service' } as const;
  const ready = [host({ hostId: 1 }), host({ hostId: 2 }), host({ hostId: 3, ...reboots, waitsFor: 'n3 votes' })];
  const { api, ctl } = await double(t, [
    makeRollout(building, { state: 'planned' }),
    makeRollout(ready, { state: 'planned' }),
  ]);
  const planned = await ctl('plan', ...NEW, '--select', 'role=edge', '--max-unavailable', '25%', 'n1', 'n2', 'n3');
  t.match(api.seen('createRollout')[0]?.body, {
    plan: true,
    hosts: ['n1', 'n2', 'n3'],
    select: { role: 'edge' },
    maxUnavailable: '25%',
  });
  t.match(planned, { code: 0, stderr: '' });
  t.match(planned.stdout, /^HOST +STEP +HOW +FROM +TO +WHY\nn1 +ready +live +25\.11\.1 \(1zzzzzz\) +25\.11\.2 /);
  t.match(planned.stdout, /\nn3 +ready .*reboot .* n3 votes\n/);
  t.match(
    planned.stdout,
    /\nn1, n2:\n {2}nginx 1\.0 -> 1\.2\n\nn3:\n {2}needs a reboot: kernel .*\n {2}units: nginx\.service\n/,
  );
  t.match(planned.stdout, /\nFirst: +n1\n30s later: +n2, n3, at most 1 host at a time\n/);
  t.match(planned.stdout, /\nStart it: +n3xctl rollout start r12\nDrop it: +n3xctl rollout abort r12\n$/);
  t.equal(api.seen('abortRollout').length, 0);
  t.match((await ctl('plan', ...NEW, '-o', 'wide')).stdout, /\/nix\/store\/2z+-nixos-system-n1-25\.11\.2/);
  t.equal((await ctl('plan', ...NEW, '-q')).stdout, 'r12\n');
});

t.test('a plan without anything to start is dropped', async (t) => {
  const same = [host({ hostId: 1, step: 'unchanged' })];
  const { api, ctl } = await double(t, [makeRollout(same, { state: 'planned' })]);
  t.match(await ctl('plan', ...NEW), { code: 0, stdout: /\nnothing to start: the plan was dropped\n$/ });
  t.match(api.seen('abortRollout')[0]?.params, { name: 'r12' });
  const begun = await double(t, [makeRollout([host({ hostId: 1, step: 'switching' })])]);
  await begun.ctl('plan', ...NEW);
  t.equal(begun.api.seen('abortRollout').length, 0, 'somebody has started it');
  const failed = host({ hostId: 2, step: 'failed', message: 'attribute n2 is missing' });
  const other = await double(t, [makeRollout([host({ hostId: 1 }), failed], { state: 'planned' })]);
  t.match(await other.ctl('plan', ...NEW), {
    code: 1,
    stdout: /n2 +failed .*attribute n2 is missing\n[\s\S]*Start it:/,
    stderr: 'n3xctl: no new system for n2: nothing was changed there\n',
  });
});

t.test('a rollout is followed until it is over', async (t) => {
  const start = [host({ hostId: 1 }), host({ hostId: 2 })] as const;
  const updated = (hostId: number) => host({ hostId, step: 'updated' });
  const states = [
    makeRollout(start),
    makeRollout([updated(1), start[1]], { waitsFor: 'n1 is in the soak time' }),
    makeRollout([updated(1), updated(2)], { state: 'done', message: '2 updated', modifiedIndex: 15 }),
  ] as const;
  const { api, ctl } = await double(t, states);
  const done = await ctl('start', ...NEW, '--wait');
  t.match(done, { code: 0, stderr: '', stdout: /^rollout r12: done \(2 hosts: 2 updated\)\nHOST .*\nn1 +updated/ });
  t.match(api.seen('createRollout')[0]?.body, { plan: false, action: 'switch' });
  const watched = await (await double(t, states)).ctl('status', '--watch');
  t.match(watched, { code: 0, stderr: '' });
  t.match(
    watched.stdout.replaceAll(/^\S+ {2}/gm, ''),
    /^rollout r12: running \(2 hosts: 2 ready\)\nn1: ready\nn2: ready\nn1: updated\nrollout r12: done .*\nn2: updated\n$/,
  );
  const { socket } = (await double(t, states)).api;
  const terminal = await runCli(['rollout', 'status', '--watch', '--socket', socket], { stderrIsTerminal: true });
  t.match(terminal.stderr, /r12: running, 1 updated, 1 ready; n1 is in the soak time \(\d+s\)/);
  t.ok(terminal.stderr.endsWith('\r\u001b[K'), 'the line of progress is gone');
  const lines = (await (await double(t, states)).ctl('status', '--watch', '-o', 'json')).stdout.trim().split('\n');
  t.same(
    lines.map((line) => JSON.parse(line).state),
    ['running', 'running', 'done'],
  );
});

t.test('the exit code tells failure from success', async (t) => {
  const went = host({ hostId: 1, step: 'returned', message: 'nginx.service is not active' });
  const paused = makeRollout([went, host({ hostId: 2 })], { state: 'paused', message: 'n1 failed' });
  t.match(await (await double(t, [paused])).ctl('start', ...NEW, '--wait'), {
    code: 1,
    stderr: 'n3xctl: rollout r12 is paused: n1 failed\n',
  });
  const ended = makeRollout([went, host({ hostId: 2, step: 'updated' })], { state: 'done' });
  t.match(await (await double(t, [ended])).ctl('status', 'r12', '--watch'), {
    code: 1,
    stderr: 'n3xctl: rollout r12 is over, and 1 host did not take the new system\n',
  });
  const skipped = makeRollout([host({ hostId: 1, step: 'skipped' })], { state: 'done' });
  t.equal((await (await double(t, [skipped])).ctl('start', ...NEW, '--wait')).code, 0, 'as --offline skip says');
  const aborted = makeRollout([went], { state: 'aborted', message: '1 returned' });
  const running = makeRollout([host({ hostId: 1 })]);
  t.match(await (await double(t, [running, aborted])).ctl('start', ...NEW, '--wait'), {
    code: 1,
    stderr: 'n3xctl: rollout r12 was aborted: 1 returned\n',
  });
  const returning = makeRollout([host({ hostId: 1, back: true })], { state: 'returning' });
  t.equal((await (await double(t, [returning, aborted])).ctl('status', '--watch')).code, 0, 'as the abort asked');
  const kept = makeRollout([host({ hostId: 1, back: true, step: 'updated' })], { state: 'aborted' });
  t.match(await (await double(t, [returning, kept])).ctl('status', '--watch'), {
    code: 1,
    stderr: /and 1 host did not roll back\n$/,
  });
  t.match(await (await double(t, [running])).ctl('start', ...NEW, '--wait', '--timeout', '1s'), {
    code: 6,
    stderr: /after 1 s, waiting for rollout r12 \(running, 1 ready\)\nhint: .*n3xctl rollout status r12\n$/,
  });
});

t.test('resume and abort can wait as start can', async (t) => {
  const going = makeRollout([host({ hostId: 1 })]);
  const done = makeRollout([host({ hostId: 1, step: 'updated' })], { state: 'done' });
  const resumed = await double(t, [going, done]);
  resumed.api.on('resumeRollout', () => ({ rollout: going, changed: true, index: 14 }));
  t.match(await resumed.ctl('resume', 'r12', '--wait'), { code: 0, stdout: /^rollout r12: done [\s\S]*\nn1 +updated/ });
  const returning = makeRollout([host({ hostId: 1, back: true })], { state: 'returning' });
  const stayed = makeRollout([host({ hostId: 1, back: true, step: 'updated' })], { state: 'aborted' });
  const aborted = await double(t, [returning, stayed]);
  aborted.api.on('abortRollout', () => ({ rollout: returning, changed: true, index: 14 }));
  t.match(await aborted.ctl('abort', 'r12', '--rollback', '--wait'), {
    code: 1,
    stderr: /and 1 host did not roll back\n$/,
  });
});

t.test('without a name a command means the only rollout that fits', async (t) => {
  const plan = makeRollout([host({ hostId: 1 })], { state: 'planned', waitsFor: 'a user has to start it' });
  const { api, ctl } = await double(t, [plan]);
  t.match(await ctl('start'), { code: 0, stdout: /^rollout r12: started \(1 host: 1 ready\)/ });
  t.match(api.seen('startRollout')[0]?.params, { name: 'r12' });
  t.match(await ctl('start', 'r12', '--canary', '2'), { code: 2, stderr: /starts as it was planned.*--flake REF\n/ });
  t.match(await ctl('start', 'n1', 'n2'), { code: 2 });
  t.match(await ctl('abort', '--rollback'), { code: 0, stdout: /^rollout r12: aborted, its hosts roll back / });
  t.same(api.seen('abortRollout')[0]?.body, { rollback: true });
  const change = { rollout: plan, changed: false, index: 14 };
  api.on('pauseRollout', () => change).on('resumeRollout', () => change);
  t.match(await ctl('pause'), { code: 0, stdout: /^rollout r12: unchanged / });
  t.match(await ctl('resume', 'r12'), { code: 0, stdout: /^rollout r12: unchanged / });
  const shown = await ctl('status');
  t.match(shown.stdout, /^Name: +r12\nState: +planned\nWaits for: +a user has to start it\n/);
  t.match(shown.stdout, /\nPace: +1 host first, at most 1 host at a time, soak time 30s\n[\s\S]*\nHOST +STEP/);
  t.match(JSON.parse((await ctl('status', '-o', 'json')).stdout), { name: 'r12', hosts: [{ host: 'n1' }] });
  const items = ['a', 'b'].map((name) => listedRollout({ ...plan, name }));
  api.on('listRollouts', () => ({ items, index: 13, stale: false }));
  t.match(await ctl('abort'), { code: 2, stderr: /^n3xctl: name one of the rollouts that are under way: a, b\n/ });
  const over = items.map((one) => ({ ...one, state: 'done' as const, finishedAtMs: one.createdAtMs + 90_000 }));
  api.on('listRollouts', () => ({ items: over, index: 13, stale: false }));
  t.match(await ctl('pause'), { code: 2, stderr: /^n3xctl: no rollout is under way\nhint: .*rollout list/ });
  await ctl('status');
  t.match(api.seen('getRollout').at(-1)?.params, { name: 'b' }, 'the last one');
  t.match(
    (await ctl('list')).stdout,
    /^NAME +STATE +HOSTS +AGE +TOOK +ACTION +WAITS FOR\na +done +1 ready +\w+ +90s +switch to github:me\/infra/,
  );
});

t.test('the revision that the hosts build is shown', async (t) => {
  const commit = '4'.repeat(40);
  const locked = `github:me/infra/${commit}?dir=nix&narHash=sha256-x%3D`;
  const plan = makeRollout([host({ hostId: 1 })], { state: 'planned', locked });
  const { ctl } = await double(t, [plan]);
  const shown = new RegExp(`\\nRevision: +github:me/infra/${commit}\\?dir=nix\\n`);
  t.match((await ctl('status')).stdout, shown);
  t.match((await ctl('plan', ...NEW)).stdout, shown);
  const archive = makeRollout([host({ hostId: 1 })], { locked: 'https://a.example/x.tar.gz?narHash=sha256-x%3D' });
  t.match((await (await double(t, [archive])).ctl('status')).stdout, /\nRevision: +https:.*\?narHash=sha256-x%3D\n/);
  const named = makeRollout([host({ hostId: 1 })], { locked: 'github:me/infra' });
  t.notMatch((await (await double(t, [named])).ctl('status')).stdout, /Revision/);
});

t.test('a refusal is one line', async (t) => {
  const { api, ctl } = await double(t, [makeRollout([host({ hostId: 1 })])]);
  const message =
    'rolloutCreate needs command format 3, but format 2 is in force: install this n3x version on n2 first';
  api.on('createRollout', () => {
    throw apiError(ERROR_CODES.version, message);
  });
  t.match(await ctl('start', ...NEW), { code: 1, stdout: '', stderr: `n3xctl: ${message}\n` });
  t.match(await ctl('start', ...NEW, '--reboot-only'), {
    code: 2,
    stderr: /'--reboot-only' cannot be used with option/,
  });
  t.equal((await ctl('plan')).code, 2);
});
