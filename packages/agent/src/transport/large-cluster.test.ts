import t, { type Test } from 'tap';
import { type LoopbackMember, loopbackMember, stopAll, until } from './test-loopback.ts';

t.setTimeout(5 * 60_000);

/** So many hosts that the agent's usual pause before a dial would outlast `until`. */
async function pair(t: Test) {
  const server = await loopbackMember(1);
  const agent = await loopbackMember(2);
  t.teardown(() => stopAll(server, agent));
  const peers = [
    ...[server, agent].map(({ id, node }) => ({ id, peerId: node.peerId, addresses: node.addresses() })),
    ...Array.from({ length: 20_000 }, (_, at) => ({ id: at + 3, peerId: `other${at}`, addresses: [] })),
  ];
  server.transport.setPeers(peers, { only: new Set(), answers: true });
  agent.transport.setPeers(peers, { only: new Set([1]), answers: false });
  for (const { transport, node } of [server, agent]) transport.announce(node.addresses());
  await until('they are connected', () => server.connected.get(2) === true && agent.connected.get(1) === true);
  return { server, agent };
}

function move({ transport, node }: LoopbackMember, peer: LoopbackMember): void {
  transport.announce([...node.addresses(), ...node.addresses()]);
  for (const connection of node.connections(peer.node.peerId)) connection.abort(new Error('the address is gone'));
}

const CHANGES: Record<string, (server: LoopbackMember, agent: LoopbackMember) => unknown> = {
  'the server has new addresses': move,
  'it has new addresses': (server, agent) => move(agent, server),
  'its node has restarted for a key': (_server, agent) => agent.node.rekey(agent.identity),
};

for (const [name, change] of Object.entries(CHANGES)) {
  await t.test(`an agent is back without a pause after ${name}`, async (t) => {
    const { server, agent } = await pair(t);
    await change(server, agent);
    await t.resolves(until('it has a new session', () => (agent.transport.stats().links.get(1)?.sessions ?? 0) > 1));
  });
}
