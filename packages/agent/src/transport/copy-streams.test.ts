import { once } from 'node:events';
import type { Duplex } from 'node:stream';
import { TLSSocket } from 'node:tls';
import t from 'tap';
import { CopyStreams } from './copy-streams.ts';
import { dialDirect, TICKET_BYTES } from './direct-links.ts';
import { introduce, type LoopbackMember, loopbackMember, stopAll, until } from './test-loopback.ts';
import { testPort } from './test-port.ts';

const echo = (duplex: Duplex): void => void duplex.on('error', () => undefined).pipe(duplex);

async function pair(t: { teardown(end: () => Promise<void>): unknown }): Promise<[LoopbackMember, LoopbackMember]> {
  const one = await loopbackMember(1);
  const two = await loopbackMember(2);
  t.teardown(() => stopAll(one, two));
  introduce(one, two);
  await until('connected', () => one.connected.get(2) === true && two.connected.get(1) === true);
  return [one, two];
}

async function streamsOf({ node, transport, lines }: LoopbackMember, storageIp?: string): Promise<CopyStreams> {
  const port = await testPort();
  const streams = new CopyStreams({
    node,
    transport,
    directMs: 60_000,
    onStream: echo,
    place: storageIp === undefined ? null : () => ({ ip: storageIp, port }),
    log: (level, event, fields) => lines.push({ level, event, fields }),
  });
  await streams.start();
  return streams;
}

async function echoes(duplex: Duplex): Promise<boolean> {
  let text = '';
  duplex.on('error', () => undefined).on('data', (piece: Uint8Array) => (text += Buffer.from(piece).toString()));
  duplex.write('hello');
  await until('it answers', () => text.length >= 5);
  return text === 'hello';
}

function placeOf({ node }: LoopbackMember) {
  return { host: '127.0.0.1', port: Number(node.addresses()[0]?.split('/')[4]) };
}

t.test('a copy has a connection of its own, which ends with the membership', async (t) => {
  const [one, two] = await pair(t);
  const first = await streamsOf(one);
  const second = await streamsOf(two);
  // One of them has dialled the usual connection, and the other has accepted it.
  const opened = [await first.open(2), await second.open(1)];
  for (const duplex of opened) {
    t.equal(duplex instanceof TLSSocket && duplex.getProtocol(), 'TLSv1.3');
    t.ok(await echoes(duplex));
  }
  one.transport.setPeers([]);
  await until('both are cut', () => opened.every((duplex) => duplex.destroyed));
});

t.test('that connection uses the storage network', async (t) => {
  const [one, two] = await pair(t);
  const streams = [await streamsOf(one, '127.0.0.2'), await streamsOf(two, '127.0.0.3')] as const;
  const duplex = await streams[1].open(1);
  t.same(duplex instanceof TLSSocket && [duplex.localAddress, duplex.remoteAddress], ['127.0.0.3', '127.0.0.2']);
  t.ok(await echoes(duplex));
  for (const one of streams) await one.stop();
});

t.test('without a direct link, the copy stays on the usual connection', async (t) => {
  const [one, two] = await pair(t);
  await streamsOf(one);
  const second = await streamsOf(two);
  const issue = one.node.directLinks.issue.bind(one.node.directLinks);
  one.node.directLinks.issue = async () => ({ ...(await issue()), bytes: Buffer.alloc(TICKET_BYTES) });
  const duplex = await second.open(1);
  t.notOk(duplex instanceof TLSSocket);
  t.ok(await echoes(duplex));
  t.ok(two.lines.some(({ event }) => event === 'transport.directNotUsed'));
});

t.test('a ticket needs its key, works once, and leaves other connections alone', async (t) => {
  const [one, two] = await pair(t);
  const dial = (bytes: Buffer) => dialDirect(placeOf(one), bytes, AbortSignal.timeout(60_000));
  const ticket = await one.node.directLinks.issue();
  const spare = await one.node.directLinks.issue();
  await t.rejects(dial(Buffer.concat([ticket.bytes.subarray(0, -8), Buffer.alloc(8)])));
  const socket = await dial(ticket.bytes);
  (await ticket.link).end();
  await once(socket.resume(), 'close');
  await t.rejects(dial(ticket.bytes));
  const address = `${one.node.addresses()[0]}/p2p/${one.node.peerId}`;
  t.equal((await two.node.connectToAnyone(address, AbortSignal.timeout(60_000))).status, 'open');
  spare.withdraw();
});
