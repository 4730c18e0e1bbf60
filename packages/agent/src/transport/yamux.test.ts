/** Earlier builds use libp2p's own noise and yamux, so these are the other side in most tests. */
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { buffer } from 'node:stream/consumers';
import { noise } from '@chainsafe/libp2p-noise';
import { yamux } from '@chainsafe/libp2p-yamux';
import type { Libp2p, Stream } from '@libp2p/interface';
import { tcp } from '@libp2p/tcp';
import { encodeFrames } from '@n3x/core/wire/frame';
import { WireError } from '@n3x/core/wire/wire-error';
import { createLibp2p } from 'libp2p';
import t, { type Test } from 'tap';
import { receive } from './direct-reading.ts';
import { FrameStream } from './frame-stream.ts';
import { noiseEncrypter } from './noise.ts';
import { SecureStream } from './secure-stream.ts';
import { StreamDuplex } from './stream-duplex.ts';
import { until } from './test-loopback.ts';
import { yamuxMuxer } from './yamux.ts';
import { DATA_BYTES_MAX, encodeFrame, FLAG, FRAME } from './yamux-frames.ts';
import { YamuxStream } from './yamux-stream.ts';

const MIB = 1024 * 1024;
type Kind = 'n3x' | 'library';

/** The same encrypter, which names no muxer in its handshake. */
function reticent(make: typeof noiseEncrypter): typeof noiseEncrypter {
  return (components) => {
    const encrypter = make(components);
    const skipStreamMuxerNegotiation = true;
    return {
      protocol: encrypter.protocol,
      secureInbound: (tcp, options) => encrypter.secureInbound(tcp, options),
      secureOutbound: (tcp, options) => encrypter.secureOutbound(tcp, { ...options, skipStreamMuxerNegotiation }),
    };
  };
}

async function start(t: Test, kind: Kind, isReticent = false): Promise<Libp2p> {
  const encrypter = kind === 'n3x' ? noiseEncrypter : noise();
  const node = await createLibp2p({
    addresses: { listen: ['/ip4/127.0.0.1/tcp/0'] },
    transports: [tcp()],
    connectionEncrypters: [isReticent ? reticent(encrypter) : encrypter],
    streamMuxers: [kind === 'n3x' ? yamuxMuxer : yamux()],
    connectionMonitor: { enabled: false },
  });
  t.teardown(() => node.stop());
  return node;
}

/** A connection, and a function that opens a stream on it and returns both ends. */
async function connected(t: Test, dialling: Kind, listening: Kind, isReticent = false) {
  const near = await start(t, dialling, isReticent);
  const far = await start(t, listening);
  const accepted: Stream[] = [];
  await far.handle('/test', (stream) => void accepted.push(stream));
  const connection = await near.dial(far.getMultiaddrs());
  const open = async (): Promise<[Stream, Stream]> => {
    const stream = await connection.newStream('/test');
    await until('the stream is accepted', () => accepted.length > 0);
    return [stream, accepted.pop() ?? stream];
  };
  return { connection, far, open };
}

for (const [dialling, listening] of [
  ['n3x', 'library'],
  ['library', 'n3x'],
  ['n3x', 'n3x'],
] as const) {
  t.test(`${dialling} dials ${listening}`, async (t) => {
    const { connection, far, open } = await connected(t, dialling, listening);

    const echoes: Promise<boolean>[] = [];
    for (const bytes of [1, DATA_BYTES_MAX + 1, MIB / 4, 3 * MIB, 3 * MIB]) {
      const [here, there] = (await open()).map((stream) => new StreamDuplex(stream));
      if (here === undefined || there === undefined) throw new Error('a stream has two ends');
      const sent = randomBytes(bytes);
      there.pipe(there);
      echoes.push(buffer(here.end(sent)).then((back) => back.equals(sent)));
    }
    t.same(await Promise.all(echoes), [true, true, true, true, true], 'streams carry many windows in both directions');
    await until('ended streams are forgotten', () => connection.streams.length === 0);

    const [sender, paused] = await open();
    let arrived = 0;
    receive(paused, (bytes) => {
      arrived += bytes.length;
    });
    paused.pause();
    t.equal(sender.send(Buffer.alloc(2 * MIB)), false);
    await until('the window is used up', () => paused.readBufferLength + sender.writeBufferLength === 2 * MIB);
    const [reset, other] = await open();
    t.ok(arrived === 0 && paused.readBufferLength <= MIB / 4, 'a paused stream gets one window, and blocks no other');
    paused.resume();
    await until('the rest has arrived', () => arrived === 2 * MIB);

    reset.abort(new Error('enough'));
    await until('the other end is reset', () => other.status === 'reset');
    await connection.close();
    await until('the other side has closed', () => far.getConnections().length === 0 && paused.status !== 'open');
  });

  t.test(`${dialling} and ${listening} can also agree on yamux after the handshake`, async (t) => {
    const { open } = await connected(t, dialling, listening, true);
    t.equal((await open())[1].protocol, '/test');
  });
}

/** Resolves when frames over a stream have ended. */
function endOfFrames(stream: Stream, onData = (): void => undefined): Promise<Error | undefined> {
  const none = (): void => undefined;
  return new Promise((onEnd) => new FrameStream(stream, MIB, { onPayload: none, onDrain: none, onData, onEnd }));
}

t.test('a reader that comes after the end of its stream learns of it', async (t) => {
  const { open } = await connected(t, 'n3x', 'n3x');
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
  const { open, connection } = await connected(t, 'n3x', 'n3x');
  const cutBy = async (cut: (sender: Stream) => unknown) => {
    const [sender, reader] = await open();
    sender.send(encodeFrames([new Uint8Array(100)], Buffer.alloc).subarray(0, 50));
    return (await endOfFrames(reader, () => void setImmediate(cut, sender))) instanceof WireError;
  };
  t.ok(await cutBy((sender) => sender.close()));
  t.notOk(await cutBy((sender) => sender.abort(new Error('enough'))));
  t.notOk(await cutBy(() => connection.abort(new Error('enough'))));
});

/** Shows each frame that any connection sends. Returns a function that ends this. */
function watchWrites(inspect: (secured: SecureStream, frame: Uint8Array) => void): () => void {
  const { write } = SecureStream.prototype;
  SecureStream.prototype.write = function (frame) {
    inspect(this, frame);
    return write.call(this, frame);
  };
  return () => {
    SecureStream.prototype.write = write;
  };
}

t.test('short messages cost no window update each, and long ones go in short frames', async (t) => {
  const { open } = await connected(t, 'n3x', 'n3x');
  const [sender, receiver] = await open();
  let arrived = 0;
  receive(receiver, (bytes) => {
    arrived += bytes.length;
  });
  const frames: { type: number | undefined; bytes: number }[] = [];
  t.teardown(watchWrites((_secured, frame) => frames.push({ type: frame[1], bytes: frame.length })));
  for (let i = 0; i < 4_000; i++) sender.send(Buffer.alloc(200));
  sender.send(Buffer.alloc(200_000));
  await until('all has arrived', () => arrived === 1_000_000);
  const updates = frames.filter(({ type }) => type === FRAME.window).length;
  t.ok(updates > 0 && updates < 8, `${updates} window updates`);
  t.equal(Math.max(...frames.map(({ bytes }) => bytes)), 12 + DATA_BYTES_MAX);
});

/** A connection to an n3x, and the secured stream of the dialling side for frames by hand. */
async function byHand(t: Test) {
  const writers: SecureStream[] = [];
  const stop = watchWrites((secured) => writers.push(secured));
  const all = await connected(t, 'n3x', 'n3x');
  await all.open().finally(stop);
  const secured = writers.find(({ direction }) => direction === 'outbound');
  if (secured === undefined) throw new Error('nothing was written');
  return { ...all, secured };
}

const frame = (...fields: Parameters<typeof encodeFrame>) => encodeFrame(...fields).slice();
const FAULTS: Record<string, Uint8Array> = {
  'another version': frame(FRAME.window, 0, 1, 0).fill(1, 0, 1),
  'an unknown type': frame(9, 0, 1, 0),
  'data for the connection': frame(FRAME.data, 0, 0, 0),
  'a ping for a stream': frame(FRAME.ping, FLAG.syn, 1, 0),
  'an answer to no ping': frame(FRAME.ping, FLAG.ack, 0, 77),
  'an id of the other side': frame(FRAME.window, FLAG.syn, 2, 0),
  'more than the window': frame(FRAME.data, 0, 1, MIB / 4 + 1),
};

for (const [what, bytes] of Object.entries(FAULTS)) {
  t.test(`${what} ends the connection`, async (t) => {
    const { connection, secured } = await byHand(t);
    secured.write(bytes);
    await once(connection, 'close');
    t.not(connection.status, 'open');
  });
}

t.test('data for an unknown stream is skipped, and streams beyond the limit are refused', async (t) => {
  const { far, open, secured } = await byHand(t);
  secured.write(frame(FRAME.data, 0, 99, 3, Uint8Array.of(1, 2, 3)));
  await open();
  for (let id = 101; id < 2_201; id += 2) secured.write(frame(FRAME.window, FLAG.syn, id, 0));
  await t.rejects(open());
  t.equal(far.getConnections()[0]?.streams.length, 1_000);
});

t.test('a peer that asks without reading is cut off', async (t) => {
  const { far, secured } = await byHand(t);
  secured.pause();
  const pings = Buffer.concat(Array.from({ length: 5_000 }, () => frame(FRAME.ping, FLAG.syn, 0, 0)));
  await until('the connection has ended', () => {
    secured.write(pings);
    return far.getConnections().length === 0;
  });
  t.pass();
});

t.test('many streams may come with the end of the handshake', async (t) => {
  const near = await start(t, 'n3x');
  const far = await start(t, 'n3x');
  await far.handle('/test', () => undefined);
  const connection = await near.dial(far.getMultiaddrs());
  const streams = await Promise.all(Array.from({ length: 20 }, () => connection.newStream('/test')));
  t.equal(streams.length, 20);
});

t.test('a connection ends when its peer gives it up', async (t) => {
  const { far, secured } = await byHand(t);
  secured.write(frame(FRAME.goAway, 0, 0, 0));
  await until('the connection has ended', () => far.getConnections().length === 0);
  t.pass();
});

t.test('a full connection takes no more data for further credit', async (t) => {
  let sent = 0;
  const { log } = (await connected(t, 'n3x', 'n3x')).connection;
  const sendFrame = (type: number, _flags: number, _id: number, length: number) => {
    if (type === FRAME.data) sent += length;
    return sent < MIB / 4;
  };
  const stream = new YamuxStream({ log, roundTripMs: undefined, isFull: true, sendFrame }, 1, 'outbound');
  stream.send(new Uint8Array(MIB));
  for (let grants = 0; grants < 8; grants++) {
    stream.credited(DATA_BYTES_MAX);
    await new Promise(setImmediate);
  }
  t.equal(sent, MIB / 4);
  stream.abort(new Error('done'));
});
