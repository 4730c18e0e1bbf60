import { lutimes, mkdir, readdir, readlink, rm, utimes, writeFile } from 'node:fs/promises';
import { basename, join } from 'node:path';
import type { Pin } from '@n3x/core/model/vm/built';
import type { DriverVm } from '@n3x/core/ports/driver';
import t, { type Test } from 'tap';
import { type Exec, exec } from '../base/exec.ts';
import { scratch } from '../base/test-scratch.ts';
import { inlineVm, NIX_CONFIG, TestHost, TINY_GUEST } from '../drivers/vm/test-host.ts';
import { storedSource } from './flake-lock.ts';
import { exactSources, type SourcesContext } from './guest-sources.ts';
import { Nix } from './nix-build.ts';
import { SourceStore } from './source-store.ts';

t.setTimeout(300_000);

const { signal } = new AbortController();

/** A host with the real Nix. `calls` counts its processes, and `asked` has the paths that it wanted from others. */
async function hostOf(t: Test) {
  const directory = await scratch(t);
  const seen = { calls: 0, asked: [] as string[] };
  const counted: Exec = (argv, options) => {
    seen.calls += 1;
    return exec(argv, options);
  };
  const context: SourcesContext = {
    layout: { directory: () => directory },
    nix: new Nix({ binary: 'nix', extraConfig: NIX_CONFIG, buildTimeoutMs: 60_000 }, counted),
    sources: new SourceStore(join(directory, 'roots')),
    nixpkgs: TINY_GUEST,
    microvm: TINY_GUEST,
    fetchPath: async (_vm, path) => {
      seen.asked.push(path);
      return false;
    },
  };
  /** A flake that no other test has. */
  const flake = async (name: string, text: string): Promise<string> => {
    await mkdir(join(directory, name), { recursive: true });
    await writeFile(join(directory, name, 'flake.nix'), `# ${directory} ${text}\n{ outputs = _: { }; }\n`);
    return `path:${join(directory, name)}`;
  };
  return { directory, seen, context, flake };
}

async function withModule(name: string, ref: string, pins?: readonly Pin[]): Promise<DriverVm> {
  const vm = await inlineVm(name);
  if (vm.spec.source.kind !== 'inline') throw new Error('it is described inline');
  const source = { ...vm.spec.source, modules: [{ kind: 'flake' as const, ref, attribute: 'default' }] };
  return { ...vm, spec: { ...vm.spec, source }, ...(pins === undefined ? {} : { pins }) };
}

t.test('known sources in the store start no process, and are rooted', async (t) => {
  const { directory, seen, context, flake } = await hostOf(t);
  const ref = await flake('a', 'one');
  const first = await exactSources(context, await withModule('web', ref), signal);
  for (const url of [first.nixpkgs, first.microvm, first.modules.get(ref)]) {
    t.match(url, /^path:\/nix\/store\/\w{32}-source\?narHash=sha256-/);
  }
  await flake('a', 'two');
  await rm(join(directory, 'roots'), { recursive: true });
  seen.calls = 0;
  t.same(await exactSources(context, await withModule('db', ref, first.pins), signal), first);
  t.same(seen, { calls: 0, asked: [] });
  for (const path of first.pins.map((pin) => storedSource(pin) ?? '')) {
    t.equal(await readlink(join(directory, 'roots/.sources', basename(path))), path);
  }
});

t.test('equal sources give equal text', async (t) => {
  const { directory, context, flake } = await hostOf(t);
  const a = await flake('a', 'one');
  const b = await flake('b', 'one');
  for (const path of ['b', 'b/flake.nix']) await utimes(join(directory, path), 1000, 1000);
  const urlOf = async (ref: string) =>
    (await exactSources(context, await withModule('x', ref), signal)).modules.get(ref);
  t.equal(await urlOf(a), await urlOf(b));
});

t.test('a missing source comes from another host or from its origin, or is reported as lost', async (t) => {
  const { directory, seen, context, flake } = await hostOf(t);
  const ref = await flake('a', 'one');
  const first = await exactSources(context, await withModule('web', ref), signal);
  const path = storedSource({ stored: first.modules.get(ref) }) ?? '';
  const collect = async () => t.match(await exec(['nix-store', '--delete', path], { timeoutMs: 60_000 }), { code: 0 });
  const vm = await withModule('web', ref, first.pins);

  await collect();
  t.same(await exactSources(context, vm, signal), first);
  t.same(seen.asked, [path], 'other hosts are asked first');

  await collect();
  await flake('a', 'two');
  const lost = { reason: 'SourceUnreachable', retriable: true };
  await t.rejects(exactSources(context, vm, signal), {
    ...lost,
    message: /vm update web --rebuild.*other content now/,
  });
  await rm(join(directory, 'a'), { recursive: true });
  await t.rejects(exactSources(context, vm, signal), { ...lost, message: /there is no flake at/ });
});

t.test('half a copy does not count as the source', async (t) => {
  const { directory, context } = await hostOf(t);
  const path = join(directory, 'x-source');
  const brokenOff = async (): Promise<boolean> => {
    await mkdir(path);
    throw new Error('n3xd ends');
  };
  await t.rejects(context.sources.hold(path, brokenOff));
  const next = new SourceStore(join(directory, 'roots'));
  t.equal(await next.hold(path), false);
  t.equal(await next.hold(path, async () => true), true);
  t.equal(await next.hold(path), true);
});

t.test('a source is released some time after the log has stopped naming it', async (t) => {
  const { directory, context } = await hostOf(t);
  const roots = join(directory, 'roots/.sources');
  for (const name of ['named', 'lately', 'old']) await context.sources.hold(`/nix/store/${name}`);
  for (const name of ['named', 'old']) await lutimes(join(roots, name), 1000, 1000);
  await context.sources.keepOnly(new Set(['/nix/store/named']));
  t.same((await readdir(roots)).sort(), ['lately', 'named']);
});

t.test(
  "the driver looks up sources without a build, and builds from pins instead of the host's settings",
  async (t) => {
    await using host = await TestHost.create();
    const vm = await inlineVm('web');
    const outcome = await host.act({ type: 'build', vm, sourcesOnly: true });
    const pins = (outcome.ok ? outcome.found : undefined) ?? [];
    t.match(pins, [{ role: 'nixpkgs', stored: /narHash=/ }, { role: 'microvm' }]);
    t.same(host.observed, []);
    await host.driver.close();
    await host.restart({ nixpkgs: 'path:/nowhere', microvm: 'path:/nowhere' });
    t.same(await host.act({ type: 'build', vm: { ...vm, pins } }), { ok: true });
    t.same(host.observed[0]?.built?.pins, pins);
  },
);

t.test('a flake that is neither nixpkgs nor microvm.nix does not become a source of the cluster', async (t) => {
  await using host = await TestHost.create();
  const { signal } = new AbortController();
  const empty = join(host.directory, 'empty');
  await mkdir(empty);
  await writeFile(join(empty, 'flake.nix'), '{ outputs = _: { }; }');
  const refused = (message: RegExp) => ({ code: 'N3X_REFUSED', message });
  const { sources } = host.driver;
  await t.rejects(
    sources.latest({ nixpkgs: `path:${empty}` }, { signal }),
    refused(/is not nixpkgs: it has no lib.nixosSystem/),
  );
  await t.rejects(sources.latest({ microvm: `path:${empty}` }, { signal }), refused(/is not microvm.nix/));
  t.same(Object.keys(await sources.latest({}, { signal })), ['nixpkgs', 'microvm']);
});
