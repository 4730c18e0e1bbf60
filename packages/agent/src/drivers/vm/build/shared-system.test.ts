import { mkdir, readFile, readlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Built } from '@n3x/core/model/vm/built';
import type { DriverVm } from '@n3x/core/ports/driver';
import t from 'tap';
import { exec } from '../../../base/exec.ts';
import { readForwards, readRunner } from '../../microvm/runner.ts';
import { inlineVm, TestHost, webPort } from '../test-host.ts';
import { Templates } from './templates.ts';

t.setTimeout(300_000);

const EVALUATES = /^\$ nix build .*#(?:template|nixosConfigurations)/m;

async function build(host: TestHost, vm: DriverVm): Promise<Built & { log: string; system: string }> {
  const outcome = await host.act({ type: 'build', vm });
  const built = host.observed.find(({ name }) => name === vm.name)?.built;
  if (!outcome.ok || built === undefined) throw new Error(`${vm.name} was not built: ${JSON.stringify(outcome)}`);
  const system = await readlink(join(built.runner, 'share/microvm/system'));
  return { ...built, system, log: await host.log(vm.name, 'build') };
}

t.test('the second VM needs no evaluation, and boots with its own name, size and ports', async (t) => {
  await using host = await TestHost.create();
  const first = await build(host, await inlineVm('first'));
  t.match(first.log, EVALUATES);
  const plain = await inlineVm('shop.second', { cid: 101, readiness: { type: 'http', port: 80 } });
  const vm = { ...plain, spec: { ...plain.spec, memoryMib: 200 } };
  const second = await build(host, vm);
  t.notMatch(second.log, EVALUATES);
  t.match(second, { template: first.template, system: first.system, log: /needs no further evaluation/ });
  t.match(await readRunner(second.runner), { vsockCid: 101 });
  t.match(await readForwards(second.runner), [{ hostPort: webPort(vm), guestPort: 80 }]);
  const { stdout } = await exec(['nix-store', '--query', '--references', second.runner], { timeoutMs: 60_000 });
  t.match(stdout, /-n3x-settings\n/, 'the garbage collector keeps its settings');
  t.match(stdout, await readlink(join(second.runner, 'share/microvm/n3x-template')), 'and its template');

  t.same(await host.act({ type: 'start', vm, restarts: 0 }), { ok: true });
  host.driver.watch([{ vm, power: 'running' }]);
  await host.until(vm.name, ({ ready }) => ready);
  const answer = await fetch(`http://127.0.0.1:${webPort(vm)}/metadata.json`);
  t.match(await answer.json(), { name: 'second', memoryMib: 200, uid: vm.uid });
  t.notMatch(await host.log(vm.name, 'console'), /has no settings/);
});

t.test('VMs that are created at the same time evaluate once', async (t) => {
  await using host = await TestHost.create();
  const vms = await Promise.all([1, 2, 3, 4].map((at) => inlineVm(`vm${at}`, { cid: 100 + at })));
  const built = await Promise.all(vms.map((vm) => build(host, vm)));
  t.equal(built.filter(({ log }) => EVALUATES.test(log)).length, 1);
  t.equal(new Set(built.map(({ runner }) => runner)).size, 4);
});

t.test('another host makes the same runner, and finds the template by the log', async (t) => {
  await using first = await TestHost.create();
  await using second = await TestHost.create();
  const vm = await inlineVm('web');
  const built = await build(first, vm);
  t.equal((await build(second, vm)).runner, built.runner);

  const asked: string[] = [];
  const lost = { ...built, runner: '/nix/store/00000000000000000000000000000000-runner' };
  const templates = (...builds: Built[]) => {
    const clusterVms = () => builds.map((one, at) => ({ name: `vm${at}`, status: { built: one } }));
    const fetchPath = async (name: string) => {
      asked.push(name);
      return false;
    };
    return new Templates({ clusterVms, fetchPath });
  };
  const { signal } = new AbortController();
  t.match(await templates(lost, built).find(built.template ?? '', signal), { system: built.system });
  t.same(asked, [], 'what is in the store is not asked for');
  t.equal(await templates(lost, lost, lost).find(built.template ?? '', signal), undefined);
  t.same([asked.length, new Set(asked).size], [2, 2], 'it asks for two runners');
  for (let tries = 0; tries < 100; tries++) await templates(lost, lost, lost).find(built.template ?? '', signal);
  t.same([...new Set(asked)].sort(), ['vm0', 'vm1', 'vm2'], 'and not always for the same two');
});

t.test('a module that reads or sets a value of its VM gets the true one', async (t) => {
  await using host = await TestHost.create();
  const ifDb =
    '{ config, lib, ... }: { microvm.kernelParams = lib.optional (config.networking.hostName == "db") "is-db"; }';
  const script = async ({ runner }: Built) => await readFile(join(runner, 'bin/microvm-run'), 'utf8');
  t.notMatch(await script(await build(host, await inlineVm('web', { modules: ifDb }))), /is-db/);
  t.match(await script(await build(host, await inlineVm('db', { modules: ifDb }))), /is-db/);

  const flake = join(host.directory, 'modules');
  await mkdir(flake);
  await writeFile(join(flake, 'flake.nix'), '{ outputs = _: { nixosModules.db = ./db.nix; }; }');
  await writeFile(join(flake, 'db.nix'), ifDb);
  const plain = await inlineVm('shop.db');
  const modules = [{ kind: 'flake', ref: `path:${flake}`, attribute: 'db' } as const];
  const vm = { ...plain, spec: { ...plain.spec, source: { ...plain.spec.source, modules } } };
  t.match(await script(await build(host, vm)), /is-db/, 'also from a flake');

  const repeating = await inlineVm('same', { modules: '{ networking.hostName = "same"; microvm.mem = 192; }' });
  t.match(
    (await build(host, repeating)).log,
    /evaluated on its own: its modules cannot be evaluated with placeholder values/,
  );

  const forced = await build(
    host,
    await inlineVm('more', { modules: '{ lib, ... }: { microvm.vcpu = lib.mkForce 2; }' }),
  );
  t.match(forced.log, /evaluated on its own: a module sets the number of processors/);
  t.match(host.observed.find(({ name }) => name === 'more')?.evaluated, { vcpu: 2, disks: 0 });
});

t.test('a guest keeps the state version of its first build', async (t) => {
  await using host = await TestHost.create();
  const vm = await inlineVm('db');
  const first = await build(host, vm);
  t.equal(first.stateVersion, '0.0', 'the release of the tiny guest');
  const larger = await build(host, { ...vm, generation: 2, spec: { ...vm.spec, memoryMib: 256 } });
  t.match(larger, { stateVersion: '0.0', template: first.template });
  t.notMatch(larger.log, EVALUATES);

  const older = { ...(await inlineVm('old')), stateVersion: '24.11' };
  t.equal((await build(host, older)).stateVersion, '24.11', 'from the log');
  const { stateVersion: _, ...unknown } = older;
  const rebuilt = await build(host, { ...unknown, generation: 2, rebuilds: 1 });
  t.equal(rebuilt.stateVersion, '24.11', 'from the host, while the log does not know the field');
  const own = await inlineVm('own', { modules: '{ lib, ... }: { system.stateVersion = lib.mkDefault "23.05"; }' });
  t.equal((await build(host, { ...own, stateVersion: '24.11' })).stateVersion, '23.05', 'a module wins');
});
