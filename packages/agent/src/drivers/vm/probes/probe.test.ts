import { createServer, type Socket } from 'node:net';
import { type VmSpecInput, vmSpecSchema } from '@n3x/core/model/vm/vm';
import t from 'tap';
import { bootMs } from '../../../base/boot-clock.ts';
import { exec } from '../../../base/exec.ts';
import { type RunnerForward, readForwards } from '../../microvm/runner.ts';
import { hostPlaces } from '../../system/places.ts';
import { listensOn } from '../ports/host-sockets.ts';
import { inlineVm } from '../test-host.ts';
import { type Answer, ask, commandEnvironment, endpointOf, matches, type ProbeContext } from './probe.ts';
import { ProbeLoop, UNPROBED } from './probe-loop.ts';

/** Long enough for what answers, on any machine; and short, for what does not. */
const PATIENT_MS = 60_000;
const SHORT_MS = 1_000;

async function answer(
  readiness: VmSpecInput['readiness'],
  port: number,
  console = '',
  timeoutMs = PATIENT_MS,
): Promise<Answer> {
  const vm = await inlineVm('vm', { readiness });
  const moved = { ...vm, allocation: { ...vm.allocation, hostPorts: [port] } };
  const context = {
    consoleText: async () => console,
    notified: async (): Promise<Answer> => ({ ok: false, said: 'notify: not yet' }),
    forwards: async () => [],
    listens: async () => true,
    accepted: async () => true,
    agentAnswers: async () => false,
    run: (argv: readonly [string, ...string[]], env: NodeJS.ProcessEnv, timeoutMs: number) =>
      exec(argv, { env, timeoutMs }),
  };
  return await ask(moved.spec.readiness, moved, context, timeoutMs);
}

async function ready(readiness: VmSpecInput['readiness'], port: number, console = ''): Promise<boolean> {
  return (await answer(readiness, port, console)).ok;
}

async function said(readiness: VmSpecInput['readiness'], port: number, timeoutMs?: number): Promise<string> {
  const given = await answer(readiness, port, '', timeoutMs);
  return given.ok ? '' : given.said;
}

function listen(t: { teardown(work: () => void): void }, onConnection: (socket: Socket) => void): Promise<number> {
  const server = createServer();
  server.on('connection', onConnection);
  t.teardown(() => void server.close());
  return new Promise((resolve) => {
    server.listen(0, '127.0.0.1', () => {
      const address = server.address();
      resolve(typeof address === 'object' && address !== null ? address.port : 0);
    });
  });
}

t.test('process and console', async (t) => {
  t.ok(await ready({ type: 'process' }, 1));
  t.ok(await ready(undefined, 1, 'booting\nweb login: '), 'the default knows a login prompt');
  t.ok(await ready(undefined, 1, 'n3x-guest-ready\n'));
  t.notOk(await ready(undefined, 1, 'booting\n'));
});

t.test('a pattern that cannot be searched for harms nobody', async (t) => {
  t.notOk(matches('(', '('));
  t.notOk(matches('^(a+)+$', `${'a'.repeat(40)}b`), 'a pattern that never ends');
  t.ok(matches('^b$', 'a\nb\n'), 'and the next one is searched for');
});

t.test('tcp: open is not enough, it must stay open', async (t) => {
  const staying = await listen(t, (socket) => socket.on('error', () => socket.destroy()));
  const closing = await listen(t, (socket) => socket.end());
  t.ok(await ready({ type: 'tcp', port: 80 }, staying));
  t.notOk(await ready({ type: 'tcp', port: 80 }, closing));
  t.notOk(await ready({ type: 'tcp', port: 80 }, 1));
});

t.test('http: 200 to 399', async (t) => {
  for (const [status, wanted] of [
    ['200 OK', true],
    ['302 Found', true],
    ['404 Not Found', false],
    ['500 Oops', false],
  ] as const) {
    const port = await listen(t, (socket) => socket.end(`HTTP/1.1 ${status}\r\nContent-Length: 0\r\n\r\n`));
    t.equal(await ready({ type: 'http', port: 80 }, port), wanted, status);
  }
});

t.test('why not is told in one line', async (t) => {
  const closing = await listen(t, (socket) => socket.end());
  const silent = await listen(t, (socket) => socket.on('error', () => socket.destroy()));
  const ill = await listen(t, (socket) => socket.end('HTTP/1.1 503 Busy\r\nContent-Length: 0\r\n\r\n'));
  t.equal(await said({ type: 'tcp', port: 80 }, 1), 'tcp port 80: ECONNREFUSED');
  t.equal(await said({ type: 'tcp', port: 80 }, closing), 'tcp port 80: closed at once');
  t.equal(await said({ type: 'http', port: 80 }, ill), 'http port 80: answered 503');
  t.equal(await said({ type: 'http', port: 80 }, silent, SHORT_MS), 'http port 80: no answer within 1 s');
  t.match(await said({ type: 'http', port: 80 }, 1), /^http port 80: /);
  t.equal(await said({ type: 'notify' }, 1), 'notify: not yet');
  t.equal(await said(undefined, 1), 'the serial console shows no login');
  t.equal(await said({ type: 'console', pattern: '^up$' }, 1), 'no line of the console matches ^up$');
});

t.test('command: its exit code decides, and it knows which VM it is for', async (t) => {
  const command = (script: string): VmSpecInput['readiness'] => ({ type: 'command', argv: ['sh', '-c', script] });
  t.ok(await ready(command('test "$N3X_VM_NAME $N3X_VM_PORT_TCP_80 $N3X_VM_CID" = "vm 4711 100"'), 4711));
  t.equal(await said(command('echo one; echo two >&2; exit 3'), 1), 'command sh: exit code 3: two');
  t.equal(await said(command('echo only; exit 1'), 1), 'command sh: exit code 1: only');
  t.equal(await said(command('kill -9 $$'), 1), 'command sh: ended by SIGKILL');
  t.equal(await said(command('sleep 60'), 1, SHORT_MS), 'command sh: no answer within 1 s');
  t.equal(await said({ type: 'command', argv: ['/nowhere'] }, 1), 'command /nowhere: cannot run it: ENOENT');
  t.equal((await said(command('printf "\\033[31m%300s" x | tr " " y; exit 1'), 1)).length, 200);
  process.env['N3X_SECRET'] = 'secret';
  t.ok(await ready(command('test -z "$N3X_SECRET" && test -n "$PATH"'), 1), 'and nothing of the daemon');
  delete process.env['N3X_SECRET'];
});

t.test("command: it finds the host's programs, as the checks of rollouts do", async (t) => {
  const { PATH } = process.env;
  t.teardown(() => void Object.assign(process.env, { PATH }));
  // The unit of n3xd on NixOS has no shell in its PATH.
  process.env['PATH'] = '/nowhere';
  t.ok(await ready({ type: 'command', argv: ['sh', '-c', 'test "$PATH" = "$0"', hostPlaces('/').path] }, 1));
});

t.test('where a port is found: forwarded, else at an address that its host reaches', async (t) => {
  const vm = await inlineVm('vm');
  const port = vm.allocation.hostPorts[0];
  t.same(endpointOf(vm, 80), { host: '127.0.0.1', port, isForwarded: true });
  t.equal(endpointOf(vm, 22), undefined);
  const tap = { type: 'tap', network: 'lan' } as const;
  const on = (last: 'tap' | 'macvtap') => {
    const second = last === 'tap' ? tap : ({ type: 'macvtap', link: 'eth0', mode: 'bridge', network: 'lan' } as const);
    const addresses = [{ position: 1, network: 'lan', ipv4: { address: '10.9.0.5', prefix: 24 } }];
    const { source } = vm.spec;
    if (source.kind !== 'inline') throw new Error('inline');
    const spec = { ...vm.spec, source: { ...source, interfaces: [...source.interfaces, second] } };
    return { ...vm, spec, allocation: { ...vm.allocation, addresses } };
  };
  t.same(endpointOf(on('tap'), 22), { host: '10.9.0.5', port: 22, isForwarded: false });
  t.same(endpointOf(on('tap'), 80), { host: '127.0.0.1', port, isForwarded: true });
  t.equal(endpointOf(on('macvtap'), 22), undefined);
  t.equal(commandEnvironment(on('tap'))['N3X_VM_ADDRESSES'], '10.9.0.5');
});

t.test('a program of the host that has the port is not taken for the guest', async (t) => {
  const port = await listen(t, (socket) => socket.end('HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n'));
  const context = (forwards: readonly RunnerForward[], owner: number): ProbeContext => ({
    consoleText: async () => '',
    notified: async () => ({ ok: true }),
    forwards: async () => forwards,
    listens: (hostPort) => listensOn(owner, hostPort),
    accepted: async () => true,
    agentAnswers: async () => false,
    run: () => t.fail('no command') as never,
  });
  const forwarded = await inlineVm('vm');
  const inline = { ...forwarded, allocation: { ...forwarded.allocation, hostPorts: [port] } };
  const http = (guestPort: number) => ({ type: 'http', port: guestPort, path: '/' }) as const;
  t.same(await ask(http(80), inline, context([], process.pid), PATIENT_MS), { ok: true });
  const stolen = { ok: false, said: `http port 80: host port ${port} belongs to another program` };
  t.same(await ask(http(80), inline, context([], process.ppid), PATIENT_MS), stolen);

  const spec = vmSpecSchema.parse({ source: { kind: 'flake', ref: 'github:a/b', attribute: 'c' } });
  const flake = { ...forwarded, spec, allocation: { ...forwarded.allocation, hostPorts: [] } };
  const none = { ok: false, said: `http port ${port}: is not forwarded, and the VM has no address` };
  t.same(await ask(http(port), flake, context([], process.pid), PATIENT_MS), none);
  const forwards = [{ protocol: 'tcp', hostAddress: '0.0.0.0', hostPort: port, guestPort: 80 }] as const;
  t.same(await ask(http(80), flake, context(forwards, process.pid), PATIENT_MS), { ok: true }, 'the port of the guest');
  t.same(await ask(http(port), flake, context(forwards, process.pid), PATIENT_MS), { ok: true }, 'or its host port');
  t.same(await ask(http(80), flake, context(forwards, process.ppid), PATIENT_MS), stolen);
});

t.test('tcp: a connection counts once the guest has accepted it, not only QEMU', async (t) => {
  const port = await listen(t, (socket) => socket.on('error', () => socket.destroy()));
  const made = await inlineVm('vm');
  const vm = { ...made, allocation: { ...made.allocation, hostPorts: [port] } };
  const asked: number[] = [];
  const context = (after: number): ProbeContext => ({
    consoleText: async () => '',
    notified: async () => ({ ok: true }),
    forwards: async () => [],
    listens: async () => true,
    accepted: async (hostPort) => asked.push(hostPort) > after,
    agentAnswers: async () => false,
    run: () => t.fail('no command') as never,
  });
  const probe = { type: 'tcp', port: 80 } as const;
  t.same(await ask(probe, vm, context(2), PATIENT_MS), { ok: true });
  t.same(asked, [port, port, port]);
  const late = { ok: false, said: 'tcp port 80: no answer within 0.2 s' };
  t.same(await ask(probe, vm, context(Number.POSITIVE_INFINITY), 200), late);
});

t.test('the ports that a runner forwards are in its start script', async (t) => {
  const runner = t.testdir({
    bin: {
      'microvm-run': `exec qemu-system-x86_64 -netdev 'user,id=a,hostfwd=tcp::2222-:22,hostfwd=udp:127.0.0.1:53-10.0.2.15:5353,' -nographic`,
    },
  });
  t.same(await readForwards(runner), [
    { protocol: 'tcp', hostAddress: '0.0.0.0', hostPort: 2222, guestPort: 22 },
    { protocol: 'udp', hostAddress: '127.0.0.1', hostPort: 53, guestPort: 5353 },
  ]);
  t.same(await readForwards('/nowhere'), []);
});

t.test('without a login, the agent makes a whole system ready after half of its time', async (t) => {
  const micro = await inlineVm('vm');
  const whole = vmSpecSchema.parse({ source: { kind: 'inline', boot: { firmware: 'bios', cdroms: ['iso'] } } });
  /** Whether the loop is ready before its second look at the console. */
  const getsReady = async (spec: typeof whole, ageMs: number): Promise<boolean> => {
    const { promise, resolve, reject } = Promise.withResolvers<boolean>();
    let polls = 0;
    const unused = () => Promise.reject(new Error('not asked'));
    const consoleText = async () => {
      if (++polls === 2) resolve(false);
      return '';
    };
    const loop = new ProbeLoop({
      isPaused: async () => false,
      vm: { ...micro, spec },
      context: {
        consoleText,
        agentAnswers: async () => true,
        notified: unused,
        forwards: unused,
        listens: unused,
        accepted: unused,
        run: unused,
      },
      from: UNPROBED,
      startedAtMs: bootMs() - ageMs,
      onChange: (condition) => resolve(condition.ready),
      onError: reject,
    });
    return await promise.finally(() => loop.stop());
  };
  t.ok(await getsReady(whole, 61_000));
  t.notOk(await getsReady(whole, 0));
  t.notOk(await getsReady(micro.spec, 61_000));
  t.notOk(await getsReady({ ...whole, readiness: { type: 'console', pattern: 'mine' } }, 61_000));
});
