/** Objects that are missing by accident would be pruned. */
import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { declarationSchema } from '@n3x/core/api/collection-routes';
import t from 'tap';
import { ApiDouble, scratchDirectory } from '../../testing/api-double.ts';
import { runCli } from '../../testing/run-cli.ts';
import { documentsIn } from './documents.ts';

t.test('a directory loses no file', async (t) => {
  const cwd = scratchDirectory(t);
  writeFileSync(join(cwd, 'notes.yaml'), '# later\n');
  symlinkSync('gone', join(cwd, 'result-1-man'));
  mkdirSync(join(cwd, 'result-cache'));
  writeFileSync(join(cwd, 'result-cache/vms.json'), '');
  const env = { N3X_SOCKET: join(cwd, 'none') };
  t.match(await runCli(['apply', '-f', '.', '--prune'], { cwd, env }), { code: 2, stderr: /vms.json is empty/ });
});

t.test('a hidden value of an export is refused with its file and its VM', async (t) => {
  const cwd = scratchDirectory(t);
  const source = '{ kind: inline, modules: [{ kind: text, name: a.nix, text: (hidden) }] }';
  writeFileSync(join(cwd, 'all.yaml'), `collection: all\n---\nkind: vm\nname: db\nspec: { source: ${source} }\n`);
  t.match(await runCli(['apply', '-f', 'all.yaml'], { cwd, env: { N3X_SOCKET: join(cwd, 'none') } }), {
    code: 2,
    stderr: /all.yaml:4: db: spec.source.modules.text: \(hidden\) stands for/,
  });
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

t.test('a whole system gets its timeouts, and an export names those that differ', async (t) => {
  const spec = { source: { kind: 'inline', boot: {} }, readyTimeoutSeconds: 300, stopTimeoutSeconds: 60 };
  const objects = [
    { kind: 'vm', name: 'old', spec },
    { kind: 'vmset', name: 'new', replicas: 1, template: { ...spec, stopTimeoutSeconds: 480 } },
  ].map((one) => declarationSchema.parse(one));
  const api = await ApiDouble.start(t);
  let sent: unknown;
  api.on('exportObjects', () => ({
    index: 1,
    stale: false,
    items: objects.map((object) => ({ collection: 'all', object })),
  }));
  api.on('planCollection', ({ body }) => {
    sent = body;
    return { collection: 'all', id: '0'.repeat(14), index: 1, objects: [] };
  });
  const place = { cwd: scratchDirectory(t), env: { N3X_SOCKET: api.socket } };
  const { stdout } = await runCli(['export'], place);
  t.same(stdout.match(/\w+TimeoutSeconds.*/g), ['stopTimeoutSeconds: 60']);
  writeFileSync(join(place.cwd, 'all.yaml'), stdout);
  await runCli(['diff', '-f', 'all.yaml'], place);
  t.has(sent, { objects });
});

t.test('keys stay as written, and still merge', async (t) => {
  const [, merged] = documentsIn('a.yaml', '- &a { 1.10: a }\n- { <<: *a, 010: b }');
  t.strictSame(merged?.value, { '1.10': 'a', '010': 'b' });
});

t.test('-f takes several files, and a value of the wrong type gets advice', async (t) => {
  const cwd = scratchDirectory(t);
  const env = { N3X_SOCKET: join(cwd, 'none') };
  writeFileSync(join(cwd, 'a.yaml'), 'collection: a');
  for (const [field, stderr] of [
    ['labels: { rev: 1234 }', /b.yaml:1: .* put it in quotes/],
    ['disposable: yes', /true or false/],
    ['memoryMib: 2G', /or a unit/],
  ]) {
    writeFileSync(join(cwd, 'b.yaml'), `{ kind: vm, name: a, spec: { source: { kind: inline }, ${field} } }`);
    t.match(await runCli(['diff', '-f', 'a.yaml', 'b.yaml'], { cwd, env }), { code: 2, stderr });
  }
});

t.test('a refused file names its cause', async (t) => {
  const cwd = scratchDirectory(t);
  for (const [content, stderr] of [
    [Buffer.from('collection: a\n---\nname: Grüße', 'latin1'), /a.yaml: line 3 is not UTF-8/],
    [Buffer.from('# Grüße\nkind: x', 'latin1'), /a.yaml:2: kind/],
    ['```yaml\ncollection: a\n```', /a.yaml:1: .*code fence/],
    ['// old\n[\n{ "collection": "a" }\n]', /a.yaml:1: .*remove the comment/],
    ['# mine\n[[vm]]\nname = "a"', /a.yaml:2: this looks like TOML/],
    ['collection:\u00a0a', /a.yaml:1: .*no-break space/],
    ['{ kind: vm, name: a, spec: { memory: 1G } }', /did you mean "memoryMib"/],
    ['{ kind: vm, name: a, spec: { cores: 2 } }', /did you mean "vcpu"/],
  ] as const) {
    writeFileSync(join(cwd, 'a.yaml'), content);
    t.match(await runCli(['diff', '-f', 'a.yaml'], { cwd, env: { N3X_SOCKET: join(cwd, 'none') } }), {
      code: 2,
      stderr,
    });
  }
});
