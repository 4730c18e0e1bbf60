import { spawn } from 'node:child_process';
import { mkdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import type { Exec, RunResult } from '../../base/exec.ts';
import { scratch } from '../../base/test-scratch.ts';
import { eventually, isAlive } from '../vm/test-host.ts';
import { probeKvm } from './kvm.ts';

const ENDED: RunResult = { code: null, signal: 'SIGKILL', stdout: '', stderr: '', timedOut: false };

t.before(() => {
  delete process.env['N3X_KVM'];
});

function qemu(prints: string, result: Partial<RunResult>): { exec: Exec; runs: () => number } {
  let runs = 0;
  const exec: Exec = async (_, options) => {
    runs += 1;
    options.onOutput?.(Buffer.from(prints), 'stdout');
    return { ...ENDED, ...result };
  };
  return { exec, runs: () => runs };
}

const base = { device: '/dev/null', kernel: '/kernel' };

t.test('a guest that speaks runs', async (t) => {
  t.same(await probeKvm({ ...base, ...qemu('[ 0.0] Linux version 6', {}) }), { works: true, reason: 'a guest ran' });
});

t.test('a device alone proves nothing', async (t) => {
  t.match(await probeKvm({ ...base, ...qemu('', { timedOut: true }) }), { works: false, reason: /hangs/ });
  t.match(await probeKvm({ ...base, ...qemu('', { stderr: 'x\nno way\n' }) }), { works: false, reason: /no way/ });
  const none = { ...base, device: '/nonexistent', ...qemu('Linux version', {}) };
  t.match(await probeKvm(none), { works: false, reason: /missing/ });
});

t.test('a device that nothing here can try is believed, and tried once that is possible', async (t) => {
  const stateDir = await scratch(t);
  const cacheFile = join(stateDir, 'kvm.json');
  const options = { ...base, stateDir, cacheFile };
  const without = qemu('', { code: 127, signal: null });
  t.match(await probeKvm({ ...options, ...without }), { works: true, reason: /not tested: no QEMU/ });

  const [arch, other] = process.arch === 'arm64' ? ['aarch64', 'x86_64'] : ['x86_64', 'aarch64'];
  for (const [vm, name] of [
    ['a', other],
    ['web', arch],
  ] as const) {
    await mkdir(join(stateDir, vm, 'current/bin'), { recursive: true });
    const line = `exec -a "microvm@${vm}" /nix/store/0123-qemu-11.0/bin/qemu-system-${name} -name ${vm}\n`;
    await writeFile(join(stateDir, vm, 'current/bin/microvm-run'), line);
  }
  const programs: string[] = [];
  const exec: Exec = async ([, , , program = ''], { onOutput }) => {
    programs.push(program);
    if (!program.startsWith('/')) return { ...ENDED, signal: null, code: 127 };
    onOutput?.(Buffer.from('Linux version 6'), 'stdout');
    return ENDED;
  };
  t.same(await probeKvm({ ...options, exec }), { works: true, reason: 'a guest ran' });
  t.same(
    programs,
    [`qemu-system-${arch}`, `/nix/store/0123-qemu-11.0/bin/qemu-system-${arch}`],
    'the QEMU of a runner',
  );
});

t.test('a guest that hangs ends also when n3xd is killed while it tries', async (t) => {
  const directory = await scratch(t);
  const program = join(directory, `qemu-system-${process.arch === 'arm64' ? 'aarch64' : 'x86_64'}`);
  await writeFile(program, `#!/bin/sh\necho $$ >${directory}/pid\nexec sleep 600\n`, { mode: 0o755 });
  const module = new URL('kvm.ts', import.meta.url).href;
  const script = `import(${JSON.stringify(module)}).then((m) => m.probeKvm(${JSON.stringify({ ...base, patienceMs: 2000 })}))`;
  const PATH = `${directory}:${process.env['PATH']}`;
  const daemon = spawn(process.execPath, ['--no-warnings', '-e', script], { env: { ...process.env, PATH } });
  let pid = '';
  await eventually(async () => {
    pid = (await readFile(join(directory, 'pid'), 'utf8').catch(() => '')).trim();
    return pid !== '';
  });
  daemon.kill('SIGKILL');
  await eventually(async () => !(await isAlive(Number(pid))));
});

t.test('a refusal may be of the moment', async (t) => {
  const directory = await scratch(t);
  const options = { ...base, cacheFile: join(directory, 'kvm.json') };
  const busy = qemu('', { code: 1, signal: null, stderr: 'failed to initialize kvm: Device or resource busy' });
  t.match(await probeKvm({ ...options, ...busy }), { works: false, reason: /busy/ });
  t.match(await probeKvm({ ...options, ...qemu('Linux version', {}) }), { works: true });
});

t.test('only a success is kept for this boot', async (t) => {
  const directory = await scratch(t);
  const cacheFile = join(directory, 'sub/kvm.json');
  const first = qemu('', { timedOut: true });
  t.match(await probeKvm({ ...base, ...first, cacheFile }), { works: false, isDoubtful: true });
  const second = qemu('Linux version', {});
  t.match(await probeKvm({ ...base, ...second, cacheFile }), { works: true });
  t.match(await probeKvm({ ...base, ...first, cacheFile }), { works: true });
  t.equal(first.runs(), 1);
  await writeFile(cacheFile, (await readFile(cacheFile, 'utf8')).replace('true', 'false'));
  t.match(await probeKvm({ ...base, ...second, cacheFile }), { works: true }, 'an older build has kept a failure');
});

t.test('who knows may say', async (t) => {
  process.env['N3X_KVM'] = 'yes';
  t.teardown(() => {
    delete process.env['N3X_KVM'];
  });
  t.match(await probeKvm({ ...base, ...qemu('', { timedOut: true }) }), { works: true });
});
