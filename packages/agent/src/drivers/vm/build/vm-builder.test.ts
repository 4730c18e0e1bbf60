import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { duplexPair } from 'node:stream';
import t from 'tap';
import { Nix } from '../../../nix/nix-build.ts';
import { SourceStore } from '../../../nix/source-store.ts';
import { missingPaths, type StorePeer, serveStore } from '../../../nix/store-exchange.ts';
import { Layout } from '../../microvm/layout.ts';
import { inlineVm, NIX_CONFIG, TestHost, TINY_GUEST } from '../test-host.ts';
import { VmBuilder } from './vm-builder.ts';

t.setTimeout(300_000);

const NIX = { binary: 'nix', extraConfig: NIX_CONFIG, buildTimeoutMs: 60_000 };

t.test('files of a runner that Nix does not count as valid are copied again', async (t) => {
  await using first = await TestHost.create();
  const vm = await inlineVm('web');
  t.same(await first.act({ type: 'build', vm }), { ok: true });
  const made = first.observed[0]?.built;
  if (made === undefined) throw new Error('nothing is known of the build');

  // This host sees the files, but its own database lacks them, as after a copy that was cut off.
  const directory = join(first.directory, 'other');
  await mkdir(directory);
  const nix = { ...NIX, extraConfig: `${NIX_CONFIG}\nstore = ${directory}/root` };
  const peer: StorePeer = {
    name: 'n1',
    open: async () => {
      const [near, far] = duplexPair();
      void serveStore(far, { nix: NIX, directory, mayServe: () => true });
      return near;
    },
  };
  await using second = await TestHost.create({ nix, storePeers: () => [peer] });
  t.same(await second.act({ type: 'build', vm: { ...vm, made } }), { ok: true });
  t.same(await missingPaths({ nix, directory }, [made.runner]), []);

  await using third = await TestHost.create({ nix: { ...NIX, binary: join(directory, 'missing/nix') } });
  t.same(await third.act({ type: 'build', vm: { ...vm, made } }), { ok: true }, 'a broken Nix stops no failover');
});

t.test('a slow binary cache does not hold up a runner that another host has', async (t) => {
  const store = t.testdir();
  const bring = async (runner: string) => {
    await mkdir(join(runner, 'bin'), { recursive: true });
    await writeFile(join(runner, 'bin/microvm-run'), '');
    return true;
  };
  const asked = Promise.withResolvers<void>();
  const answer = Promise.withResolvers<void>();
  const nix = new Nix(NIX);
  nix.substitute = async (runner) => {
    asked.resolve();
    await answer.promise;
    return await bring(runner);
  };
  const builder = new VmBuilder({
    nix,
    layout: new Layout({ stateDir: store, gcrootsDir: store, owner: undefined }),
    sources: new SourceStore(store),
    nixpkgs: TINY_GUEST,
    microvm: TINY_GUEST,
    clusterVms: () => [],
    buildSlot: (work) => work(),
    journal: { log: () => undefined },
    system: 'x86_64-linux',
    standbyBuild: async () => undefined,
    fetchPath: async (name, runner) => name === 'near' && (await bring(runner)),
  });
  const make = async (name: string) => {
    const made = { runner: join(store, name), pins: [] };
    return (await builder.make({ ...(await inlineVm(name)), made }, new AbortController().signal)).built.runner;
  };
  const far = make('far');
  await asked.promise;
  t.match(await make('near'), /\/near$/);
  answer.resolve();
  t.match(await far, /\/far$/);
});
