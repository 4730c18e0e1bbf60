import t from 'tap';
import { viewOnly } from './view-only.ts';

const HANDSHAKE = Buffer.from('RFB 003.008\n\x01\x01').toString('hex');
const hex = (...parts: string[]) => Buffer.from(parts.join(''), 'hex');

t.test('requests for pictures pass, and input does not, however the bytes are split', async (t) => {
  const format = '00'.repeat(20);
  const encodings = '0200000100000007';
  const update = '030100000000028001e0';
  const key = '0401000000000061';
  const pointer = '050100030003';
  const clipboard = '060000000000000103';
  const extended = '06000000ffffffff03';
  const all = hex(HANDSHAKE, format, key, encodings, pointer, clipboard, update, extended, update);
  for (const size of [1, 3, 13, all.length]) {
    const filter = viewOnly();
    let passed = '';
    for (let at = 0; at < all.length; at += size) passed += filter(all.subarray(at, at + size))?.toString('hex');
    t.equal(passed, HANDSHAKE + format + encodings + update + update);
  }
});

t.test('anything else ends the connection', async (t) => {
  t.equal(viewOnly()(Buffer.from('RFB 003.003\n')), undefined, 'another handshake');
  t.equal(viewOnly()(Buffer.from('RFB 003.008\n\x01\x00')), undefined, 'an exclusive screen');
  t.equal(viewOnly()(hex(HANDSHAKE, 'ff000001000000610000001e')), undefined, "QEMU's own key event");
  t.equal(viewOnly()(hex(HANDSHAKE, '060000007fffffff')), undefined, 'a huge message');
});
