import { open, readFile, stat } from 'node:fs/promises';
import { join } from 'node:path';
import * as fc from 'fast-check';
import t from 'tap';
import { Pace } from '../../../base/pace.ts';
import { RANGES_PROTOCOL } from '../../../transport/copy-streams.ts';
import { loopbackNode, stopAll, until } from '../../../transport/test-loopback.ts';
import { CHUNK_BYTES, COPY_FILE } from '../copy/copy-store.ts';
import { BLOCK_BYTES, encode, encodeRead, READ_BYTES } from '../copy/range-frames.ts';
import { Copying, digestOfFile, MOVE, putVolume, type Tamper, VOLUME } from './test-copying.ts';

/** Sixteen chunks, five of them with data. */
const CHUNKS = ['a', undefined, 'b', 'c', undefined, undefined, 'd', ...Array(8).fill(undefined), 'e'] as const;
const DATA_BYTES = CHUNKS.filter((chunk) => chunk !== undefined).length * CHUNK_BYTES;
const OPENING = encode('open', { image: { uid: VOLUME.uid, move: MOVE }, key: '00'.repeat(16) });

/** Cuts the stream once so many bytes have come. */
const cutAfter =
  (bytes: number): Tamper =>
  (piece, before) =>
    before + piece.length > bytes ? undefined : piece;

const copies = (copying: Copying) => copying.target.list(() => undefined).then(({ copies }) => copies);

t.test('a copy is the same, byte by byte, and stays sparse', async (t) => {
  const copying = await Copying.create(t);
  await putVolume(copying.source, CHUNKS);
  t.equal((await copying.copy())?.sentBytes, DATA_BYTES);
  const image = copying.image('.v5-0.copy');
  t.equal(await digestOfFile(image), await digestOfFile(join(copying.directory, 'source/v5-0/volume.img')));
  const { size, blocks } = await stat(image);
  t.equal(size, CHUNKS.length * CHUNK_BYTES);
  t.ok(blocks * 512 < DATA_BYTES + CHUNK_BYTES, `${blocks} blocks are taken`);
  const whole = { uid: 'v5-0', pool: 'default', move: MOVE, epoch: 7, copiedBytes: size, isWhole: true };
  t.same(await copying.target.list(() => undefined), { volumes: [], copies: [whole] }, 'it is no volume yet');
  t.equal(await copying.copy(), undefined, 'what is whole is not copied again');
  await copying.target.accept(VOLUME, MOVE);
  t.match(await copying.target.find(VOLUME), { epoch: 7, stamp: { name: 'data', sizeMib: 4, move: MOVE } });
  t.equal(await copying.copy(), undefined, 'and never over the volume that it has become');
  await until('nobody reads', () => copying.server.readers === 0);
});

t.test('an image whose last chunk is short is copied as it is', async (t) => {
  const copying = await Copying.create(t);
  await putVolume(copying.source, ['x', 'y']);
  const path = join(copying.directory, 'source/v5-0/volume.img');
  {
    await using file = await open(path, 'r+');
    await file.truncate(CHUNK_BYTES + 1_000);
  }
  await copying.copy();
  t.equal(await digestOfFile(copying.image('.v5-0.copy')), await digestOfFile(path));
});

t.test('wherever a copy breaks off, the next goes on there', async (t) => {
  const copying = await Copying.create(t);
  await putVolume(copying.source, CHUNKS);
  const expected = await digestOfFile(join(copying.directory, 'source/v5-0/volume.img'));
  await fc.assert(
    fc.property(fc.array(fc.nat(DATA_BYTES), { minLength: 1, maxLength: 3 }), async (cuts) => {
      await copying.target.discard(VOLUME);
      for (const cut of cuts) {
        const have = (await copies(copying))[0]?.copiedBytes ?? 0;
        // Fewer bytes come each time: the cut may be beyond the end.
        await copying.copy({}, cutAfter(cut)).catch((error: unknown) =>
          t.match(error, {
            reason: 'SourceUnreachable',
            retriable: true,
            message: 'the copy of volume v5-0 from host n1 was interrupted: the connection was cut',
          }),
        );
        t.ok(((await copies(copying))[0]?.copiedBytes ?? 0) >= have, 'nothing is lost');
      }
      const [before] = await copies(copying);
      const chunks = (before?.copiedBytes ?? 0) / CHUNK_BYTES;
      const rest = CHUNKS.slice(chunks).filter((chunk) => chunk !== undefined).length * CHUNK_BYTES;
      t.equal((await copying.copy())?.sentBytes ?? 0, rest, 'only the rest comes');
      t.equal(await digestOfFile(copying.image('.v5-0.copy')), expected);
    }),
    { numRuns: 12 },
  );
});

t.test('data that was altered on the way is refused', async (t) => {
  const copying = await Copying.create(t);
  await putVolume(copying.source, CHUNKS);
  const flip: Tamper = (piece, before) => {
    const at = DATA_BYTES - 1_000 - before;
    const bytes = Buffer.from(piece);
    if (at >= 0 && at < bytes.length) bytes[at] = (bytes[at] ?? 0) ^ 1;
    return bytes;
  };
  await t.rejects(copying.copy({}, flip), {
    reason: 'CopyBroken',
    retriable: true,
    message: /^the copy of volume v5-0 from host n1 is invalid: the data at \d+ does not match its digest$/,
  });
  t.match(await copies(copying), [{ isWhole: false }]);
  t.equal((await copying.copy())?.sentBytes, CHUNK_BYTES, 'what came before it stays');
  t.match(await copies(copying), [{ isWhole: true }]);
});

t.test('what an earlier try has left is thrown away when it is not what the source has', async (t) => {
  const copying = await Copying.create(t);
  await putVolume(copying.source, CHUNKS);
  const begin = () => t.rejects(copying.copy({}, cutAfter(4.5 * CHUNK_BYTES)), { message: /the connection was cut/ });
  const expected = () => digestOfFile(join(copying.directory, 'source/v5-0/volume.img'));
  await begin();
  await putVolume(copying.source, ['A', ...CHUNKS.slice(1)], 9);
  t.match(await copying.copy(), { sentBytes: DATA_BYTES }, 'the source has a new stamp');
  t.equal(await digestOfFile(copying.image('.v5-0.copy')), await expected());
  t.match(await copies(copying), [{ epoch: 9, isWhole: true }]);

  await putVolume(copying.source, ['Z', ...CHUNKS.slice(1)], 9);
  t.match(await copying.copy({ move: 41 }), { sentBytes: DATA_BYTES }, 'it is of another move');
  t.match(await copies(copying), [{ move: 41, isWhole: true }]);
  t.equal(await digestOfFile(copying.image('.v5-0.copy')), await expected());
});

t.test('the source says why it gives nothing, or nothing more', async (t) => {
  const copying = await Copying.create(t, { allowedMs: 0 });
  const refused = (message: RegExp, retriable = true) =>
    t.rejects(copying.copy(), { reason: 'CopyRefused', retriable, message });
  await refused(/^host n1 refuses to send volume v5-0: volume v5-0 is not on its disk$/);
  await putVolume(copying.source, CHUNKS);
  copying.mayServe = (readerId, { uid, move }) => ({ ok: false, message: `no ${uid} for ${readerId} and ${move}` });
  await refused(/^host n1 refuses to send volume v5-0: no v5-0 for 2 and 40$/);
  copying.mayServe = () => ({ ok: true, volume: VOLUME });
  // Its VM is started on the source once the copy has begun.
  const { source } = copying;
  const find = source.find.bind(source);
  source.find = async (volume) => {
    const found = await find(volume);
    return found === undefined || (await copies(copying)).length === 0 ? found : { ...found, epoch: found.epoch + 1 };
  };
  await refused(/volume v5-0 has changed since the copy began$/);
  t.match(await copies(copying), [{ isWhole: false }], 'a copy without its end is not whole');
  t.ok(copying.lines.some((line) => line.includes('volume.servingEnded')));
});

t.test('who is no member may not open a stream', async (t) => {
  const copying = await Copying.create(t);
  const stranger = await loopbackNode();
  t.teardown(() => stopAll(stranger));
  const { node } = copying.far;
  node.allowNonMembers(true);
  const signal = AbortSignal.timeout(60_000);
  const connection = await stranger.node.connect(node.peerId, node.addresses(), signal);
  const stream = await connection.newStream([RANGES_PROTOCOL], { signal });
  await until('it is cut', () => stream.status !== 'open');
  t.equal(copying.server.readers, 0);
  t.ok(copying.lines.some((line) => line.startsWith('transport.streamRefused')));
});

t.test('the number of concurrent copies is limited', async (t) => {
  const copying = await Copying.create(t);
  const volumes = Array.from({ length: 4 }, (_, i) => ({ ...VOLUME, uid: `v5-${i}` }));
  for (const [i, volume] of volumes.entries()) await putVolume(copying.source, ['x', String(i), 'y'], 7, volume);
  copying.mayServe = (_, { uid }) => ({ ok: true, volume: { ...VOLUME, uid } });
  await Promise.all(volumes.map((volume) => copying.copy({ volume })));
  const contents = new Set<string>();
  for (const { uid } of volumes) contents.add(await digestOfFile(copying.image(`.${uid}.copy`)));
  t.equal(contents.size, 4);
  await until('nobody reads', () => copying.server.readers === 0);
  const held = await Promise.all([1, 2, 3, 4].map(() => copying.streams.open(1)));
  for (const duplex of held) {
    duplex.on('error', () => undefined);
    duplex.write(OPENING);
  }
  await until('they are served', () => held.every((duplex) => duplex.readableLength > 0));
  await t.rejects(copying.copy({ volume: { ...VOLUME, uid: 'v5-9' } }), {
    reason: 'CopyRefused',
    message: 'host n1 refuses to send volume v5-9: it is already sending 4 other volumes',
  });
  for (const duplex of held) duplex.destroy();
  await until('their places are free', () => copying.server.readers === 0);
});

t.test('a reader that takes nothing holds the source back, and is not waited for for ever', async (t) => {
  let paced = 0;
  class Counting extends Pace {
    override take(bytes: number): Promise<boolean> {
      paced += bytes;
      return super.take(bytes);
    }
  }
  const copying = await Copying.create(t, { pace: new Counting(0), idleMs: 300 });
  await putVolume(copying.source, Array(64).fill('x'));
  const duplex = await copying.streams.open(1);
  duplex.on('error', () => undefined);
  duplex.write(OPENING);
  const blocks = Array.from({ length: READ_BYTES / BLOCK_BYTES }, (_, at) => ({
    offset: at * BLOCK_BYTES,
    length: BLOCK_BYTES,
  }));
  for (let reads = 0; reads < 16; reads += 1) duplex.write(encodeRead(blocks));
  await until('it is given up', () => paced > 0 && copying.server.readers === 0);
  t.ok(paced < 8 * READ_BYTES, `${paced} bytes were read for it`);
  const silent = await copying.streams.open(1);
  silent.on('error', () => undefined);
  silent.write(Buffer.from([0, 0]));
  await until('it is served', () => copying.server.readers === 1);
  await until('a silent reader is dropped too', () => copying.server.readers === 0);
  const babbling = await copying.streams.open(1);
  babbling.on('error', () => undefined);
  babbling.write(Buffer.from([0, 255, 0, 0]));
  await until('what is no request is cut off', () => babbling.readableLength > 0 || babbling.destroyed);
});

t.test('a source that is away, still or talks nonsense is told of', async (t) => {
  const copying = await Copying.create(t);
  await putVolume(copying.source, CHUNKS);
  const away = { name: 'n1', open: () => copying.streams.open(9) };
  await t.rejects(copying.copy({ source: away }), { reason: 'SourceUnreachable', message: 'host 9 is unknown' });
  copying.pace.set(1);
  await copying.pace.take(64 * 1_048_576);
  await t.rejects(copying.copy({ idleMs: 100 }), {
    reason: 'SourceUnreachable',
    message: 'the copy of volume v5-0 from host n1 was interrupted: no data for 0.1 s',
  });
  await copying.pace.take(64 * 1_048_576, AbortSignal.abort());
  const control = new AbortController();
  const aborted = copying.copy({ signal: control.signal });
  await until('it is served', () => copying.server.readers > 0);
  control.abort();
  await t.rejects(aborted, {
    reason: 'SourceUnreachable',
    message: /was interrupted: this host is stopping its copies/,
  });
  await t.rejects(copying.copy({ signal: control.signal }), {
    message: /was interrupted: this host is stopping its copies/,
  });
  copying.pace.set(0);
  for (const [answer, message] of [
    [encode('closed', {}), /a message of kind 23 came in place of "facts"$/],
    [Buffer.from([255, 0, 0, 0]), /the frame has \d+ bytes/],
    [Buffer.from([0, 0, 0, 2, 17, 123]), /a copy message is not valid JSON$/],
  ] as const) {
    let first = true;
    const nonsense: Tamper = () => {
      const given = first ? Buffer.from(answer) : Buffer.alloc(0);
      first = false;
      return given;
    };
    await t.rejects(copying.copy({}, nonsense), { reason: 'CopyBroken', message });
  }
});

t.test('progress is durable as it is told', async (t) => {
  const copying = await Copying.create(t);
  // More than one sync covers.
  await putVolume(
    copying.source,
    Array.from({ length: 300 }, (_, i) => (i % 100 === 99 ? undefined : 'x')),
  );
  const noted: number[] = [];
  const onDurable = async (): Promise<void> => {
    const { chunks } = JSON.parse(await readFile(join(copying.directory, 'target/.v5-0.copy', COPY_FILE), 'utf8'));
    noted.push(chunks);
  };
  await copying.copy({ onDurable: () => void onDurable() });
  await until('all are read', () => noted.includes(300));
  t.equal(noted[0], 0);
  t.ok(noted.length >= 3, 'it is also told on the way');
});
