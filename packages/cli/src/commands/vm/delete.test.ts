import { PassThrough } from 'node:stream';
import { ERROR_CODES } from '@n3x/core/base/errors';
import t, { type Test } from 'tap';
import { ApiDouble, apiError } from '../../testing/api-double.ts';
import { makeVm } from '../../testing/objects.ts';
import { runCli, startCli, until } from '../../testing/run-cli.ts';

const volumes = [
  { name: 'data', sizeMib: 20_480 },
  { name: 'old', sizeMib: 1024, keep: true },
];

/** A cluster with a VM that has data, and others that have none. */
async function cluster(t: Test): Promise<ApiDouble> {
  const api = await ApiDouble.start(t);
  const missing = () => {
    throw apiError(ERROR_CODES.notFound, 'VM nope does not exist');
  };
  api.on('getVm', ({ params: { name = '' } }) => {
    if (name === 'nope') return missing();
    return makeVm(name === 'db' ? { name, spec: { source: { kind: 'inline', volumes } } } : { name });
  });
  return api.on('getSet', missing).on('deleteVm', () => ({ changed: true, index: 12 }));
}

/** Deletes at a terminal, and types `answer` once it asks. */
async function atTerminal(api: ApiDouble, args: readonly string[], answer: string) {
  const stdin = Object.assign(new PassThrough(), { isTTY: true });
  const run = startCli(['vm', 'delete', ...args, '--socket', api.socket], { stdin, stderrIsTerminal: true });
  await until(() => / to continue: /.test(run.output().stderr));
  stdin.end(answer);
  return run.result;
}

t.test('at a terminal it asks before data is deleted, and names it', async (t) => {
  const api = await cluster(t);
  const no = await atTerminal(api, ['db'], 'yes\n');
  t.equal(no.code, 2);
  t.match(no.stderr, /data \(20G\)/);
  t.notMatch(no.stderr, /old/, 'this one is kept anyway');
  t.equal(api.seen('deleteVm').length, 0);
  const yes = await atTerminal(api, ['db'], 'db\n');
  t.equal(yes.code, 0);
  t.match(yes.stdout, /^vm db: delete requested, .*data \(20G\)\n$/);
});

t.test('the time limit counts from the answer', async (t) => {
  const api = await cluster(t);
  const stdin = Object.assign(new PassThrough(), { isTTY: true });
  const args = ['vm', 'delete', 'db', '--timeout', '1m', '--socket', api.socket];
  const run = startCli(args, { stdin, stderrIsTerminal: true });
  await until(() => / to continue: /.test(run.output().stderr));
  const now = performance.now.bind(performance);
  t.capture(performance, 'now', () => now() + 3_600_000);
  stdin.end('db\n');
  t.match(await run.result, { code: 0, stdout: /^vm db: delete requested/ });
});

t.test('Ctrl-C at the question is an interrupt', async (t) => {
  const api = await cluster(t);
  t.match(await atTerminal(api, ['db'], '\x03'), { code: 130, stderr: /\nn3xctl: nothing was changed/ });
  t.equal(api.seen('deleteVm').length, 0);
});

t.test('a backup is asked about too', async (t) => {
  const api = await cluster(t);
  const stdin = Object.assign(new PassThrough(), { isTTY: true });
  stdin.end('no\n');
  const { result } = startCli(['backup', 'rm', '3f9a01c2', '--socket', api.socket], { stdin, stderrIsTerminal: true });
  t.match(await result, { code: 2, stderr: /you did not type 3f9a01c2/ });
});

t.test('it does not announce the end of a volume that the cluster keeps', async (t) => {
  const api = await cluster(t);
  const data = { name: 'data', sizeMib: 20_480 };
  const kept = { ...data, uid: 'v9-0', fsType: 'ext4', pool: 'default', created: true, writer: 1, keep: true } as const;
  api.on('getVm', () => ({
    ...makeVm({ name: 'db', spec: { source: { kind: 'inline', volumes: [data] } } }),
    volumes: [kept],
  }));
  const { stdout } = await runCli(['vm', 'delete', 'db', '--socket', api.socket]);
  t.equal(stdout, 'vm db: delete requested\n');
});

t.test('it asks once for all of them', async (t) => {
  const api = await cluster(t);
  const { code, stdout, stderr } = await atTerminal(api, ['web', 'db', 'nope'], 'yes\n');
  t.equal(stderr.match(/ to continue: /g)?.length, 1);
  t.match(stdout, /^vm web: delete requested\nvm db: delete requested, /);
  t.equal(code, 3, 'one does not exist');
  t.same(
    api.seen('deleteVm').map(({ params }) => params['name']),
    ['web', 'db'],
  );
});

t.test('it does not ask without need, nor scripts', async (t) => {
  const api = await cluster(t);
  const terminal = () => ({ stdin: Object.assign(new PassThrough(), { isTTY: true }) });
  for (const args of [['web'], ['db', '--yes'], ['db', '--keep-volumes']]) {
    const result = await runCli(['vm', 'delete', ...args, '--socket', api.socket], terminal());
    t.match(result, { code: 0, stderr: '' }, args.join(' '));
  }
  t.match(await runCli(['vm', 'delete', 'db', '--socket', api.socket]), { code: 0, stderr: '' });
});
