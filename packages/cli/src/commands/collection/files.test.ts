/** Objects that are missing by accident would be pruned. */
import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { declarationSchema } from '@n3x/core/api/collection-routes';
import t from 'tap';
import { ApiDouble, scratchDirectory } from '../../testing/api-double.ts';
import { runCli } from '../../testing/run-cli.ts';

t.test('a directory loses no file', async (t) => {
  const cwd = scratchDirectory(t);
  writeFileSync(join(cwd, 'notes.yaml'), '# later\n');
  symlinkSync('gone', join(cwd, 'result-1-man'));
  mkdirSync(join(cwd, 'result-cache'));
  writeFileSync(join(cwd, 'result-cache/vms.json'), '');
  const env = { N3X_SOCKET: join(cwd, 'none') };
  t.match(await runCli(['apply', '-f', '.', '--prune'], { cwd, env }), { code: 2, stderr: /vms.json is empty/ });
});

t.test('a part of a collection does not get its name', async (t) => {
  const items = ['web', 'shop.db'].map((name) => ({
    collection: 'cluster',
    object: declarationSchema.parse({ kind: 'vm', name, spec: { source: { kind: 'inline' } } }),
  }));
  const api = (await ApiDouble.start(t)).on('exportObjects', ({ query }) => ({
    index: 1,
    stale: false,
    items: query.project === undefined ? items : items.slice(0, 1),
  }));
  const exported = () => runCli(['export', '--project', 'default'], { env: { N3X_SOCKET: api.socket } });
  t.match(await exported(), { stdout: /^kind: vm/, stderr: /only a part of collection cluster/ });
  items.pop();
  t.match(await exported(), { stdout: /^collection: cluster/ });
});
