/** The verbs that stand between a user and lost data. */
import { ERROR_CODES } from '@n3x/core/base/errors';
import t from 'tap';
import { ApiDouble, apiError } from '../../testing/api-double.ts';
import { makeSet, makeVm } from '../../testing/objects.ts';
import { runCli } from '../../testing/run-cli.ts';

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
