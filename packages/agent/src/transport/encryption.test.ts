import { once } from 'node:events';
import { connect, createServer } from 'node:net';
import { multiaddr } from '@multiformats/multiaddr';
import t, { type Test } from 'tap';
import { loopbackNode, stopAll, until } from './test-loopback.ts';
import { testPort } from './test-port.ts';

/** A stream between two nodes. `relay.change` gets each piece that the dialling one sends, and returns what arrives. */
async function relayed(t: Test, change = (piece: Buffer): Buffer[] => [piece]) {
  const near = await loopbackNode();
  const far = await loopbackNode();
  far.node.setMembers(new Set([near.node.peerId]));
  const arrived: number[] = [];
  await far.node.serve(
    '/test',
    (stream) => stream.addEventListener('message', ({ data }) => arrived.push(...data.subarray())),
    {},
  );
  const [, farPort] = multiaddr(far.node.addresses()[0]).getComponents();
  const relay = { change };
  const server = createServer(async (from) => {
    const to = connect({ port: Number(farPort?.value), host: '127.0.0.1', noDelay: true });
    to.on('close', () => from.destroy()).on('error', () => undefined);
    from.on('close', () => to.destroy()).on('error', () => undefined);
    to.pipe(from);
    from.on('data', async (piece: Buffer) => {
      from.pause();
      for (const part of relay.change(piece)) await new Promise((next) => to.write(part, () => setImmediate(next)));
      from.resume();
    });
  });
  const port = await testPort();
  await once(server.listen(port, '127.0.0.1'), 'listening');
  t.teardown(async () => {
    await stopAll(near, far);
    server.close();
  });
  const connection = await near.node.connect(
    far.node.peerId,
    [`/ip4/127.0.0.1/tcp/${port}`],
    AbortSignal.timeout(60_000),
  );
  return { connection, stream: await connection.newStream('/test'), arrived, relay };
}

t.test('the handshake and messages may arrive byte by byte', async (t) => {
  const { stream, arrived } = await relayed(t, (piece) => [...piece].map((byte) => Buffer.of(byte)));
  stream.send(Buffer.of(1, 2, 3));
  stream.send(Buffer.of(4));
  await until('all has arrived', () => arrived.length === 4);
  t.same(arrived, [1, 2, 3, 4]);
});

const FORGERIES: Record<string, (piece: Buffer) => Buffer[]> = {
  'a changed message': (piece) => [Buffer.from(piece.map((byte, at) => (at === 14 ? byte ^ 1 : byte)))],
  'a message without a tag': (piece) => [Buffer.concat([Buffer.of(0, 1, 7), piece])],
  'a repeated message': (piece) => [Buffer.concat([piece, piece])],
};

for (const [what, change] of Object.entries(FORGERIES)) {
  t.test(`${what} ends the connection, and nothing after it is passed on`, async (t) => {
    const { connection, stream, arrived, relay } = await relayed(t);
    stream.send(Buffer.of(1));
    await until('the first has arrived', () => arrived.length === 1);
    relay.change = change;
    stream.send(Buffer.of(2));
    await until('the connection has ended', () => connection.status !== 'open');
    t.same(arrived, what === 'a repeated message' ? [1, 2] : [1]);
  });
}
