import { FRAME_HEADER_BYTES } from '@n3x/core/wire/frame';
import t from 'tap';
import {
  BLOCK_BYTES,
  BlocksBuffer,
  decodeBlocks,
  decodeRead,
  encodeRead,
  keyedDigest,
  VERDICT,
} from './range-frames.ts';

const KEY = Buffer.alloc(16, 7);
const payloadOf = (frame: Uint8Array): Buffer => Buffer.from(frame.subarray(FRAME_HEADER_BYTES));
const BLOCKS = [
  { offset: 0, length: 3, digest: keyedDigest(KEY, Buffer.from('abc')) },
  { offset: 3, length: 5 },
  { offset: 2 ** 45, length: 2 },
];

function answer(text: string, verdicts: readonly number[], blocks = BLOCKS): Buffer {
  const buffer = new BlocksBuffer();
  return payloadOf(buffer.frame(KEY, payloadOf(encodeRead(blocks)), buffer.data.write(text), verdicts));
}

t.test('a question arrives as it was asked, and must stay within the limits', async (t) => {
  t.same(decodeRead(payloadOf(encodeRead(BLOCKS)), 2 ** 46), BLOCKS);
  const many = Array.from({ length: 17 }, (_, at) => ({ offset: at * BLOCK_BYTES, length: BLOCK_BYTES }));
  for (const blocks of [BLOCKS, [{ offset: 0, length: BLOCK_BYTES + 1 }], many, many.slice(0, 2).reverse()]) {
    t.throws(() => decodeRead(payloadOf(encodeRead(blocks)), 2 ** 30), { name: 'WireError' });
  }
  t.throws(() => decodeRead(payloadOf(encodeRead(BLOCKS)).subarray(0, -1), 2 ** 46), /cut off/);
});

t.test('an answer counts only if it is unchanged, and fits its question', async (t) => {
  const { same, zero, data } = VERDICT;
  const good = answer('xy', [same, zero, data]);
  t.same(decodeBlocks(KEY, BLOCKS, good), { zeros: [BLOCKS[1]], sent: [BLOCKS[2]], bytes: Buffer.from('xy') });
  for (let at = 0; at < good.length; at += 1) {
    const altered = Buffer.from(good);
    altered.writeUInt8(good.readUInt8(at) ^ 1, at);
    t.throws(() => decodeBlocks(KEY, BLOCKS, altered), { name: 'WireError' });
  }
  const shifted = BLOCKS.map((block) => ({ ...block, offset: block.offset + 1 }));
  t.throws(() => decodeBlocks(KEY, BLOCKS, answer('xy', [same, zero, data], shifted)), /does not match its digest/);
  for (const wrong of [
    answer('xy', [same, same, data]),
    answer('x', [same, zero, data]),
    answer('', [same, zero, 3]),
  ]) {
    t.throws(() => decodeBlocks(KEY, BLOCKS, wrong), /is not what was asked for/);
  }
});
