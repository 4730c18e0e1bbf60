import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import t, { type Test } from 'tap';
import { loopbackMember, stopAll, until } from './test-loopback.ts';

t.setTimeout(5 * 60_000);
t.jobs = 2;

/** A host must connect with the daemon's own limits, although the whole opening takes longer than each of them. */
const ROUND_TRIP_MS = 1_300;

function pipeLate(from: Socket, to: Socket): void {
  from.on('data', (data) => setTimeout(() => to.write(data), ROUND_TRIP_MS / 2));
  from.on('error', () => undefined).on('close', () => to.destroy());
}

async function slowAddress(t: Test, [target = '']: readonly string[]): Promise<string> {
  const proxy = createServer((near) => {
    const far = connect(Number(target.split('/').at(-1)), '127.0.0.1');
    pipeLate(near, far);
    pipeLate(far, near);
  });
  await once(proxy.listen(0, '127.0.0.1'), 'listening');
  t.teardown(() => void proxy.close());
  return `/ip4/127.0.0.1/tcp/${(proxy.address() as AddressInfo).port}`;
}

for (const length of [1, 2]) {
  void t.test(`an agent reaches a distant server (addresses: ${length})`, async (t) => {
    const [server, agent] = [await loopbackMember(1), await loopbackMember(2)];
    t.teardown(() => stopAll(server, agent));
    const addresses = await Promise.all(Array.from({ length }, () => slowAddress(t, server.node.addresses())));
    server.transport.setPeers([{ id: 2, peerId: agent.node.peerId, addresses: [] }]);
    agent.transport.setPeers([{ id: 1, peerId: server.node.peerId, addresses }]);
    await t.resolves(until('both are connected', () => !!server.connected.get(2) && !!agent.connected.get(1)));
  });
}
