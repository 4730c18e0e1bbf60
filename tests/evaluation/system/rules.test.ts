/** The evaluation finds what it promises to find. Real Nix evaluates here, but with tiny flakes in place of nixpkgs. */
import { spawnSync } from 'node:child_process';
import { chmodSync, mkdirSync, mkdtempSync, realpathSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import t from 'tap';
import { type Item, runItem } from '../item.ts';
import { nixBlocks, unmarkedNix } from '../markdown.ts';
import { nixString, type Setup } from '../nix.ts';
import { changed, fingerprints, remember } from '../record.ts';
import { Store } from '../store.ts';
import { evaluateSystem } from '../systems.ts';

const directory = realpathSync(mkdtempSync(join(tmpdir(), 'n3x-rules-')));
t.teardown(() => {
  spawnSync('chmod', ['-R', 'u+w', directory]);
  rmSync(directory, { recursive: true });
});

function write(path: string, text: string): string {
  mkdirSync(dirname(join(directory, path)), { recursive: true });
  writeFileSync(join(directory, path), text);
  return join(directory, path);
}

const nixpkgs = dirname(write('nixpkgs/flake.nix', '{ outputs = _: { lib = { }; folder = ./.; }; }'));
const microvm = dirname(write('microvm/flake.nix', '{ outputs = _: { }; }'));
write('nixpkgs/pkgs/top-level/all-packages.nix', '');
write('microvm/nixos-modules/microvm/default.nix', '');
const setup: Setup = {
  program: 'nix-instantiate',
  directory,
  store: new Store(join(directory, 'store')),
  flakes: { nixpkgs, microvm, n3x: microvm },
};

const make = (name: string, attributes = '') =>
  `(derivation { name = "${name}"; system = "x86_64-linux"; builder = "/bin/sh"; ${attributes} })`;
const outcomeOf = (run: Item['run'], more: Partial<Item> = {}) =>
  runItem(setup, { name: 'item', sources: [], run, ...more });
const faultsOf = async (expression: string) =>
  (await outcomeOf(async (nix) => void (await nix.evaluate(expression)))).faults;

t.test('errors and warnings fail an item, unless it expects the warning', async (t) => {
  t.same(await faultsOf('1'), []);
  t.match(await faultsOf('throw "broken"'), [/broken/]);
  const run: Item['run'] = async (nix) => void (await nix.evaluate('builtins.trace "old" (builtins.trace "odd" 1)'));
  t.strictSame(await outcomeOf(run, { expectedWarnings: [{ pattern: /old/, reason: 'not ours' }] }), {
    faults: ['trace: odd'],
    notes: ['not ours'],
  });
});

t.test('an expression sees its files and the flakes, and nothing else of the machine', async (t) => {
  const text = 'a "b" \\ $' + '{c}';
  const flake = `{ outputs = { self, nixpkgs }: { text = ${nixString(text)}; lib = nixpkgs.lib; }; }`;
  const { faults } = await outcomeOf(async (nix) => {
    const value = await nix.evaluate('{ inherit (callFlake ./own) text lib; }', { 'own/flake.nix': flake });
    t.strictSame(value, { text, lib: {} });
  });
  t.same(faults, []);
  t.match(await faultsOf(`builtins.readFile ${nixString(write('outside', ''))}`), [/forbidden/]);
});

t.test('a variable that is too long for Linux fails an item, also in a dependency', async (t) => {
  const faults = (bytes: number, more = '') => {
    const long = make('long', `v = "(\\"\\n${'x'.repeat(bytes - 'v=("\n'.length)}"; ${more}`);
    return faultsOf(`${make('top', `needs = ${long};`)}.drvPath`);
  };
  t.same(await faults(131_071), []);
  t.match(await faults(131_072), [/-long\.drv: v has 131072 bytes/]);
  t.same(await faults(131_072, '__structuredAttrs = true;'), []);
  t.same(await faults(131_072, 'passAsFile = [ "v" ];'), []);
});

t.test("a guest has neither nixpkgs's source nor a QEMU of its own, and n3xd accepts a host's settings", async (t) => {
  const faults = async (config: string) => {
    const system = `{ pkgs.qemu_test = ${make('qemu')}; pkgs.qemu_kvm = ${make('qemu-kvm')}; config = { ${config} }; }`;
    return (await outcomeOf(async (nix) => void (await evaluateSystem(nix, system)))).faults;
  };
  const guest = (qemu: string, disk: string) => {
    const script = `run = "\${${make(qemu)}}/bin/qemu-system-x86_64"; disk = ${make('disk', `files = ${disk};`)};`;
    return faults(`microvm.declaredRunner = ${make('microvm-run', script)};`);
  };
  t.same(await guest('qemu', '""'), []);
  t.match(await guest('changed-qemu', '""'), [/would have to compile \S+-changed-qemu/]);
  t.match(await guest('qemu', 'nixpkgs.outPath'), [/has the source of nixpkgs/]);
  t.match(await guest('qemu', 'nixpkgs.folder'), [/has the source of nixpkgs/]);
  const host = (settings: string) =>
    faults(`system.build.toplevel = ${make('host')}; services.n3x = { enable = true; settings.${settings}; };`);
  t.same(await host('role = "agent"'), []);
  t.match(await host('rolle = "agent"'), [/n3xd refuses the settings.*rolle/s]);
});

t.test('an item is due when its sources, its text or the lock file have changed, or when it has failed', async (t) => {
  const files = ['flake.lock', 'a/code.nix', 'a/code.test.ts', 'b.nix'];
  for (const file of files) write(`tree/${file}`, '1');
  const record = join(directory, 'passed.json');
  const run = async () => undefined;
  const now = (text = '') => {
    const items = [
      { name: 'a', sources: ['a/'], run },
      { name: 'b', sources: ['b.nix'], text, run },
    ];
    return fingerprints(items, join(directory, 'tree'), files);
  };
  t.same(changed(now(), record), ['a', 'b']);
  const changes = { 'a/code.test.ts': [], 'a/code.nix': ['a'], 'flake.lock': ['a', 'b'] };
  for (const [file, due] of Object.entries(changes)) {
    for (const name of ['a', 'b']) remember(now(), name, true, record);
    t.same(changed(now('other'), record), ['b']);
    write(`tree/${file}`, '2');
    t.same(changed(now(), record), due, file);
  }
  remember(now(), 'a', true, record);
  remember(now(), 'a', false, record);
  t.same(changed(now(), record), ['a', 'b']);
  t.throws(() => fingerprints([{ name: 'c', sources: ['gone/'], run }], directory, files), { message: /gone\// });
});

t.test('examples are found in Markdown, and so is Nix that is not marked', async (t) => {
  const fenced = (language: string, text: string) => `\`\`\`${language}\n${text}\n\`\`\`\n`;
  const blocks = [fenced('nix', 'a = 1;'), fenced('toml', 'b = {'), fenced('', 'c = 3;'), '    d.e = {\n    f = "g"\n'];
  t.same(nixBlocks(blocks.join('\n')), ['a = 1;\n']);
  t.same(unmarkedNix(blocks.join('\n')), ['    c = 3;', '    d.e = {']);
});

t.test('the command refuses wrong input with one line', async (t) => {
  const old = write('old/nix-instantiate', '#!/bin/sh\necho "nix-instantiate (Nix) 2.17.1"\n');
  chmodSync(old, 0o755);
  const both = ['--nixpkgs', nixpkgs, '--microvm', microvm];
  const refusals: [string[], RegExp][] = [
    [[], /name a checkout of nixpkgs with --nixpkgs/],
    [['--nixpkgs', microvm], /is not nixpkgs/],
    [[...both, 'pakage'], /no item has 'pakage'/],
    [[...both, '--nix', dirname(old)], /is Nix 2\.17\.1, and nixpkgs needs Nix 2\.18/],
  ];
  for (const [args, line] of refusals) {
    const options = { encoding: 'utf8', env: { PATH: process.env['PATH'] } } as const;
    const { status, stderr } = spawnSync(process.execPath, [join(import.meta.dirname, '../run.ts'), ...args], options);
    t.match({ status, lines: stderr.split('\n').length, stderr }, { status: 2, lines: 2, stderr: line });
  }
});
