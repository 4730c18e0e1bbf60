import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { connect, createServer, type Socket } from 'node:net';
import { buffer } from 'node:stream/consumers';
import t, { type Test } from 'tap';
import { RANGES_PROTOCOL } from './copy-streams.ts';
import { jsonExchange } from './json-exchange.ts';
import type { MemberStreamsOptions } from './member-streams.ts';
import { PEER_PROTOCOL } from './peer-link.ts';
import { STORAGE_ADDRESS_PROTOCOL, type StorageEndpoint, StorageStreams } from './storage-streams.ts';
import { introduce, loopbackMember, loopbackNode, stopAll, until } from './test-loopback.ts';
import { testPort } from './test-port.ts';

const DATA = randomBytes(1024 * 1024);
const PATIENT_MS = 60_000;

/** With a storage address, without one, or a build that knows none. */
type Kind = 'storage' | 'none';

/** A member that sends {@link DATA} on each stream. Its storage address is another one of loopback. */
async function side(t: Test, id: number, kind: Kind, openMs = PATIENT_MS) {
  const member = await loopbackMember(id);
  const place = { ip: `127.0.20.${id}`, port: await testPort() };
  const options: MemberStreamsOptions = {
    protocol: RANGES_PROTOCOL,
    maxStreams: 8,
    node: member.node,
    transport: member.transport,
    log: (level, event, fields) => member.lines.push({ level, event, fields }),
    onStream: (duplex) => {
      duplex.on('error', () => undefined);
      duplex.once('data', () => duplex.end(DATA));
    },
  };
  const streams = new StorageStreams({ ...options, openMs, place: kind === 'none' ? null : () => ({ ...place }) });
  await streams.start();
  streams.prepare();
  await until(
    'it listens',
    () => kind !== 'storage' || member.lines.some(({ event }) => event === 'transport.storageReady'),
  );
  t.teardown(async () => {
    await streams.stop();
    await stopAll(member);
  });
  return { ...member, streams, place };
}

type Side = Awaited<ReturnType<typeof side>>;

async function pair(t: Test, first: Kind = 'storage', second: Kind = 'storage', openMs = PATIENT_MS) {
  const a = await side(t, 1, first, openMs);
  const b = await side(t, 2, second);
  introduce(a, b);
  await until('connected', () => a.connected.get(2) === true && b.connected.get(1) === true);
  return [a, b] as const;
}

/** Copies the data, and returns the target's log line about the way. */
async function copy(t: Test, target: Side, source: Side) {
  const duplex = await target.streams.open(source.id);
  duplex.end('request');
  t.ok((await buffer(duplex)).equals(DATA), 'the data arrives');
  return target.lines.findLast(({ event }) => /^transport\.storage(?:Not)?Used$/.test(event));
}

/** Lets `source` give another answer about its storage address. */
async function answerWith(source: Side, answer: unknown): Promise<void> {
  await source.node.unserve(STORAGE_ADDRESS_PROTOCOL);
  await source.node.serve(STORAGE_ADDRESS_PROTOCOL, (stream) => jsonExchange(stream, 1024).send(answer), {});
}

/** A relay in front of the storage address of `source`. It counts the source's bytes, and drops those beyond `limit`. */
async function relay(t: Test, source: Side, limit = Number.POSITIVE_INFINITY) {
  const seen = { bytes: 0, callers: new Set<string | undefined>(), open: new Set<Socket>() };
  const server = createServer((near) => {
    const far = connect(source.place.port, source.place.ip);
    seen.callers.add(near.remoteAddress);
    seen.open.add(near);
    near.pipe(far).on('data', (data: Buffer) => {
      seen.bytes += data.length;
      if (seen.bytes <= limit) near.write(data);
    });
    const end = (): void => {
      seen.open.delete(near.destroy());
      far.destroy();
    };
    for (const socket of [near, far]) socket.on('error', end).on('close', end);
  });
  const place = { ip: source.place.ip, port: await testPort() };
  await once(server.listen(place.port, place.ip), 'listening');
  t.teardown(() => void server.close());
  await answerWith(source, place);
  return seen;
}

const addressOf = ({ ip, port }: StorageEndpoint): string => `/ip4/${ip}/tcp/${port}`;
const usual = (level: string, message: RegExp) => ({ level, event: 'transport.storageNotUsed', fields: { message } });

t.test('a copy goes between the storage addresses, on a connection that ends with it', async (t) => {
  const [a, b] = await pair(t);
  const seen = await relay(t, b);
  t.match(await copy(t, a, b), { event: 'transport.storageUsed', fields: { from: b.place.ip, to: a.place.ip } });
  t.ok(seen.bytes > DATA.length);
  t.same([...seen.callers], [a.place.ip]);
  await until('the connection is closed', () => seen.open.size === 0);
});

t.test('copies in both directions overlap, and the end of one does not end another', async (t) => {
  const [a, b] = await pair(t);
  const [last] = await Promise.all([a.streams.open(2), copy(t, a, b), copy(t, a, b), copy(t, b, a)]);
  t.ok((await buffer(last.end('request'))).equals(DATA));
  t.equal([...a.lines, ...b.lines].filter(({ event }) => event === 'transport.storageUsed').length, 4);
});

t.test('the storage address serves neither Raft nor strangers, and cuts a removed member off', async (t) => {
  const [a, b] = await pair(t);
  const twin = await loopbackNode({ identity: a.identity });
  const stranger = await loopbackNode();
  t.teardown(() => stopAll(twin, stranger));
  const signal = AbortSignal.timeout(PATIENT_MS);
  const open = async ({ node }: typeof twin, address: string, protocol: string) =>
    (await node.connectToAnyone(address, signal)).newStream([protocol], { signal });
  await t.rejects(open(twin, addressOf(b.place), PEER_PROTOCOL), { name: 'UnsupportedProtocolError' });
  b.node.allowNonMembers(true);
  await t.rejects(open(stranger, addressOf(b.place), RANGES_PROTOCOL));

  const duplex = await a.streams.open(2);
  duplex.on('error', () => undefined).resume();
  b.transport.setPeers([]);
  await until('the copy has ended', () => duplex.destroyed || duplex.readableEnded);
});

t.test('hosts without a storage address copy the usual way', async (t) => {
  const [a, b] = await pair(t, 'storage', 'none');
  t.match(await copy(t, a, b), usual('info', /the other host has no network\.storage$/));
  t.match(await copy(t, b, a), usual('info', /this host has no network\.storage$/));
  await t.rejects(a.streams.open(7), { code: 'N3X_UNREACHABLE' });
});

t.test('a storage address that does not work is a warning, and the copy takes the usual way', async (t) => {
  const [a, b] = await pair(t);
  const other = await side(t, 3, 'storage');
  for (const [answer, message] of [
    [{ ...b.place, port: await testPort() }, /127\.0\.20\.2 port \d+ cannot be reached: .*ECONNREFUSED/],
    [other.place, /another host answers$/],
    [{ ...b.place, ip: '::1' }, /use the same IP version/],
    [{ ...b.place, port: 0 }, /invalid storage address$/],
  ] as const) {
    await answerWith(b, answer);
    t.match(await copy(t, a, b), usual('warn', message));
  }
});

t.test('a network that lets a connection open and then drops its data is not used', async (t) => {
  const [a, b] = await pair(t, 'storage', 'storage', 500);
  await relay(t, b, 8_000);
  t.match(await copy(t, a, b), usual('warn', /^this copy uses the cluster network/));
});

t.test('a new address is used as soon as the host can listen on it', async (t) => {
  const [a, b] = await pair(t);
  b.place.ip = '127.0.20.9';
  const inTheWay = createServer().listen(b.place.port, b.place.ip);
  await once(inTheWay, 'listening');
  t.match(await copy(t, a, b), usual('warn', /the other host says: cannot listen .* network\.storage_port$/));
  t.match(await copy(t, b, a), usual('warn', /network: cannot listen on 127\.0\.20\.9/));
  await once(inTheWay.close(), 'close');
  t.match(await copy(t, a, b), { event: 'transport.storageUsed', fields: { from: '127.0.20.9' } });
});
