import { chmodSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { ERROR_CODES } from '@n3x/core/base/errors';
import t from 'tap';
import { ApiDouble, apiError, scratchDirectory } from '../../testing/api-double.ts';
import { EPOCH_MS, makeSet, makeVm } from '../../testing/objects.ts';
import { runCli } from '../../testing/run-cli.ts';

const template = { source: { kind: 'inline' } } as const;

const inline = makeVm({
  generation: 3,
  spec: {
    source: { kind: 'inline', interfaces: [{ type: 'user' }], forwards: [{ guestPort: 80 }] },
    vcpu: 2,
    labels: { a: 'b' },
  },
});

t.test('vm update changes what is named and leaves the rest', async (t) => {
  const api = await ApiDouble.start(t);
  api.on('getVm', () => inline);
  api.on('updateVm', () => ({ vm: inline, changed: true, index: 12 }));
  const run = (...flags: string[]) => runCli(['vm', 'update', 'web', ...flags, '--socket', api.socket]);
  const { stdout } = await run('--memory', '2G', '--forward', '81', '--zone', 'b');
  t.equal(stdout, 'vm web: update requested (running on n1)\n');
  t.match(api.requests.at(-1)?.body, {
    ifGeneration: 3,
    rebuild: false,
    spec: {
      vcpu: 2,
      memoryMib: 2048,
      labels: { a: 'b' },
      placement: { requireLabels: { zone: 'b' } },
      source: { interfaces: [{ type: 'user' }], forwards: [{ guestPort: 81 }] },
    },
  });
  const cared = { health: { failures: 5, successes: 1 }, restart: { policy: 'on-failure', maxRestarts: 3 } };
  api.on('getVm', () => makeVm({ generation: 3, spec: { ...template, ...cared } }));
  await run('--restart-unhealthy', '1s', '--health-successes', '2');
  t.match(api.requests.at(-1)?.body, {
    spec: {
      health: { failures: 5, successes: 2 },
      restart: { policy: 'on-failure', maxRestarts: 3, unhealthySeconds: 1 },
    },
  });
  api.on('getVm', () => inline);
  await run('--rebuild');
  t.match(api.requests.at(-1)?.body, { rebuild: true });
  t.match(await run('--max-unavailable', '2'), { code: 2, stderr: /are for sets, and web is a VM/ });
  t.match(await run('--memory', '1M'), { code: 2, stderr: /--memory.* at least 16/ });
});

t.test('a change is made again on what somebody else has changed meanwhile', async (t) => {
  const api = await ApiDouble.start(t);
  let reads = 0;
  api.on('getVm', () => ({ ...inline, generation: 3 + reads++ }));
  api.on('updateVm', ({ body }) => {
    if (JSON.stringify(body).includes('"ifGeneration":4')) return { vm: inline, changed: true, index: 12 };
    throw apiError(ERROR_CODES.conflict, 'VM web has changed', { ifGeneration: 3 });
  });
  t.equal((await runCli(['vm', 'update', 'web', '--memory', '2G', '--socket', api.socket])).code, 0);
  t.equal(reads, 2);
});

t.test('vm edit takes what comes back from the editor, and keeps what is no spec', async (t) => {
  const api = await ApiDouble.start(t);
  const editor = join(scratchDirectory(t), 'editor.sh');
  const edit = (script: string) => {
    writeFileSync(editor, `#!/bin/sh\n${script}\n`);
    chmodSync(editor, 0o755);
    return runCli(['vm', 'edit', 'web', '--socket', api.socket], { env: { EDITOR: editor } });
  };
  api.on('getVm', () => inline);
  api.on('updateVm', () => ({ vm: inline, changed: true, index: 12 }));
  t.equal((await edit('sed -i "s/^vcpu: 2/vcpu: 4/" "$1"')).code, 0);
  t.match(api.requests.at(-1)?.body, { ifGeneration: 3, spec: { vcpu: 4 } });
  const invalid = await edit('echo "vcpu: many" > "$1"');
  t.match(invalid, { code: 2, stderr: /your text is in \// });
  const kept = /your text is in (\S+)/.exec(invalid.stderr)?.[1] ?? '';
  t.equal(readFileSync(kept, 'utf8'), 'vcpu: many\n');
  rmSync(dirname(kept), { recursive: true });
  t.match(await edit('exit 3'), { stderr: /nothing was changed.* 3/ });
  const without = await runCli(['vm', 'edit', 'web', '--socket', api.socket]);
  t.match(without, { code: 2, stderr: /EDITOR/ });
});

t.test('the verbs take sets where there is no such VM', async (t) => {
  const api = await ApiDouble.start(t);
  api.on('getVm', () => {
    throw apiError(ERROR_CODES.notFound, 'VM web does not exist');
  });
  api.on('getSet', () => makeSet());
  api.on('listSets', () => ({ items: [makeSet()], index: 9, stale: true }));
  api.on('listVms', () => ({ items: [], index: 9, stale: true }));
  for (const operation of ['updateSet', 'scaleSet', 'rollbackSet', 'createSet'] as const) {
    api.on(operation, () => ({ set: makeSet(), changed: true, index: 12 }));
  }
  const run = (...args: string[]) => runCli(['vm', ...args, '--socket', api.socket]);
  const line = '(1 of 2 ready, 1 at revision 2): web-1 has to get ready first\n';
  t.equal(
    (await run('update', 'web', '--vcpu', '2', '--max-unavailable', '2')).stdout,
    `set web: update requested ${line}`,
  );
  t.match(api.requests.at(-1)?.body, { template: { vcpu: 2 }, maxUnavailable: 2, ifGeneration: 4 });
  t.equal((await run('scale', 'web', '--count', '5')).stdout, `set web: scale requested ${line}`);
  t.match(api.requests.at(-1)?.body, { replicas: 5 });
  await run('rollback', 'web', '--to', '1');
  t.match(api.requests.at(-1)?.body, { to: 1 });
  t.match(
    (await run('show', 'web')).stdout,
    /State: +working\nWaits for: +web-1 has(?:.|\n)*web-0 +running +n1 +1 \(old\) +yes/,
  );
  t.match(await run('show', 'web', '--stale'), { code: 0, stdout: /State: +working/, stderr: /^stale: as of index 9/ });
  t.match((await run('sets')).stdout, /web +working +1\/2 +1\/2 +2/);
  t.match((await run('history', 'web')).stdout, /1 +\S+ +ready +inline \(qemu\)(?:.|\n)*2 \(current\) +\S+ +pending/);
  await run('create', 'web', '--memory', '1G', '--count', '2', '--on-failure', 'pause');
  t.match(api.requests.at(-1)?.body, {
    name: 'web',
    replicas: 2,
    maxUnavailable: 1,
    onFailure: 'pause',
    template: { memoryMib: 1024 },
  });
  await run('create', 'web', '--memory', '1G', '--count', '2', '--no-start');
  t.match(api.requests.at(-1)?.body, { power: 'stopped' });
  t.match(await run('create', 'web', '--memory', '1G', '--max-unavailable', '2'), {
    code: 2,
    stderr: /give --count too/,
  });
});

t.test('--wait tells of a set whose update has failed, and of a VM that went back', async (t) => {
  const api = await ApiDouble.start(t);
  api.on('getVm', () => {
    throw apiError(ERROR_CODES.notFound, 'VM web does not exist');
  });
  const failed = { number: 2, atMs: EPOCH_MS, template, outcome: 'failed', message: 'web-1: not ready' };
  api.on('getSet', () => makeSet({ current: 1, revisions: [{ ...failed, number: 1, outcome: 'ready' }, failed] }));
  api.on('updateSet', () => ({ set: makeSet(), changed: true, index: 12 }));
  const wait = ['--wait', '--timeout', '20s', '--socket', api.socket];
  const result = await runCli(['vm', 'update', 'web', '--vcpu', '2', ...wait]);
  t.match(result, { code: 1, stderr: /set web: revision 2 failed: web-1: not ready; .* revision 1/ });
});

t.test('vm update removes settings', async (t) => {
  const api = await ApiDouble.start(t);
  const before = makeVm({
    generation: 3,
    spec: {
      vcpu: 2,
      priority: 5,
      disposable: true,
      labels: { app: 'web', old: 'yes' },
      failover: 'stay',
      source: { kind: 'inline', interfaces: [{ type: 'user' }], forwards: [{ guestPort: 80 }] },
      placement: { host: 'n1', requireLabels: { zone: 'a', ssd: 'yes' }, near: ['app=db'], strategy: 'manual' },
      health: { failures: 5, successes: 4 },
    },
  });
  api.on('getVm', () => before).on('updateVm', () => ({ vm: before, changed: true, index: 12 }));
  const changed = async (...flags: string[]) => {
    const { code, stderr } = await runCli(['vm', 'update', 'web', ...flags, '--socket', api.socket]);
    t.equal(code, 0, stderr);
    const bodies = api.seen('updateVm').map(({ body }) => body as { readonly spec: typeof before.spec });
    const last = bodies.at(-1);
    if (last === undefined) throw new Error('nothing was sent');
    return last.spec;
  };
  const { host: _host, ...anywhere } = before.spec.placement;
  t.same((await changed('--host', 'any')).placement, anywhere);
  t.same((await changed('--zone', 'any')).placement.requireLabels, { ssd: 'yes' });
  t.same((await changed('--zone', 'b')).placement.requireLabels, { zone: 'b', ssd: 'yes' }, 'the other rule stays');
  t.same((await changed('--require', 'ssd-')).placement.requireLabels, { zone: 'a' });
  t.same((await changed('--require', 'none')).placement.requireLabels, {});
  t.same((await changed('--near', 'none', '--strategy', 'default')).placement, {
    host: 'n1',
    requireLabels: before.spec.placement.requireLabels,
  });
  t.same((await changed('--label', 'old-', '--label', 'env=test')).labels, { app: 'web', env: 'test' });
  t.same((await changed('--label', 'env=test')).labels, { env: 'test' }, 'without KEY- all are replaced');
  t.same((await changed('--label', 'none')).labels, {});
  t.match((await changed('--forward', 'none')).source, { forwards: { length: 0 }, interfaces: [{ type: 'user' }] });
  const rest = await changed(
    '--priority',
    'default',
    '--no-disposable',
    '--failover',
    'default',
    '--health-failures',
    'default',
  );
  t.same([rest.priority, rest.disposable, rest.failover], [undefined, undefined, undefined]);
  t.match(rest.health, { failures: 3, successes: 4 });
  const both = await runCli(['vm', 'update', 'web', '--forward', 'none', '--forward', '80', '--socket', api.socket]);
  t.match(both, { code: 2, stderr: /--forward/ });
});

t.test('a VM keeps its failover when the settings change that it came from', async (t) => {
  const api = await ApiDouble.start(t);
  const bound = makeVm({ spec: { source: { kind: 'inline' }, placement: { host: 'n1' } } });
  api.on('updateVm', () => ({ vm: bound, changed: true, index: 12 }));
  const update = async (vm: typeof bound, ...flags: string[]) => {
    api.on('getVm', () => vm);
    await runCli(['vm', 'update', 'web', ...flags, '--socket', api.socket]);
    const body = api.requests.at(-1)?.body as { readonly spec: typeof vm.spec } | undefined;
    return body?.spec.failover;
  };
  t.equal(await update(bound, '--host', 'any'), 'off');
  t.equal(await update(makeVm({ spec: { source: { kind: 'inline' } } }), '--host', 'n1'), 'restart');
  t.equal(await update({ ...bound, assignment: null, hostName: null }, '--host', 'any'), undefined);
  t.equal(await update(bound, '--host', 'any', '--failover', 'restart'), 'restart', 'the user may choose');
});

t.test('--disk changes only the size of the volume at /, and --volume leaves that one alone', async (t) => {
  const api = await ApiDouble.start(t);
  const root = { name: 'root', sizeMib: 1024, mountPoint: '/', pool: 'fast' };
  const data = { name: 'data', sizeMib: 64, mountPoint: '/data' };
  api.on('getVm', () => makeVm({ spec: { source: { kind: 'inline', volumes: [root, data] } } }));
  api.on('updateVm', () => ({ vm: inline, changed: true, index: 12 }));
  const run = (...flags: string[]) => runCli(['vm', 'update', 'web', ...flags, '--socket', api.socket]);
  await run('--disk', '2G');
  t.match(api.requests.at(-1)?.body, { spec: { source: { volumes: [{ ...root, sizeMib: 2048 }, data] } } });
  await run('--volume', 'data:64M:/srv');
  t.match(api.requests.at(-1)?.body, { spec: { source: { volumes: [root, { ...data, mountPoint: '/srv' }] } } });
  t.match(await run('--disk', 'none'), { code: 2, stderr: /removes no volume: .*volume detach web\/root/ });
  api.on('getVm', () => inline);
  t.match(await run('--disk', '20G'), { code: 2, stderr: /web has no disk.*n3xctl volume create web root:20G:\// });
});
