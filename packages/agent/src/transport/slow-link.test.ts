/** Distant and thin links, with the daemon's own time limits. */
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { setTimeout as pause } from 'node:timers/promises';
import t, { type Test } from 'tap';
import { answerProbe, PROBE_PROTOCOL, type ProbeRequest, Prober } from './probe.ts';
import { loopbackMember, stopAll, until } from './test-loopback.ts';

t.setTimeout(5 * 60_000);
t.jobs = 5;

const FAR = { roundTripMs: 1_300, bytesPerMs: 1e6, mtu: Infinity };
const THIN = { roundTripMs: 0, bytesPerMs: 32, mtu: Infinity };
const NARROW = { roundTripMs: 0, bytesPerMs: 1e6, mtu: 8_900 };

function pipeLate(from: Socket, to: Socket, { roundTripMs, bytesPerMs, mtu }: typeof FAR): void {
  let queue = Promise.resolve();
  let isStuck = false;
  from.on('data', (data: Buffer) => {
    isStuck ||= data.length > mtu;
    if (isStuck) return;
    queue = queue.then(async () => {
      for (let at = 0; at < data.length; at += 4_096) {
        const part = data.subarray(at, at + 4_096);
        await pause(part.length / bytesPerMs);
        setTimeout(() => to.write(part), roundTripMs / 2);
      }
    });
  });
  from.on('error', () => undefined).on('close', () => to.destroy());
}

async function slowAddress(t: Test, [target = '']: readonly string[], link: typeof FAR): Promise<string> {
  const proxy = createServer((near) => {
    const far = connect(Number(target.split('/').at(-1)), '127.0.0.1');
    pipeLate(near, far, link);
    pipeLate(far, near, link);
  });
  await once(proxy.listen(0, '127.0.0.1'), 'listening');
  t.teardown(() => void proxy.close());
  return `/ip4/127.0.0.1/tcp/${(proxy.address() as AddressInfo).port}`;
}

async function pair(t: Test, link: typeof FAR, length = 1) {
  const server = await loopbackMember(1);
  const agent = await loopbackMember(2, { tuning: { checkMs: 50 } });
  t.teardown(() => stopAll(server, agent));
  const addresses = await Promise.all(Array.from({ length }, () => slowAddress(t, server.node.addresses(), link)));
  server.transport.setPeers([{ id: 2, peerId: agent.node.peerId, addresses: [] }]);
  agent.transport.setPeers([{ id: 1, peerId: server.node.peerId, addresses }]);
  await until('both are connected', () => !!server.connected.get(2) && !!agent.connected.get(1));
  return { server, agent, addresses };
}

for (const length of [1, 2]) {
  void t.test(`an agent reaches a distant server (addresses: ${length})`, (t) => t.resolves(pair(t, FAR, length)));
}

void t.test('a new address does not cost a distant host a connection that works', async (t) => {
  const { server, agent } = await pair(t, FAR);
  agent.transport.announce(agent.node.addresses());
  await until('the server knows it', () => server.transport.peer(2)?.addresses.length === 1);
  t.match(agent.transport.stats().links.get(1), { connected: true, sessions: 1 });
});

void t.test('a message arrives although it holds up a ping for longer than that may take', async (t) => {
  const { server, agent } = await pair(t, THIN);
  const entries = [{ type: 'normal', term: 1, index: 1, data: new Uint8Array(350_000) } as const];
  server.transport.send(2, { type: 'feed', term: 1, after: 0, entries });
  agent.transport.send(1, { type: 'snapshotAck', term: 1, index: 1, next: 0 });
  await t.resolves(until('it is there', () => agent.received.length === 1));
});

async function probe(t: Test, link: typeof FAR) {
  const { server, agent, addresses } = await pair(t, link);
  const answer = async ({ padding }: ProbeRequest) => ({ nowMs: Date.now(), back: 'open', padding }) as const;
  server.node.allowNonMembers(true);
  await server.node.serve(
    PROBE_PROTOCOL,
    (...opened) => void answerProbe(...opened, answer).catch(() => undefined),
    {},
  );
  const prober = await Prober.start(agent.identity, undefined);
  t.teardown(() => prober.stop());
  return await prober.probe(server.node.peerId, addresses, () => undefined);
}

void t.test('the probe of a distant host ends with what it has found', async (t) => {
  t.match(await probe(t, FAR), { port: 'open', isCutShort: true });
});

void t.test('a probe tells a thin link from one that loses large packets', async (t) => {
  const thin = await probe(t, { ...THIN, bytesPerMs: 8 });
  t.equal(thin.back, 'open');
  t.not(thin.passesLarge, false);
  t.match(await probe(t, NARROW), { passesLarge: false });
});
