/** The processor time of a server's work for its agents. `packages/sim/src/fleet/costs.ts` is calibrated with these figures. */
import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { connect } from 'node:net';
import { setTimeout as pause } from 'node:timers/promises';
import { createIdentity } from '@n3x/agent/transport/identity';
import { Libp2pTransport } from '@n3x/agent/transport/libp2p-transport';
import { PeerNode } from '@n3x/agent/transport/node';
import type { PeerAddress } from '@n3x/core/ports/transport';
import type { PeerMessage } from '@n3x/core/wire/peer-message';
import type { Figure } from './figure.ts';
import { round } from './statistics.ts';

const SERVER = 1;
const AGENTS = 100;
const ROUNDS = 30;
const FEED_KIB = 64;

async function side(
  id: number,
  onMessage: (from: number, message: PeerMessage) => void,
  onPeer = (): void => undefined,
) {
  const log = (): void => undefined;
  const listen = id === SERVER ? ['/ip4/127.0.0.1/tcp/0'] : [];
  const node = await PeerNode.start({ identity: await createIdentity(), listen, dialFrom: `127.1.0.${id}`, log });
  const transport = new Libp2pTransport({ node, clusterId: '0'.repeat(32), hostId: id, log, onMessage, onPeer });
  await transport.start();
  const self: PeerAddress = { id, peerId: node.peerId, addresses: node.addresses() };
  return { self, node, transport };
}

function usedMs(): number {
  const { user, system } = process.threadCpuUsage();
  return (user + system) / 1_000;
}

/** The server. It answers each heartbeat with a feed of as many KiB as its number says. */
async function serve(): Promise<void> {
  const data = new Uint8Array(1_024);
  const { self, transport } = await side(SERVER, (from, message) => {
    const length = message.type === 'subscribe' ? message.beat : 0;
    const entries = Array.from({ length }, (_, at) => ({ type: 'normal', term: 1, index: at + 1, data }) as const);
    transport.send(from, { type: 'feed', term: 1, after: 0, entries });
  });
  process.on('disconnect', () => process.exit());
  process.on('message', (peers: readonly PeerAddress[]) => {
    if (peers.length > 0) transport.setPeers(peers, { only: new Set(), answers: true });
    process.send?.(usedMs());
  });
  process.send?.(self);
}

async function serverMs(child: ChildProcess, peers: readonly PeerAddress[] = []): Promise<number> {
  child.send(peers);
  return (await once(child, 'message'))[0];
}

/** The server has just started, as after a restart. So V8 has not compiled its handshakes yet. */
export async function benchCosts(): Promise<Figure[]> {
  const child = fork(import.meta.filename);
  const [server] = (await once(child, 'message')) as [PeerAddress];
  let answered = (): void => undefined;
  const answer = (): void => answered();
  const agents = await Promise.all(Array.from({ length: AGENTS }, (_, at) => side(at + 2, answer, answer)));
  /** Milliseconds of the server and of this process for one of `count` pieces of work. */
  const cost = async (count: number, work: () => Promise<void>) => {
    const theirs = await serverMs(child);
    const ours = usedMs();
    await work();
    return { server: ((await serverMs(child)) - theirs) / count, agent: (usedMs() - ours) / count };
  };
  const inTurn = async (ask: (transport: Libp2pTransport) => void): Promise<void> => {
    for (const { transport } of agents) {
      await new Promise<void>((resolve) => {
        answered = resolve;
        ask(transport);
      });
    }
  };
  const beats = (kib: number) =>
    cost(AGENTS * ROUNDS, async () => {
      const beat: PeerMessage = { type: 'subscribe', applied: 0, wants: 'next', beat: kib, read: '' };
      for (let number = 0; number < ROUNDS; number++) await inTurn((transport) => transport.send(SERVER, beat));
    });
  try {
    const peers = agents.map(({ self }) => self);
    await serverMs(child, peers);
    const handshake = await cost(AGENTS, async () => {
      await inTurn((transport) => transport.setPeers([server], { only: new Set([SERVER]), answers: false }));
      await pause(1_000);
    });
    await beats(0);
    const small = await beats(0);
    const large = await beats(FEED_KIB);
    const port = Number(server.addresses[0]?.split('/')[4]);
    const abandoned = await cost(AGENTS, async () => {
      for (let number = 0; number < AGENTS; number++) {
        const socket = connect(port, '127.0.0.1');
        await once(socket, 'connect');
        socket.resetAndDestroy();
        await pause(10);
      }
    });
    const micros = (name: string, ms: number): Figure => ({ name, value: round(ms * 1_000), unit: 'µs' });
    return [
      micros("the server's time for a new connection", handshake.server),
      micros("the agent's time for it", handshake.agent),
      micros("the server's time for a connection that ends before its handshake", abandoned.server),
      micros("the server's time for a heartbeat with its answer", small.server),
      micros("the server's time to send a KiB of the log", (large.server - small.server) / FEED_KIB),
      micros("the agent's time to receive it", (large.agent - small.agent) / FEED_KIB),
    ];
  } finally {
    child.disconnect();
    for (const { transport, node } of agents) await transport.stop().then(() => node.stop());
  }
}

if (process.argv[1] === import.meta.filename) await serve();
