import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { createServer } from 'node:net';
import { vmSpecSchema } from '@n3x/core/model/vm/vm';
import type { DriverVm } from '@n3x/core/ports/driver';
import t from 'tap';
import { failedOutcome } from '../../../base/failure.ts';
import { testPort } from '../../../transport/test-port.ts';
import type { RunnerForward } from '../../microvm/runner.ts';
import { inlineVm } from '../test-host.ts';
import { refusePortsInUse } from './host-ports.ts';
import { listensOn } from './host-sockets.ts';

/** The VM `web` with one port that the cluster chose, and one for UDP that the user did. */
async function forwarding(): Promise<{ vm: DriverVm; tcp: number; udp: number }> {
  const made = await inlineVm('web');
  const tcp = await testPort();
  const udp = await testPort();
  const spec = vmSpecSchema.parse({
    source: {
      kind: 'inline',
      interfaces: [{ type: 'user' }],
      forwards: [{ guestPort: 80 }, { guestPort: 53, hostPort: udp, protocol: 'udp' }],
    },
  });
  return { vm: { ...made, spec, allocation: { ...made.allocation, hostPorts: [tcp, udp] } }, tcp, udp };
}

async function outcome(vm: DriverVm, forwards: readonly RunnerForward[] = []) {
  return await refusePortsInUse(vm, forwards).then(
    () => undefined,
    (error: unknown) => failedOutcome(error),
  );
}

const ME = `${process.pid}`;

t.test('a start is refused while a program listens on a forwarded port, and names both', async (t) => {
  const { vm, tcp } = await forwarding();
  t.equal(await outcome(vm), undefined, 'both are free');
  // On one address only: QEMU wants all of them.
  const server = createServer().listen(tcp, '127.0.0.1');
  await once(server, 'listening');
  const found = await outcome(vm);
  t.match(found, { ok: false, reason: 'PortInUse', retriable: true });
  if (found?.ok !== false) throw new Error('it was not refused');
  t.match(found.message, new RegExp(`^host port ${tcp} is in use by \\S.* \\(pid ${ME}\\)$`));
  t.equal(found.ports?.[0], tcp);
  server.close();
  await once(server, 'close');
  t.equal(await outcome(vm), undefined, 'free again');
});

t.test('for a port that the user chose it says what to do', async (t) => {
  const { vm, udp } = await forwarding();
  const socket = createSocket('udp4');
  socket.bind(udp, '127.0.0.1');
  await once(socket, 'listening');
  const found = await outcome(vm);
  socket.close();
  if (found?.ok !== false) throw new Error('it was not refused');
  t.match(found.message, new RegExp(`^host port ${udp}/udp is in use by .* \\(pid ${ME}\\): stop that program, or `));
  t.match(found.message, /`n3xctl vm update web --remove-forward \d+:53\/udp --add-forward PORT:53\/udp`/);
  t.equal(found.ports?.[0], udp);
});

t.test('ports that the host forwards to a network are looked for as well', async (t) => {
  const { vm, tcp } = await forwarding();
  const server = createServer().listen(tcp, '0.0.0.0');
  await once(server, 'listening');
  const { source } = vm.spec;
  if (source.kind !== 'inline') throw new Error(source.kind);
  const interfaces = [{ type: 'tap', network: 'lan' }];
  const spec = vmSpecSchema.parse({ ...vm.spec, source: { ...source, interfaces } });
  t.match(await outcome({ ...vm, spec }), { ok: false, reason: 'PortInUse', ports: [tcp] });
  server.close();
});

t.test('ports that a flake forwards itself are looked for on the address that it names', async (t) => {
  const { vm, tcp } = await forwarding();
  const source = { kind: 'flake', ref: 'github:a/b', attribute: 'web' } as const;
  const flake = { ...vm, spec: vmSpecSchema.parse({ source }), allocation: { ...vm.allocation, hostPorts: [] } };
  const forward = { protocol: 'tcp', hostAddress: '0.0.0.0', hostPort: tcp, guestPort: 80 } as const;
  const server = createServer().listen(tcp, '127.0.0.1');
  await once(server, 'listening');
  const found = await outcome(flake, [forward]);
  if (found?.ok !== false) throw new Error('it was not refused');
  t.match(found.message, / is in use by .*: stop that program, or choose another port in the flake of the VM$/);
  t.equal(await outcome(flake, [{ ...forward, hostAddress: '127.0.0.2' }]), undefined, 'another address is free');
  server.close();
});

t.test('which process listens on a port', async (t) => {
  const port = await testPort();
  t.notOk(await listensOn(process.pid, port), 'nobody does');
  const server = createServer().listen(port, '127.0.0.1');
  await once(server, 'listening');
  t.ok(await listensOn(process.pid, port));
  t.notOk(await listensOn(process.ppid, port), 'another process');
  server.close();
});
