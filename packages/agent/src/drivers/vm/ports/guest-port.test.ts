import { once } from 'node:events';
import { chmodSync, existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer, type Server, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Duplex } from 'node:stream';
import { type Allocation, type VmSpecInput, vmSpecSchema } from '@n3x/core/model/vm/vm';
import t from 'tap';
import { type GuestPortContext, openGuestPort } from './guest-port.ts';

type Source = VmSpecInput['source'];

function context(directory: string, source: Source, more: Partial<GuestPortContext> = {}): GuestPortContext {
  const allocation: Allocation = { cid: 42, macs: [], interfaceNames: [], hostPorts: [] };
  const vm = { name: 'web', spec: vmSpecSchema.parse({ source }), allocation };
  // A process without a user network: this one.
  return { vm, directory, pid: process.pid, runner: { interfaces: [], macs: [], pciDevices: [] }, ...more };
}

function scratch(t: { teardown(run: () => unknown): void }): string {
  const directory = mkdtempSync(join(tmpdir(), 'n3x-port-'));
  t.teardown(() => rmSync(directory, { recursive: true, force: true }));
  return directory;
}

async function listen(
  t: { teardown(run: () => unknown): void },
  at: string | { port: number; host: string },
  serve: (socket: Socket) => void,
): Promise<Server> {
  const server = createServer(serve);
  if (typeof at === 'string') server.listen(at);
  else server.listen(at);
  await once(server, 'listening');
  t.teardown(() => server.close());
  return server;
}

async function heard(stream: Duplex, length: number): Promise<string> {
  let text = '';
  while (text.length < length) text += String((await once(stream, 'data'))[0]);
  stream.destroy();
  return text;
}

/** The vsocks of a guest as cloud-hypervisor and firecracker offer them: sshd listens on 22, and nobody elsewhere. */
function muxer(socket: Socket): void {
  let asked = '';
  const read = (chunk: Buffer): void => {
    asked += chunk.toString();
    const line = /^CONNECT (\d+)\n/.exec(asked);
    if (line === null) return;
    socket.removeListener('data', read);
    if (line[1] !== '22') return void socket.end();
    // In one piece with what the guest says first, as it may come.
    socket.write('OK 1073741824\nSSH-2.0-x\n');
    socket.on('data', (more: Buffer) => socket.write(more));
  };
  socket.on('data', read);
}

t.test('the vsock of cloud-hypervisor and firecracker is a Unix socket', async (t) => {
  const directory = scratch(t);
  await listen(t, join(directory, 'notify.vsock'), muxer);
  for (const hypervisor of ['cloud-hypervisor', 'firecracker'] as const) {
    const runner = { hypervisor, vsockCid: 42, interfaces: [], macs: [], pciDevices: [] };
    const given = context(directory, { kind: 'inline', hypervisor }, { runner });
    const stream = await openGuestPort(given, 22);
    stream.write('hello');
    t.equal(await heard(stream, 15), 'SSH-2.0-x\nhello', 'no byte of the guest is lost');
    await t.rejects(
      openGuestPort(given, 80),
      { code: 'N3X_UNREACHABLE', details: { ways: [] } },
      'no vsock but for ssh',
    );
  }
});

t.test('nobody listens on the vsock', async (t) => {
  const directory = scratch(t);
  await listen(t, join(directory, 'notify.vsock'), (socket) => void socket.end());
  const runner = { hypervisor: 'firecracker', vsockCid: 42, interfaces: [], macs: [], pciDevices: [] };
  const given = context(directory, { kind: 'inline', hypervisor: 'firecracker' }, { runner });
  await t.rejects(openGuestPort(given, 22), {
    message: /port 22 of VM web.*vsock: nothing listens on it in the guest/,
  });
});

t.test("the kernel's vsock, through socat", async (t) => {
  const directory = scratch(t);
  const runner = { hypervisor: 'crosvm', vsockCid: 42, interfaces: [], macs: [], pciDevices: [] };
  const given = (vhostVsock: string) =>
    context(directory, { kind: 'inline', hypervisor: 'crosvm' }, { runner, vhostVsock });
  // What socat says and does: of a connection that stands, and of a guest in which nobody listens.
  const path = process.env['PATH'];
  t.teardown(() => (process.env['PATH'] = path));
  process.env['PATH'] = `${directory}:${path}`;
  const socat = (text: string) => {
    writeFileSync(join(directory, 'socat'), `#!/bin/sh\n${text}\n`);
    chmodSync(join(directory, 'socat'), 0o755);
  };
  socat(`[ "$*" = "-d -d STDIO VSOCK-CONNECT:42:22" ] || exit 9
echo "2026/12/18 04:00:00 socat[7] N successfully connected from local address AF=40" >&2
echo "2026/12/18 04:00:00 socat[7] N starting data transfer loop with FDs [0,1] and [5,5]" >&2
echo SSH-2.0-x; exec cat`);
  const stream = await openGuestPort(given(directory), 22);
  stream.write('hello');
  t.equal(await heard(stream, 15), 'SSH-2.0-x\nhello');
  socat(
    // Its last words may arrive after the news of its end.
    '(while [ -d /proc/$$ ]; do :; done; echo "2026/12/18 04:00:00 socat[7] E connect(5, AF=40 cid:42 port:22, 16): Connection reset by peer" >&2) & exit 1',
  );
  await t.rejects(openGuestPort(given(directory), 22), { message: /vsock: connect\(5.*Connection reset by peer/ });
  // Without the device a vsock would lead out of this host, to who runs it.
  socat(`touch ${directory}/called`);
  await t.rejects(openGuestPort(given(join(directory, 'none')), 22), {
    message: /this host has no vhost-vsock device/,
  });
  t.notOk(existsSync(join(directory, 'called')));
});

t.test('a forwarded port, else the guest’s own address', async (t) => {
  const directory = scratch(t);
  const server = await listen(t, { port: 0, host: '127.0.0.1' }, (socket) => void socket.end('forwarded'));
  const address = server.address();
  const port = typeof address === 'object' && address !== null ? address.port : 0;
  const forwards = [
    { guestPort: 22, protocol: 'udp' as const },
    { guestPort: 22, protocol: 'tcp' as const },
  ];
  const base = context(directory, { kind: 'inline', interfaces: [{ type: 'user' }], forwards });
  const vm = { ...base.vm, allocation: { ...base.vm.allocation, hostPorts: [9, port] } };
  t.equal(await heard(await openGuestPort({ ...base, vm }, 22), 9), 'forwarded');

  await listen(t, { port, host: '127.0.0.2' }, (socket) => void socket.end('addressed'));
  const flake = context(directory, { kind: 'flake', ref: 'github:a/b', attribute: 'c' });
  const addresses = [{ position: 0, network: 'lan', ipv4: { address: '127.0.0.2', prefix: 8 } }];
  const addressed = { ...flake.vm, allocation: { ...flake.vm.allocation, addresses } };
  t.equal(await heard(await openGuestPort({ ...flake, vm: addressed }, port), 9), 'addressed');
  await t.rejects(
    openGuestPort(flake, port),
    { message: /cannot be reached: user network: QEMU has no user network$/ },
    "the host's own port is not the guest's",
  );
});

t.test('a static address of a flake is used, unless the host has it too', async (t) => {
  const server = await listen(t, { host: '127.0.0.2', port: 0 }, (socket) => void socket.end('guest'));
  const port = Number(Object(server.address()).port);
  const runner = { hypervisor: 'cloud-hypervisor', interfaces: [], macs: [], pciDevices: [] };
  const source = { kind: 'flake', ref: 'github:me/infra', attribute: 'n1' } as const;
  const open = (address: string) =>
    openGuestPort(context(scratch(t), source, { runner, staticAddresses: [address] }), port);
  t.equal(await heard(await open('127.0.0.2'), 5), 'guest');
  await t.rejects(open('127.0.0.1'), { message: /knows no address/ });
});
