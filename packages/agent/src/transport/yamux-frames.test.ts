import fc from 'fast-check';
import t from 'tap';
import { encodeFrame, FRAME, FrameReader, type Header } from './yamux-frames.ts';

const word = fc.integer({ min: 0, max: 2 ** 32 - 1 });
const frames = fc.array(
  fc.record({ type: fc.nat(3), flags: fc.nat(0xffff), streamId: word, value: word, data: fc.uint8Array() }),
);

t.test('frames are read as they were written, however the bytes are cut', async (t) => {
  const property = fc.property(frames, fc.array(fc.nat(30)), (written, cuts) => {
    const expected = written.map(({ type, flags, streamId, value, data }) => ({
      header: { version: 0, type, flags, streamId, length: type === FRAME.data ? data.length : value },
      body: type === FRAME.data ? [...data] : [],
    }));
    let rest = Buffer.concat(
      expected.map(({ header: { type, flags, streamId, length }, body }) =>
        encodeFrame(type, flags, streamId, length, type === FRAME.data ? Uint8Array.from(body) : undefined).slice(),
      ),
    );
    const read: { header: Header; body: number[] }[] = [];
    let body: number[] = [];
    const reader = new FrameReader({
      frameBegins: () => {
        body = [];
      },
      frameData: (_header, piece) => body.push(...piece),
      frameEnds: (header) => read.push({ header, body }),
    });
    for (const length of [...cuts, rest.length]) {
      reader.push(rest.subarray(0, length));
      rest = rest.subarray(length);
    }
    return JSON.stringify(read) === JSON.stringify(expected);
  });
  t.doesNotThrow(() => fc.assert(property));
});
