import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { buffer } from 'node:stream/consumers';
import { noise } from '@chainsafe/libp2p-noise';
import type { MessageStream, Stream } from '@libp2p/interface';
import { tcp } from '@libp2p/tcp';
import { encodeFrames } from '@n3x/core/wire/frame';
import { WireError } from '@n3x/core/wire/wire-error';
import { createLibp2p } from 'libp2p';
import t, { type Test } from 'tap';
import { FrameStream } from './frame-stream.ts';
import { yamuxMuxer } from './muxer.ts';
import { StreamDuplex } from './stream-duplex.ts';
import { SLICE_BYTES, StreamWriter } from './stream-writer.ts';
import { until } from './test-loopback.ts';

const MIB = 1024 * 1024;
const none = (): void => undefined;

/** A node, and the encrypted connections below its muxers. */
async function start(t: Test) {
  const secured: MessageStream[] = [];
  const muxer = yamuxMuxer();
  const createStreamMuxer = (connection: MessageStream) => {
    secured.push(connection);
    return muxer.createStreamMuxer(connection);
  };
  const node = await createLibp2p({
    addresses: { listen: ['/ip4/127.0.0.1/tcp/0'] },
    transports: [tcp()],
    connectionEncrypters: [noise()],
    streamMuxers: [() => ({ protocol: muxer.protocol, createStreamMuxer })],
    connectionMonitor: { enabled: false },
  });
  t.teardown(() => node.stop());
  return { node, secured };
}

/** A connection, and a function that opens a stream on it and returns both ends. */
async function connected(t: Test) {
  const near = await start(t);
  const far = await start(t);
  const accepted: Stream[] = [];
  await far.node.handle('/test', (stream) => void accepted.push(stream));
  const connection = await near.node.dial(far.node.getMultiaddrs());
  const open = async (): Promise<[Stream, Stream]> => {
    const stream = await connection.newStream('/test');
    await until('the stream is accepted', () => accepted.length > 0);
    return [stream, accepted.pop() ?? stream];
  };
  const below = ({ secured: [first] }: typeof near): MessageStream => {
    if (first === undefined) throw new Error('the node has no connection');
    return first;
  };
  return { connection, far: far.node, open, nearSecured: () => below(near) };
}

t.test('streams carry many windows in both directions', async (t) => {
  const { connection, open } = await connected(t);
  const echoes: Promise<boolean>[] = [];
  for (const bytes of [1, SLICE_BYTES + 1, MIB / 4, 3 * MIB, 3 * MIB]) {
    const [here, there] = await open();
    const echo = new StreamDuplex(there);
    const sent = randomBytes(bytes);
    echo.pipe(echo);
    echoes.push(buffer(new StreamDuplex(here).end(sent)).then((back) => back.equals(sent)));
  }
  t.same(await Promise.all(echoes), [true, true, true, true, true]);
  await until('ended streams are forgotten', () => connection.streams.length === 0);
});

t.test('small messages get few window updates, and never use up the window', async (t) => {
  const { open, nearSecured } = await connected(t);
  const [here, there] = await open();
  let packets = 0;
  nearSecured().addEventListener('message', () => void packets++);
  const messages = 600;
  const message = new Uint8Array(MIB / 512);
  for (let sent = 0; sent < messages; sent++) {
    const arrived = once(there, 'message');
    here.send(message);
    await arrived;
  }
  t.ok(packets > 0 && packets < messages / 4, `${packets} packets came back`);
});

t.test('a paused stream gets one window and blocks no other, and queued data goes in slices', async (t) => {
  const { open, nearSecured } = await connected(t);
  const [sender, paused] = await open();
  let arrived = 0;
  paused.addEventListener('message', ({ data }) => {
    arrived += data.byteLength;
  });
  paused.pause();
  const sent = t.capture(nearSecured(), 'send', nearSecured().send);
  let drains = 0;
  const writer = new StreamWriter(sender, 'control', () => drains++);
  t.equal(writer.write(Buffer.alloc(4 * MIB)), false);
  await until('the window is used up', () => paused.readBufferLength + writer.bufferedBytes === 4 * MIB);
  await open();
  t.same([arrived, drains], [0, 0]);
  t.ok(paused.readBufferLength <= MIB);
  paused.resume();
  await until('the rest has arrived', () => arrived === 4 * MIB && drains > 0);
  t.equal(Math.max(...sent().map(({ args: [frame] }) => frame.byteLength)), 12 + SLICE_BYTES);
});

t.test('closing sends what is queued', async (t) => {
  const [sender, reader] = await (await connected(t)).open();
  const writer = new StreamWriter(sender, 'control', none);
  const sent = randomBytes(2 * MIB);
  writer.write(sent);
  const [arrived] = await Promise.all([buffer(new StreamDuplex(reader)), writer.close()]);
  t.ok(arrived.equals(sent));
  t.throws(() => writer.write(sent), /closed/);
});

t.test('on a full connection, a control stream writes before older bulk streams', async (t) => {
  const { open, nearSecured } = await connected(t);
  const pairs = [await open(), await open(), await open()];
  const order: number[] = [];
  for (const [number, [sender, reader]] of pairs.entries()) {
    reader.addEventListener('message', () => order.push(number));
    sender.writableNeedsDrain = true;
    new StreamWriter(sender, number < 2 ? 'bulk' : 'control', none).write(Buffer.of(number));
  }
  nearSecured().dispatchEvent(new Event('drain'));
  await until('all has arrived', () => order.length === 3);
  t.same(order, [2, 0, 1]);
});

/** Resolves when frames over a stream have ended. */
function endOfFrames(stream: Stream, onData = none): Promise<Error | undefined> {
  return new Promise((onEnd) => new FrameStream(stream, MIB, { onPayload: none, onDrain: none, onData, onEnd }));
}

t.test('a reader that comes after the end of its stream learns of it', async (t) => {
  const { open } = await connected(t);
  const ended = async (how: 'reset' | 'close'): Promise<Stream> => {
    const [here, there] = await open();
    if (how === 'reset') there.abort(new Error('refused'));
    else await there.close();
    await until('its end has arrived', () => here.readableEnded);
    return here;
  };
  await t.rejects(buffer(new StreamDuplex(await ended('reset'))), /reset/);
  t.equal((await buffer(new StreamDuplex(await ended('close')))).length, 0);
  t.equal(await endOfFrames(await ended('reset')), undefined);
  t.equal(await endOfFrames(await ended('close')), undefined);
});

t.test('only a peer that closes its stream within a frame is at fault', async (t) => {
  const { open, connection } = await connected(t);
  const cutBy = async (cut: (sender: Stream) => unknown) => {
    const [sender, reader] = await open();
    sender.send(encodeFrames([new Uint8Array(100)], Buffer.alloc).subarray(0, 50));
    return (await endOfFrames(reader, () => void setImmediate(cut, sender))) instanceof WireError;
  };
  t.ok(await cutBy((sender) => sender.close()));
  t.notOk(await cutBy((sender) => sender.abort(new Error('enough'))));
  t.notOk(await cutBy(() => connection.abort(new Error('enough'))));
});

t.test('a connection may end while a stream opens', async (t) => {
  const { connection, nearSecured } = await connected(t);
  const opening = connection.newStream('/test');
  nearSecured().abort(new Error('enough'));
  await t.rejects(opening);
});

t.test('a peer that asks without reading is cut off', async (t) => {
  const { far, open, nearSecured } = await connected(t);
  await open();
  nearSecured().pause();
  const ping = Buffer.from('000200010000000000000000', 'hex');
  const pings = Buffer.concat(Array.from({ length: 5_000 }, () => ping));
  await until('the connection has ended', () => {
    if (!nearSecured().writableNeedsDrain) nearSecured().send(pings);
    return far.getConnections().length === 0;
  });
  t.pass();
});

t.test('busy streams take turns on a full connection', async (t) => {
  const { open, nearSecured } = await connected(t);
  const pairs = [await open(), await open()];
  const { send } = nearSecured();
  const arrived = [0, 0];
  // Each frame finds the connection full.
  nearSecured().send = (frame) => send(frame) && false;
  for (const [number, [sender, reader]] of pairs.entries()) {
    reader.addEventListener('message', ({ data }) => {
      arrived[number] = (arrived[number] ?? 0) + data.byteLength;
    });
    sender.writableNeedsDrain = true;
    new StreamWriter(sender, 'control', none).write(Buffer.alloc(6 * SLICE_BYTES));
  }
  for (let drains = 0; drains < 4; drains++) {
    nearSecured().dispatchEvent(new Event('drain'));
    await Promise.resolve().then(none);
  }
  await until('both have sent', () => arrived.every((bytes) => bytes > 0));
  t.pass();
});

t.test('an answer that comes with the negotiation is not lost', async (t) => {
  const { connection, far } = await connected(t);
  await far.handle('/early', (stream) => void new StreamDuplex(stream).end('hello'));
  t.equal(String(await buffer(new StreamDuplex(await connection.newStream('/early')))), 'hello');
});

t.test('a frame for a closing connection is dropped', async (t) => {
  const { connection, nearSecured } = await connected(t);
  const closing = connection.close();
  await until('it is closing', () => connection.status !== 'open');
  t.equal(nearSecured().send(Buffer.alloc(12)), false);
  await closing;
});

for (const [what, header] of Object.entries({
  'a frame of 4 GiB': '0000000000000063ffffffff',
  "the peer's goAway": '000300000000000000000000',
})) {
  t.test(`${what} ends the connection`, async (t) => {
    const { far, open, nearSecured } = await connected(t);
    await open();
    for (const byte of Buffer.from(header, 'hex')) nearSecured().send(Buffer.of(byte));
    await until('the connection has ended', () => far.getConnections().length === 0);
    t.pass();
  });
}

t.test('many streams may come with the end of the handshake', async (t) => {
  const { connection } = await connected(t);
  const streams = await Promise.all(Array.from({ length: 20 }, () => connection.newStream('/test')));
  t.equal(streams.length, 20);
});
