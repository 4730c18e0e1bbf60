import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { CANCELLED, type DriverVm } from '@n3x/core/ports/driver';
import t from 'tap';
import { signalProcess } from '../base/exec.ts';
import { eventually, inlineVm, isAlive, NIX_CONFIG, TestHost } from '../drivers/vm/test-host.ts';
import { BUILD_VARIABLE } from './nix-calls.ts';

t.setTimeout(300_000);

/** A VM whose builder writes its pid into `<directory>/<name>.pid` and then sleeps. */
async function endless(host: TestHost, name: string): Promise<DriverVm> {
  const flake = join(host.directory, `flake-${name}`);
  await mkdir(flake);
  const system = `${process.arch.replace('x64', 'x86_64').replace('arm64', 'aarch64')}-linux`;
  const script = `echo $$ > ${host.directory}/${name}.pid; PATH=/usr/bin:/bin; exec sleep 1000`;
  await writeFile(
    join(flake, 'flake.nix'),
    `{ outputs = _: { nixosConfigurations.${name}.config.microvm = { vcpu = 1; mem = 64; volumes = [ ]; shares = [ ];
      declaredRunner = derivation { name = "${name}"; system = "${system}"; builder = "/bin/sh"; args = [ "-c" "${script}" ]; }; }; }; }`,
  );
  const vm = await inlineVm(name);
  return { ...vm, spec: { ...vm.spec, source: { kind: 'flake', ref: `path:${flake}`, attribute: name } } };
}

async function builderOf(host: TestHost, name: string): Promise<number> {
  let pid = 0;
  await eventually(async () => {
    pid = Number(await readFile(join(host.directory, `${name}.pid`), 'utf8').catch(() => '0'));
    return pid > 1;
  });
  return pid;
}

t.test('a build that hangs ends when it is cancelled, with its builder, and gives its slot to the next', async (t) => {
  await using host = await TestHost.create({ maxBuilds: 1 });
  const first = await endless(host, 'first');
  const second = await endless(host, 'second');
  const one = host.begin({ type: 'build', vm: first });
  const builder = await builderOf(host, 'first');
  const two = host.begin({ type: 'build', vm: second });
  const three = host.begin({ type: 'build', vm: await inlineVm('third') });

  host.driver.cancel(two.token);
  t.match(await two.outcome, { ok: false, reason: CANCELLED, retriable: true }, 'a build that waits for its slot');
  t.ok(await isAlive(builder), 'the other goes on');

  host.driver.cancel(one.token);
  t.match(await one.outcome, { ok: false, reason: CANCELLED });
  await eventually(async () => !(await isAlive(builder)));
  t.same(await three.outcome, { ok: true }, 'the slot is free');
  t.same(await host.act({ type: 'remove', name: 'first', uid: first.uid }), { ok: true });
  host.driver.cancel(one.token);
  host.driver.cancel(999);
});

t.test('what an earlier daemon was building is ended before anything is built', async (t) => {
  await using host = await TestHost.create();
  await host.driver.close();
  const vm = await endless(host, 'left');
  const directory = host.path('left', '.');
  await mkdir(directory, { recursive: true });
  const attribute = `${vm.spec.source.kind === 'flake' ? vm.spec.source.ref : ''}#nixosConfigurations.left.config.microvm.declaredRunner`;
  const settings = `extra-experimental-features = nix-command flakes\n${NIX_CONFIG}`;
  const left = spawn('nix', ['build', '--no-link', attribute], {
    cwd: directory,
    env: { ...process.env, NIX_CONFIG: settings, [BUILD_VARIABLE]: host.path('left', '') },
    stdio: 'ignore',
    detached: true,
  });
  const ended = once(left, 'exit');
  const other = spawn('sleep', ['1000'], { env: { ...process.env, [BUILD_VARIABLE]: '/elsewhere/left' } });
  t.teardown(() => signalProcess(other.pid ?? 0, 'SIGKILL'));
  const builder = await builderOf(host, 'left');

  await host.restart();
  t.same(await host.act({ type: 'build', vm: await inlineVm('next') }), { ok: true });
  t.notOk(await isAlive(builder), 'its builder is gone, too');
  await ended;
  t.ok(host.lines.some((line) => line.includes('microvm.leftBuildsEnded')));
  t.ok(await isAlive(other.pid ?? 0), 'what another daemon builds is left alone');
});
