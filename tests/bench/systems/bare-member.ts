/**
 * What a write costs without n3x: Node's HTTP server, the transport and the store, and nothing else. Member 1 stores each
 * body, sends it to the others, and answers when a majority has it. There is no Raft, state, check or audit log.
 */
import { once } from 'node:events';
import { createServer, type ServerResponse } from 'node:http';
import { join } from 'node:path';
import { openStore } from '@n3x/agent/store/level-store';
import { Libp2pTransport } from '@n3x/agent/transport/libp2p-transport';
import { loopbackNode, TEST_CLUSTER } from '@n3x/agent/transport/test-loopback';
import type { Entry } from '@n3x/core/raft/types';

const directory = process.argv[2] ?? '';
const id = Number(process.argv[3]);
const FOLLOWERS = [2, 3];
/** As in n3xd. */
const BATCHES_UNDER_WAY = 2;

const waiting: { data: Uint8Array; response: ServerResponse }[] = [];
const underWay: { last: number; responses: ServerResponse[] }[] = [];
const durable = [0, 0, 0];

function stored(member: number, index: number): void {
  durable[member - 1] = index;
  const [, committed = 0] = durable.toSorted((a, b) => a - b);
  while ((underWay[0]?.last ?? Number.POSITIVE_INFINITY) <= committed)
    for (const response of underWay.shift()?.responses ?? []) response.end('{}');
  propose();
}

function write(entries: readonly Entry[]): void {
  store.write({ token: store.lastIndex + entries.length, sync: true, entries });
}

function propose(): void {
  if (waiting.length === 0 || underWay.length >= BATCHES_UNDER_WAY) return;
  const batch = waiting.splice(0);
  const after = store.lastIndex;
  const entries = batch.map(({ data }, at): Entry => ({ type: 'normal', term: 1, index: after + at + 1, data }));
  underWay.push({ last: after + batch.length, responses: batch.map(({ response }) => response) });
  for (const to of FOLLOWERS) transport.send(to, { type: 'feed', term: 1, after, entries });
  write(entries);
}

const store = await openStore(join(directory, `bare${id}`), {
  onStored: (writes) => {
    const applied = writes.at(-1)?.token ?? 0;
    if (writes.some(({ outcome }) => !outcome.ok)) throw new Error('a write has failed');
    if (id === 1) stored(id, applied);
    else transport.send(1, { type: 'subscribe', applied, wants: 'next', beat: 0, read: '' });
  },
});
await store.load();
const { node } = await loopbackNode();
let peers = 0;
const transport = new Libp2pTransport({
  node,
  clusterId: TEST_CLUSTER,
  hostId: id,
  log: () => undefined,
  onMessage: (from, message) => {
    if (message.type === 'feed') write(message.entries);
    else if (message.type === 'subscribe') stored(from, message.applied);
  },
  onPeer: () => {
    if (++peers === FOLLOWERS.length) process.send?.('connected');
  },
});
await transport.start();

const server = createServer({ keepAliveTimeout: 0 }, (request, response) => {
  const chunks: Buffer[] = [];
  request.on('data', (chunk) => chunks.push(chunk));
  request.on('end', () => {
    if (waiting.push({ data: Buffer.concat(chunks), response }) === 1) setImmediate(propose);
  });
});
await once(server.listen(join(directory, `bare${id}.sock`)), 'listening');
process.once('disconnect', () => process.exit());
process.send?.({ id, peerId: node.peerId, addresses: node.addresses() });
transport.setPeers((await once(process, 'message'))[0]);
