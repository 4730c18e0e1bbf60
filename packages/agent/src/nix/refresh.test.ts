/** A refresh with the real Nix, while its Git server is away. `N3X_NIX` may name another version of Nix. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdir, writeFile } from 'node:fs/promises';
import { createServer } from 'node:net';
import { join } from 'node:path';
import type { DriverVm } from '@n3x/core/ports/driver';
import t from 'tap';
import { exec } from '../base/exec.ts';
import { scratch } from '../base/test-scratch.ts';
import { inlineVm, NIX_CONFIG, TestHost } from '../drivers/vm/test-host.ts';
import { testPort } from '../transport/test-port.ts';
import { Nix } from './nix-build.ts';

t.setTimeout(300_000);

t.test('a refresh fails, and what needs none goes on with the old commit', async (t) => {
  const directory = await scratch(t);
  process.env['XDG_CACHE_HOME'] = join(directory, 'cache');
  const repository = join(directory, 'infra');
  await mkdir(repository);
  await writeFile(join(repository, 'flake.nix'), '{ outputs = _: { }; }');
  const script = 'git init -qb main && git add . && git -c user.name=t -c user.email=t@example.org commit -qm one';
  t.equal((await exec(['sh', '-ec', script], { cwd: repository, timeoutMs: 60_000 })).code, 0);
  const server = createServer((socket) => {
    const git = spawn('git', ['daemon', '--inetd', '--export-all', `--base-path=${directory}`], {
      stdio: ['pipe', 'pipe', 'ignore'],
    });
    git.stdin.on('error', () => socket.destroy());
    socket.on('error', () => git.kill()).pipe(git.stdin);
    git.stdout.pipe(socket);
  });
  const port = await testPort();
  await once(server.listen(port, '127.0.0.1'), 'listening');
  t.teardown(() => void server.close());

  const extraConfig = `${NIX_CONFIG}\ntarball-ttl = 0`;
  const nix = new Nix({ binary: process.env['N3X_NIX'] ?? 'nix', extraConfig, buildTimeoutMs: 120_000 });
  const resolve = (refresh: boolean) =>
    nix.resolve(`git://127.0.0.1:${port}/infra?ref=main`, directory, refresh, new AbortController().signal);
  const { locked } = await resolve(true);
  t.match(locked, /rev=[0-9a-f]{40}/);
  server.close();
  await t.rejects(resolve(true), {
    reason: 'FlakeNotFound',
    message: /^cannot fetch .*unable to connect/,
    retriable: false,
  });
  t.equal((await resolve(false)).locked, locked);

  await using host = await TestHost.create();
  const vm = await inlineVm('web');
  const source = { kind: 'flake', ref: `git://127.0.0.1:${port}/infra?ref=main`, attribute: 'web' } as const;
  const build = (more: Partial<DriverVm>) =>
    host.act({ type: 'build', vm: { ...vm, spec: { ...vm.spec, source }, ...more } });
  t.match(await build({ fetches: 'first' }), { message: /^cannot fetch /, retriable: true }, 'a new VM waits');
  t.match(await build({ fetches: 'update' }), { message: /^cannot fetch /, retriable: false });
  t.match(await build({}), { reason: 'AttributeMissing' }, 'a restore reads the old commit');
});
