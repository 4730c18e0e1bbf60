import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import t from 'tap';
import { ApiDouble, apiError } from '../../testing/api-double.ts';
import { makeSet, makeVm } from '../../testing/objects.ts';
import { runCli } from '../../testing/run-cli.ts';

t.test('start, stop, restart and delete without waiting', async (t) => {
  const api = await ApiDouble.start(t);
  const answer = { vm: makeVm(), changed: true, index: 12 };
  api.on('startVm', () => ({ ...answer, changed: false }));
  api.on('stopVm', () => ({ ...answer, vm: makeVm({ power: 'stopped', phase: 'stopping' }) }));
  api.on('restartVm', () => answer);
  api.on('getVm', () => makeVm()).on('deleteVm', () => ({ changed: true, index: 12 }));
  const outputs = [];
  for (const verb of ['start', 'stop', 'restart', 'delete']) {
    const result = await runCli(['vm', verb, 'web', '--socket', api.socket]);
    t.equal(result.code, 0, result.stderr);
    outputs.push(result.stdout);
  }
  t.same(outputs, [
    'vm web: unchanged (running on n1)\n',
    'vm web: stop requested (stopping on n1)\n',
    'vm web: restart requested (running on n1)\n',
    'vm web: delete requested\n',
  ]);
  t.ok(api.requests.every(({ params }) => params['name'] === 'web'));
  t.ok(api.requests.every(({ operation, requestId }) => operation === 'getVm' || requestId !== undefined));
  const json = await runCli(['vm', 'delete', 'web', '-o', 'json', '--socket', api.socket]);
  t.same(JSON.parse(json.stdout), { name: 'web', changed: true, index: 12 });
  const quiet = await runCli(['vm', 'start', 'web', '-q', '--socket', api.socket]);
  t.equal(quiet.stdout, 'web\n');
});

t.test('a VM that is not there', async (t) => {
  const api = await ApiDouble.start(t);
  const none = ['startVm', 'stopVm', 'restartVm', 'deleteVm', 'getVm'] as const;
  for (const operation of [...none, 'startSet', 'stopSet', 'restartSet', 'getSet'] as const) {
    api.on(operation, () => {
      throw apiError(ERROR_CODES.notFound, 'VM nope does not exist');
    });
  }
  for (const verb of ['start', 'stop', 'restart', 'delete']) {
    for (const flags of [[], ['--wait']]) {
      const result = await runCli(['vm', verb, 'nope', ...flags, '--socket', api.socket]);
      t.same(result, { code: 3, stdout: '', stderr: 'n3xctl: VM nope does not exist\n' }, verb);
    }
  }
});

t.test('the same verbs of a set', async (t) => {
  const api = await ApiDouble.start(t);
  for (const operation of ['startVm', 'stopVm', 'restartVm', 'deleteVm', 'getVm'] as const) {
    api.on(operation, () => {
      throw apiError(ERROR_CODES.notFound, 'VM web does not exist');
    });
  }
  const stopped = makeSet({ power: 'stopped', state: 'stopped', ready: 0, waitsFor: '' });
  api.on('startSet', () => ({ set: makeSet(), changed: true, index: 12 }));
  api.on('stopSet', () => ({ set: makeSet({ power: 'stopped' }), changed: true, index: 12 }));
  api.on('restartSet', () => {
    throw apiError(ERROR_CODES.refused, 'the set web is stopped: start it with `n3xctl vm start web`');
  });
  api.on('getSet', () => stopped);
  api.on('deleteSet', () => ({ changed: true, index: 12 }));
  const run = (...args: string[]) => runCli(['vm', ...args, '--socket', api.socket]);
  t.match((await run('start', 'web')).stdout, /^set web: start requested \(1 of 2 ready, /);
  t.match((await run('stop', 'web', '--wait')).stdout, /^set web: stopped \(0 of 2 ready, [^:]*\)\n$/);
  t.match(await run('restart', 'web'), {
    code: 7,
    stderr: /^n3xctl: the set web is stopped: start it with `n3xctl vm start web`\n/,
  });
  t.equal((await run('delete', 'web', '--keep-volumes')).stdout, 'set web: delete requested\n');
  t.same(api.requests.at(-1)?.query, { keepVolumes: 'true' });
});

t.test('several VMs: each is reported, and one that fails does not stop the others', async (t) => {
  const api = await ApiDouble.start(t);
  const missing = () => {
    throw apiError(ERROR_CODES.notFound, 'VM nope does not exist');
  };
  api.on('startSet', missing).on('startVm', ({ params: { name = '' } }) => {
    if (name === 'nope') return missing();
    if (name === 'big') throw apiError(ERROR_CODES.refused, 'project default has no room for VM big');
    return { vm: makeVm({ name }), changed: true, index: 12 };
  });
  const start = (...args: string[]) => runCli(['vm', 'start', ...args, '--socket', api.socket]);
  const { code, stdout, stderr } = await start('web', 'nope', 'big', 'db', 'web');
  t.equal(code, 7, 'the highest code');
  t.match(stdout, /^vm web: .*\nvm db: .*\n$/);
  t.equal(stderr.split('\n').filter((line) => line.startsWith('n3xctl: ')).length, 2);
  t.equal(api.seen('startVm').length, 4, 'none twice');
  t.match(JSON.parse((await start('web', 'db', '-o', 'json')).stdout), {
    items: [{ vm: { name: 'web' }, changed: true }, { vm: { name: 'db' } }],
  });
  t.equal((await start('web', 'db', '-q')).stdout, 'web\ndb\n');
  t.equal((await start('web', 'db', '--project', 'shop')).code, 0);
  t.same(
    api
      .seen('startVm')
      .slice(-2)
      .map(({ params }) => params['name']),
    ['shop.web', 'shop.db'],
  );
});

t.test('with --wait it says what has happened', async (t) => {
  const api = await ApiDouble.start(t);
  const stopped = makeVm({ power: 'stopped', phase: 'stopped' });
  api.on('stopVm', () => ({ vm: makeVm({ power: 'stopped', phase: 'stopping' }), changed: true, index: 12 }));
  api.on('getVm', () => stopped);
  t.equal((await runCli(['vm', 'stop', 'web', '--wait', '--socket', api.socket])).stdout, 'vm web: stopped (on n1)\n');
  api.on('startVm', () => ({ vm: makeVm({ phase: 'starting' }), changed: true, index: 12 }));
  api.on('getVm', () => makeVm());
  const started = await runCli(['vm', 'start', 'web', '--wait', '--socket', api.socket]);
  t.equal(started.stdout, 'vm web: started (running on n1)\n');
});

t.test('only --force and reset ask for a kill, and only of single VMs', async (t) => {
  const api = await ApiDouble.start(t);
  const answer = () => ({ vm: makeVm(), changed: true, index: 12 });
  api.on('stopVm', answer).on('restartVm', answer);
  const run = (line: string) => runCli(['vm', ...line.split(' '), 'web', '--socket', api.socket]);
  for (const line of ['stop', 'stop --force', 'restart', 'reset']) await run(line);
  t.same(
    api.requests.map(({ operation, query }) => [operation, query]),
    [
      ['stopVm', {}],
      ['stopVm', { force: 'true' }],
      ['restartVm', {}],
      ['restartVm', { force: 'true' }],
    ],
  );
  const missing = () => {
    throw new N3xError(ERROR_CODES.notFound, 'VM web does not exist', { details: { kind: 'vm' } });
  };
  api
    .on('stopVm', missing)
    .on('getVm', missing)
    .on('getSet', () => makeSet());
  t.match((await run('stop --force')).stderr, 'web is a set: name one of its VMs');
});
