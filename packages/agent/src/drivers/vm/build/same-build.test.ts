import { cp, mkdir, readFile, rename, rm, writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { duplexPair } from 'node:stream';
import { fileURLToPath } from 'node:url';
import type { Built } from '@n3x/core/model/vm/built';
import type { DriverVm } from '@n3x/core/ports/driver';
import t from 'tap';
import { exec } from '../../../base/exec.ts';
import { storedSource } from '../../../nix/flake-lock.ts';
import { fetchPath, type StorePeer, serveStore } from '../../../nix/store-exchange.ts';
import { inlineVm, NIX_CONFIG, TestHost, TINY_GUEST } from '../test-host.ts';

t.setTimeout(300_000);

const GONE = '/nix/store/00000000000000000000000000000000-runner';

/** What the driver finds of the build of a VM. */
function builtOf(host: TestHost, name: string): Built {
  const built = host.observed.find((vm) => vm.name === name)?.built;
  if (built === undefined) throw new Error(`nothing is known of the build of ${name}`);
  return built;
}

/** A copy of the tiny guest that `change` can be written into, and a VM from it. */
async function changing(
  host: TestHost,
): Promise<{ vm: DriverVm; change: (memoryMib: number) => Promise<void>; path: string }> {
  const path = join(host.directory, 'flake');
  await cp(fileURLToPath(TINY_GUEST.replace('path:', 'file://')), path, { recursive: true });
  const text = await readFile(join(path, 'flake.nix'), 'utf8');
  const change = async (memoryMib: number): Promise<void> =>
    await writeFile(join(path, 'flake.nix'), text.replace('mem = 256', `mem = ${memoryMib}`));
  const vm = await inlineVm('web');
  const source = { kind: 'flake', ref: `path:${path}`, attribute: 'hello' } as const;
  return { vm: { ...vm, spec: { ...vm.spec, source } }, change, path };
}

t.test('what was built once is built again from the same source, whatever its flake says by then', async (t) => {
  await using host = await TestHost.create();
  const { vm, change, path } = await changing(host);
  t.same(await host.act({ type: 'build', vm }), { ok: true });
  const built = builtOf(host, 'web');
  const [pin] = built.pins;
  t.match(pin, { ref: `path:${path}`, locked: /narHash=/, stored: /^path:\/nix\/store\/.*-source\?.*narHash=/ });
  await change(512);

  // Another host, whose store has the source but not the runner.
  t.same(await host.act({ type: 'remove', name: 'web', uid: vm.uid }), { ok: true });
  t.same(await host.act({ type: 'build', vm: { ...vm, epoch: 9, made: { ...built, runner: GONE } } }), { ok: true });
  t.match(host.observed[0], { currentRunner: built.runner, evaluated: { memoryMib: 256 }, built });
  t.ok(
    host.lines.some((line) => line.includes('microvm.builtDifferently')),
    'that it is another runner is told',
  );

  // A host that has the runner needs no flake.
  t.same(await host.act({ type: 'remove', name: 'web', uid: vm.uid }), { ok: true });
  await rename(path, `${path}-gone`);
  t.same(await host.act({ type: 'build', vm: { ...vm, epoch: 10, made: built } }), { ok: true });
  t.match(host.observed[0], { currentRunner: built.runner, built });

  const lost = { runner: GONE, pins: [{ ref: `path:${path}`, stored: `path:${GONE}-source?narHash=x` }] };
  t.same(await host.act({ type: 'remove', name: 'web', uid: vm.uid }), { ok: true });
  t.match(await host.act({ type: 'build', vm: { ...vm, epoch: 11, made: lost } }), {
    ok: false,
    reason: 'SourceUnreachable',
    message: /^web runs an earlier version of path:.* that no reachable host has: .*vm update web --rebuild/,
    retriable: true,
  });
  const unknown = await host.act({ type: 'build', vm: { ...vm, epoch: 12, generation: 2 } });
  t.match(unknown, { ok: false, reason: 'FlakeNotFound' }, 'where nothing is known of it, the flake itself is asked');
});

t.test('references of an inline guest stay the same until it is rebuilt', async (t) => {
  await using host = await TestHost.create();
  const { change, path } = await changing(host);
  const archive = join(host.directory, 'nixpkgs.tar.gz');
  const server = createServer((_request, response) => {
    void readFile(archive).then((bytes) => response.end(bytes));
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  t.teardown(() => server.close());
  const publish = async (memoryMib: number): Promise<void> => {
    await change(memoryMib);
    t.match(await exec(['tar', '-czf', archive, '-C', host.directory, 'flake'], { timeoutMs: 60_000 }), { code: 0 });
  };
  const ref = `http://127.0.0.1:${(server.address() as AddressInfo).port}/nixpkgs.tar.gz`;
  const made = await inlineVm('web');
  if (made.spec.source.kind !== 'inline') throw new Error('it is described inline');
  const vm = { ...made, spec: { ...made.spec, source: { ...made.spec.source, nixpkgs: ref, microvm: ref } } };
  const textOf = async (): Promise<string> => await readFile(host.path('web', 'definition/flake.nix'), 'utf8');

  await publish(300);
  t.same(await host.act({ type: 'build', vm }), { ok: true });
  const first = builtOf(host, 'web');
  const text = await textOf();
  t.match(first.pins, [{ ref, locked: /nixpkgs.tar.gz\?narHash=/ }]);

  await publish(301);
  const again = { ...vm, generation: 2, rebuilds: 1 };
  t.same(await host.act({ type: 'build', vm: again }), { ok: true });
  const second = builtOf(host, 'web');
  t.not(await textOf(), text);
  t.notSame(second.pins, first.pins, 'a rebuild uses the current references');

  const back = { ...vm, generation: 3, pins: first.pins, made: { ...first, runner: GONE } };
  server.close();
  t.same(await host.act({ type: 'build', vm: back }), { ok: true });
  t.equal(builtOf(host, 'web').runner, first.runner, 'and gone back, what there was, without the server');
  await rm(path, { recursive: true });
});

t.test('a store path comes from a host that has it, and only if it is of a VM', async (t) => {
  await using host = await TestHost.create();
  const { vm } = await changing(host);
  t.same(await host.act({ type: 'build', vm }), { ok: true });
  const built = builtOf(host, 'web');
  const source = storedSource(built.pins[0] ?? {}) ?? '';
  const other = join(host.directory, 'other');
  await mkdir(other);
  const here = { nix: { binary: 'nix', extraConfig: NIX_CONFIG, buildTimeoutMs: 60_000 }, directory: other };
  const there = { ...here, nix: { ...here.nix, extraConfig: `${NIX_CONFIG}\nstore = ${other}/root` } };
  const peer = (name: string, allowed: readonly string[]): StorePeer => ({
    name,
    open: async () => {
      const [near, far] = duplexPair();
      void serveStore(far, { ...here, mayServe: (path) => allowed.includes(path) });
      return near;
    },
  });
  const silent: StorePeer = { name: 'silent', open: () => Promise.reject(new Error('unreachable')) };
  const { signal } = new AbortController();
  t.equal(await fetchPath(source, [silent, peer('n1', [])], there, signal), undefined);
  t.equal(await fetchPath(source, [silent, peer('n1', []), peer('n2', [source])], there, signal), 'n2');
  t.match(await readFile(join(other, 'root', source, 'flake.nix'), 'utf8'), /mem = 256/);
  t.equal(
    await fetchPath(built.runner, [peer('n2', [built.runner])], there, signal),
    'n2',
    'with all that it refers to',
  );
  t.equal(await fetchPath(built.runner, [peer('n2', [built.runner])], there, signal), 'n2', 'there already');
  t.equal(await fetchPath('/etc/passwd', [peer('n2', ['/etc/passwd'])], there, signal), undefined);
});

t.test('a host builds what an agent claims, and only from sources that it finds itself', async (t) => {
  await using host = await TestHost.create();
  const { vm, change, path } = await changing(host);
  const buildOf = async (one: DriverVm) => {
    const outcome = await host.act({ type: 'build', vm: one });
    const built = outcome.ok ? builtOf(host, 'web') : undefined;
    await host.act({ type: 'remove', name: 'web', uid: vm.uid });
    return { outcome, runner: built?.runner ?? '', pins: built?.pins ?? [] };
  };
  const marked = ({ pins }: Built) => pins.map((pin) => ({ ...pin, agentId: 9 }));
  const other = await buildOf(vm);
  await change(512);
  const right = await buildOf(vm);
  const claimed = { runner: other.runner, pins: marked(right) };
  t.match(await buildOf({ ...vm, claimed }), { runner: right.runner }, 'although the claimed one is in its store');
  const refusal = { outcome: { reason: 'SourceNotVouched', message: /has another version: .*web --rebuild/ } };
  t.match(await buildOf({ ...vm, claimed: { ...claimed, pins: marked(other) } }), refusal);
  const nixpkgs = marked(other).map((pin) => ({ ...pin, role: 'nixpkgs' as const, stored: right.pins[0]?.stored }));
  t.match(
    await buildOf({ ...(await inlineVm('web')), uid: vm.uid, pins: nixpkgs }),
    refusal,
    'nor is its reference read',
  );

  const needs = [{ ref: `path:${path}-missing` }, { ref: `path:${path}` }];
  const lookup = await host.act({ type: 'build', vm, sourcesOnly: true, needs });
  const [flakePin, ...more] = (lookup.ok && lookup.found) || [];
  t.same(more, [], 'a lookup leaves out what it cannot read');
  await change(1024);
  t.match(await buildOf({ ...vm, ...(flakePin && { flakePin }) }), { runner: right.runner, pins: [flakePin] });
});

t.test("the target of a move gives up its own build for the old host's", async (t) => {
  await using host = await TestHost.create();
  const { vm, change } = await changing(host);
  await host.act({ type: 'build', vm });
  const made = builtOf(host, 'web');
  await host.act({ type: 'remove', name: 'web', uid: vm.uid });
  await change(512);
  await host.act({ type: 'build', vm: { ...vm, epoch: 8 } });
  t.not(builtOf(host, 'web').runner, made.runner);
  await host.act({ type: 'build', vm: { ...vm, epoch: 9, made } });
  t.same(builtOf(host, 'web'), made);
});
