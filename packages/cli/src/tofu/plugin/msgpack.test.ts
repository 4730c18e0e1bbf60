import { Packr } from 'msgpackr/pack';
import t from 'tap';
import { UNKNOWN } from '../values/paths.ts';
import { pack, unpack } from './msgpack.ts';

t.test('MessagePack has plain maps and numbers', async (t) => {
  t.equal(pack({ a: 1 }).toString('hex'), '81a16101');
  t.equal(unpack(Buffer.from('cf0000010000000000', 'hex')), 2 ** 40);
  t.throws(() => unpack(pack('text').subarray(0, -1)));
});

t.test('an unknown value may carry refinements', async (t) => {
  t.strictSame(unpack(Buffer.from('93d40000c7030c8101c207', 'hex')), [UNKNOWN, UNKNOWN, 7]);
  t.equal(pack([UNKNOWN, undefined]).toString('hex'), '92d40000c0');
  t.equal(new Packr().unpack(pack(UNKNOWN)), undefined, 'other codecs read as before');
});
