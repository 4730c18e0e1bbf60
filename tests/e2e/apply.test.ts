/** A cluster in files, with three real daemons and a real guest. */
import { mkdir, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { runCli } from '@n3x/cli/testing/run-cli';
import t from 'tap';
import { Cluster } from './cluster.ts';

const cluster = await Cluster.create(3);
t.teardown(() => cluster.destroy());
const n1 = cluster.host(0);
const n2 = cluster.host(1);
const cwd = cluster.directory;
const ctl = (line: string, host = n1) => runCli(['--socket', host.socket, ...line.split(' ')], { cwd });
const write = (name: string, text: string | Buffer) => writeFile(join(cwd, name), text);
const vm = (name: string, more = '') =>
  `kind: vm\nname: ${name}\npower: stopped\nspec:\n  source: { kind: inline }\n${more}`;

await cluster.form();

t.test('a directory of 200 objects, twice', async (t) => {
  await mkdir(join(cwd, 'cluster/vms'), { recursive: true });
  await write('cluster/README.md', '# not: [yaml');
  await write(
    'cluster/base.json',
    JSON.stringify([{ collection: 'all' }, { kind: 'project', name: 'shop' }], null, '\t'),
  );
  await write('cluster/lan.yml', 'kind: network\nname: lan\nspec: { ipv4: { subnet: 10.9.0.0/24 } }');
  for (let n = 0; n < 198; n++) await write(`cluster/vms/${n}.yaml`, vm(`shop.vm${n}`));
  t.match(await ctl('diff -f cluster'), { code: 11, stdout: /200 to create/ });
  const first = JSON.parse((await ctl('apply -f cluster -o json', n2)).stdout);
  t.equal(first.changed, true);
  t.match(JSON.parse((await ctl('apply -f cluster -o json')).stdout), { changed: false });
  t.match(await ctl('diff -f cluster'), { code: 0, stdout: /^collection all: 200 unchanged/ });
  t.match((await ctl('vm show shop.vm7')).stdout, /Collection:? +all/);
  t.match((await ctl('audit -o wide')).stdout, /vm\.apply +all .*vmCreate:shop\.vm7,/);
});

t.test('a change by hand is drift', async (t) => {
  await ctl('vm update shop.vm7 --memory 1G');
  const { code, stdout } = await ctl('diff -f cluster');
  t.equal(code, 11);
  t.match(stdout, /^~ vm shop.vm7 \(drift.*\n +spec.memoryMib: 1024 -> 512\n/);
  t.match(await ctl('apply -f cluster'), { code: 0, stdout: /1 changed, 199 unchanged/ });
});

t.test('an export applies without a change', async (t) => {
  for (const flags of ['', ' -o json --defaults', ' --collection all']) {
    await write('out.yaml', (await ctl(`export${flags}`)).stdout);
    t.match(await ctl('diff -f out.yaml --prune'), { code: 0, stdout: /200 unchanged/ }, flags);
  }
});

t.test('of two people at the same time, one is refused whole', async (t) => {
  const lines: string[] = [];
  for (const who of ['a', 'b']) {
    await write(`${who}.yaml`, [vm(`${who}1`), vm(`${who}2`)].join('---\n'));
    const { id } = JSON.parse((await ctl(`diff -f cluster -f ${who}.yaml -o json`)).stdout);
    lines.push(`apply -f cluster -f ${who}.yaml --plan ${id}`);
  }
  const results = await Promise.all(lines.map((line, at) => ctl(line, cluster.host(at))));
  t.strictSame(results.map(({ code }) => code).sort(), [0, 4]);
  t.equal((await ctl('vm list -q --project default')).stdout, results[0]?.code === 0 ? 'a1\na2\n' : 'b1\nb2\n');
});

t.test('only --prune deletes', async (t) => {
  await rm(join(cwd, 'cluster/vms'), { recursive: true });
  t.match(await ctl('apply -f cluster'), { code: 0, stdout: /200 in no file/ });
  await write('none.yaml', 'collection: all');
  t.match(await ctl('apply -f none.yaml --prune'), { code: 2, stderr: /deletes everything/ });
  t.match(await ctl('apply -f none.yaml --prune --yes'), { code: 0, stdout: /202 deleted/ });
});

t.test('files as people save them', async (t) => {
  const module =
    '  source:\n    kind: inline\n    modules:\n      - kind: text\n        name: m\n        text: |\n          {\n          }\n';
  const clean = `collection: c\n---\nkind: vm\nname: web\nspec:\n${module}`;
  const diff = async (text: string | Buffer) => {
    await write('f.yaml', text);
    return await ctl('diff -f f.yaml');
  };
  const expected = await diff(clean);
  t.equal(expected.code, 11);
  for (const text of [
    `\ufeff${clean}`,
    clean.replaceAll('\n', '\r\n'),
    Buffer.from(`\ufeff${clean}`, 'utf16le'),
    `---\n${clean}---\n# end\n`,
  ]) {
    t.strictSame(await diff(text), expected);
  }
  const wrong = [
    [clean.replace('  source', '\tsource'), /:6: .* tab/],
    [`${clean}  vcpus: 2\n`, /:14: spec.vcpus: unknown field, did you mean "vcpu"/],
    [`${clean}  memoryMib: 1G\n`, /:14: spec.memoryMib: must be a/],
    [`${clean}---\n${vm('web')}`, /:16: the name web is already used at f.yaml:4/],
    [`${clean}${vm('db')}`, /:14: this key appears twice/],
    [`${clean}---\ncollection: d\n`, /:15: names collection d, but f.yaml:1 names c/],
    [clean.replace('kind: vm', 'kind: VM'), /:3: kind: must be one of/],
    [clean.replace('---\n', ''), /:1: "collection" needs its own document/],
    ['# nothing\n', / is empty/],
  ] as const;
  for (const [text, line] of wrong) {
    t.match(await diff(text), { code: 2, stderr: new RegExp(`^n3xctl: f.yaml${line.source}.*\\n$`) });
  }
  t.match(await diff(`${clean}  placement: { host: n9 }\n`), { code: 7, stderr: /f.yaml:4: .* host n9/ });
});

t.test('--wait follows a guest, and reports an update that fails', async (t) => {
  const guest = (modules: object[]) => {
    const spec = { source: { kind: 'inline', modules }, memoryMib: 128 };
    return write('g.json', JSON.stringify([{ collection: 'g' }, { kind: 'vm', name: 'web', spec }]));
  };
  await guest([]);
  t.match(await ctl('apply -f g.json --wait'), { code: 0, stdout: /will be placed on n/ });
  t.match(await n1.json(['vm', 'show', 'web']), { phase: 'running' });
  await guest([{ kind: 'text', name: 'bad.nix', text: 'throw "no"' }]);
  t.match(await ctl('apply -f g.json --wait'), { code: 1, stderr: /vm web: / });
});
