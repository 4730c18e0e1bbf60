import t from 'tap';
import { streamRecord } from './test-zfs.ts';
import { SendStream } from './zfs-stream.ts';

const BEGIN = streamRecord(0, { 8: 0x2f5bacbacn });
const END = streamRecord(5, {});

function effectOf(...records: Buffer[]) {
  const stream = new SendStream();
  const bytes = Buffer.concat(records);
  for (let at = 0; at < bytes.length; at += 101) stream.write(bytes.subarray(at, at + 101));
  return stream.effect();
}

t.test('a stream names the writes and holes of the data, whatever else it has', async (t) => {
  const withBonus = streamRecord(1, { 8: 2, 28: 13 }, 16);
  const compressed = streamRecord(3, { 8: 1, 24: 32_768, 32: 16_384, 50: 15, 96: 512 }, 512);
  const ofProperties = streamRecord(3, { 8: 2, 32: 512 }, 512);
  const toTheEnd = streamRecord(4, { 8: 1, 16: 65_536, 24: 2n ** 64n - 1n });
  t.same(effectOf(BEGIN, withBonus, toTheEnd, compressed, ofProperties, streamRecord(2, { 8: 3, 16: 29 }), END), {
    written: [{ offset: 32_768, length: 16_384 }],
    freed: [{ offset: 65_536, length: Number.MAX_SAFE_INTEGER - 65_536 }],
  });
});

t.test('a stream that is not wholly understood tells nothing', async (t) => {
  t.equal(effectOf(BEGIN), undefined, 'cut off');
  t.equal(effectOf(streamRecord(0, { 8: 1 }), END), undefined, 'another format');
  t.equal(effectOf(BEGIN, streamRecord(8, { 8: 1 }), END), undefined, 'an embedded block');
  t.equal(effectOf(BEGIN, streamRecord(2, { 8: 0, 16: 2 }), END), undefined, 'the data is freed as an object');
  t.equal(effectOf(BEGIN, END, BEGIN, END), undefined, 'several snapshots');
});
