import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdir, readFile, rm, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import { scratch } from '../../../base/test-scratch.ts';
import { beginConsole, CONSOLE_INPUT, CONSOLE_LOG, openInput, takesInput, withConsole } from './console.ts';

t.test('the input of a console', async (t) => {
  const directory = await scratch(t);
  t.equal(await openInput(directory), null, 'there is none before the first start');
  const [program, ...args] = withConsole(directory, ['/bin/sh']);
  const vm = spawn(program, [...args, '-c', 'echo up; head -c 500000 | wc -c'], { stdio: ['ignore', 'pipe', 'pipe'] });
  await once(vm.stdout, 'data');
  t.same([await takesInput(directory, vm.pid ?? 0), await takesInput(directory, process.pid)], [true, false]);
  const input = await openInput(directory);
  input?.write(Buffer.alloc(500_000));
  await once(vm, 'close');
  input?.destroy();
  t.equal(await readFile(join(directory, CONSOLE_LOG), 'utf8'), 'up\n500000\n', 'more than a pipe holds arrives');

  const facts = join(directory, 'booted/share/microvm');
  await mkdir(facts, { recursive: true });
  await writeFile(join(facts, 'hypervisor'), 'cloud-hypervisor\n');
  t.equal(await openInput(directory), null, 'this hypervisor reads no pipe');
  await rm(facts, { recursive: true });

  const path = join(directory, CONSOLE_INPUT);
  await rm(path);
  await writeFile(path, '');
  await t.rejects(openInput(directory), { code: 'N3X_REFUSED' }, 'a plain file gets no input');
  await rm(path);
  await symlink(CONSOLE_LOG, path);
  await t.rejects(openInput(directory), { code: 'N3X_REFUSED' });
});

t.test('the process that keeps the console ends if the VM is killed before it has opened the pipe', async (t) => {
  const [program, ...args] = withConsole(await scratch(t), ['/bin/true']);
  const early = args.map((text) => text.replace('exec >"$pipe"', () => 'kill -KILL $$; exec >"$pipe"'));
  const vm = spawn(program, early, { stdio: ['ignore', 'pipe', 'ignore'] });
  // That process has the output open too, so `close` waits for it.
  t.same(await once(vm, 'close'), [null, 'SIGKILL']);
});

t.test('keys from before a start do not reach the guest', async (t) => {
  const directory = await scratch(t);
  const start = (script: string) => {
    const [program, ...args] = withConsole(directory, ['/bin/sh', '-c', script]);
    return once(spawn(program, args, { stdio: ['ignore', 'pipe', 'pipe'] }), 'close');
  };
  await start('true');
  const input = await openInput(directory);
  t.teardown(() => void input?.destroy());
  await beginConsole(directory);
  await new Promise((written) => input?.write('early\n', written));
  await beginConsole(directory);
  input?.write('late\n');
  await start('head -n 1');
  t.equal(await readFile(join(directory, CONSOLE_LOG), 'utf8'), 'late\n');
});
