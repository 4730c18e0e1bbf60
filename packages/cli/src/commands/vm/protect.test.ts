/** The verbs that stand between a user and lost data. */
import { PassThrough } from 'node:stream';
import { ERROR_CODES } from '@n3x/core/base/errors';
import t from 'tap';
import { ApiDouble, apiError } from '../../testing/api-double.ts';
import { makeSet, makeVm } from '../../testing/objects.ts';
import { runCli, startCli, until } from '../../testing/run-cli.ts';

t.test('protect and unprotect take several VMs, and show says it', async (t) => {
  const api = await ApiDouble.start(t);
  const vm = { ...makeVm({ name: 'db' }), protected: true } as const;
  api.on('protectVm', ({ params }) => ({ vm, changed: params['name'] === 'db', index: 12 }));
  api.on('unprotectVm', () => ({ vm: makeVm({ name: 'db' }), changed: true, index: 13 })).on('getVm', () => vm);
  const run = async (...args: string[]) => (await runCli(['vm', ...args, '--socket', api.socket])).stdout;
  t.equal(
    await run('protect', 'db', 'web'),
    'vm db: protected against deletion\nvm web: unchanged, protected against deletion\n',
  );
  t.match(await run('show', 'db'), /Protected: +against deletion, until `n3xctl vm unprotect db`/);
  t.equal(await run('unprotect', 'db'), 'vm db: not protected\n');
});

t.test('a set cannot be protected as a whole', async (t) => {
  const api = await ApiDouble.start(t);
  const missing = () => {
    throw apiError(ERROR_CODES.notFound, 'VM web does not exist', { kind: 'vm', name: 'web' });
  };
  api.on('protectVm', missing).on('getVm', missing);
  api.on('getSet', () => makeSet());
  t.match(await runCli(['vm', 'protect', 'web', '--socket', api.socket]), { code: 2, stderr: /such as web-0/ });
});

t.test('scaling asks on a terminal before volumes are deleted, and tells a script', async (t) => {
  const api = await ApiDouble.start(t);
  const set = makeSet({ template: { source: { kind: 'inline', volumes: [{ name: 'data', sizeMib: 1024 }] } } });
  api.on('getSet', () => set).on('scaleSet', () => ({ set, changed: true, index: 12 }));
  const args = (replicas: string) => ['vm', 'scale', 'web', '--replicas', replicas, '--socket', api.socket];
  const terminal = () => ({ stdin: Object.assign(new PassThrough(), { isTTY: true }), stderrIsTerminal: true });
  const answering = async (answer: string) => {
    const options = terminal();
    const run = startCli(args('1'), options);
    await until(() => / to continue: /.test(run.output().stderr));
    options.stdin.end(answer);
    return run.result;
  };
  t.match(await answering('no\n'), { code: 2, stderr: /their data: web-1, with volume data \(1G\)/ });
  t.equal(api.seen('scaleSet').length, 0);
  t.match(await answering('web\n'), { code: 0 });
  t.same(api.requests.at(-1)?.body, { replicas: 1, ifGeneration: 4 });
  for (const quiet of [args('3'), [...args('1'), '--yes']]) t.same((await runCli(quiet, terminal())).stderr, '');
  t.match(await runCli(args('0')), { code: 0, stderr: /note: this deletes web-0, web-1, with volume data/ });
});
