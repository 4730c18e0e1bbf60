import * as fc from 'fast-check';
import t from 'tap';
import { N3xError } from '../base/errors.ts';
import { keyToPeerId, peerIdToKey } from './peer-id.ts';
import {
  encodeToken,
  type JoinToken,
  MAX_TOKEN_ADDRESSES,
  makeToken,
  parseToken,
  TOKEN_RANDOM_BYTES,
} from './token.ts';

const bytes = (length: number) => fc.uint8Array({ minLength: length, maxLength: length });
const address = fc.oneof(
  fc.tuple(fc.ipV4(), fc.nat(65_535)).map(([ip, port]) => `/ip4/${ip}/tcp/${port}`),
  fc.tuple(fc.ipV6(), fc.nat(65_535)).map(([ip, port]) => `/ip6/${ip}/tcp/${port}`),
  fc.nat(65_535).map((port) => `/dns4/host-1.example.org/tcp/${port}`),
);
const token: fc.Arbitrary<JoinToken> = fc
  .tuple(
    bytes(TOKEN_RANDOM_BYTES),
    bytes(16),
    fc.array(fc.record({ address, peerId: bytes(32).map(keyToPeerId) }, { noNullPrototype: true }), {
      minLength: 1,
      maxLength: 3,
    }),
  )
  .map(([random, cluster, addresses]) => makeToken(random, Buffer.from(cluster).toString('hex'), addresses));

t.test('a token reads back as it was written, also when it was wrapped', async (t) => {
  await fc.assert(
    fc.property(token, (value) => {
      const text = encodeToken(value);
      const wrapped = `  ${text.slice(0, 60)}\r\n  ${text.slice(60)}\n`;
      t.strictSame(parseToken(wrapped), { ok: true, token: value }, text);
    }),
  );
});

t.test('tokens of the first release are read', async (t) => {
  const text = 'n3x1.AQIDBAUGBwgJCgsMDQ4PEBESExQVFhcYq6urqwFvb29vb29vb29vb29vb29vb29vb29vb29vb29vb29vbwHAAAIHHPzXN2p_';
  const peerId = keyToPeerId(new Uint8Array(32).fill(0x6f));
  t.match(parseToken(text), {
    ok: true,
    token: {
      id: '0102030405060708',
      clusterPrefix: 'abababab',
      addresses: [{ address: '/ip4/192.0.2.7/tcp/7420', peerId }],
    },
  });
});

t.test('several addresses of each member, in a line that can still be pasted', async (t) => {
  const many = Array.from({ length: MAX_TOKEN_ADDRESSES }, (_, n) => ({
    address: `/ip4/192.168.100.${n}/tcp/4300`,
    peerId: keyToPeerId(new Uint8Array(32).fill(n % 3)),
  }));
  const token = makeToken(new Uint8Array(TOKEN_RANDOM_BYTES), '0'.repeat(32), many);
  const text = encodeToken(token);
  t.match(text, /^n3x2\.[A-Za-z0-9_-]+$/);
  t.ok(text.length < 270, `${text.length} characters`);
  const read = parseToken(text);
  if (!read.ok) throw new Error(read.message);
  const sorted = (list: readonly { address: string }[]) => [...list].sort((a, b) => a.address.localeCompare(b.address));
  t.strictSame(sorted(read.token.addresses), many);
  t.match(parseToken(`n3x3.${text.slice(5)}`), { ok: false, message: /install the version that the cluster runs/ });
  t.match(parseToken(`n3x1.${text.slice(5)}`), { ok: false });
});

t.test('three IPv4 members make a line that can be pasted', async (t) => {
  const peerId = keyToPeerId(new Uint8Array(32).fill(200));
  const addresses = [7, 8, 9].map((n) => ({ address: `/ip4/192.168.100.${n}/tcp/4300`, peerId }));
  const text = encodeToken(makeToken(new Uint8Array(TOKEN_RANDOM_BYTES), '0'.repeat(32), addresses));
  t.match(text, /^n3x1\.[A-Za-z0-9_-]+$/);
  t.ok(text.length < 220, `${text.length} characters`);
});

t.test('a changed, lost or doubled character is found', async (t) => {
  const anyChar = fc.constantFrom(...'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_!? ');
  await fc.assert(
    fc.property(token, fc.nat(), anyChar, fc.constantFrom('change', 'drop', 'double'), (value, where, char, how) => {
      const text = encodeToken(value);
      const at = where % text.length;
      const replacement = { change: char, drop: '', double: `${text[at]}${text[at]}` }[how];
      const typo = text.slice(0, at) + replacement + text.slice(at + 1);
      if (typo.replaceAll(/\s/g, '') === text) return;
      const result = parseToken(typo);
      t.equal(result.ok, false, typo);
    }),
  );
});

t.test('no text makes the parser throw', async (t) => {
  await fc.assert(
    fc.property(
      fc.oneof(
        fc.string(),
        fc.base64String().map((text) => `n3x1.${text}`),
      ),
      (text) => {
        t.equal(parseToken(text).ok, false);
      },
    ),
  );
  t.match(parseToken('hello'), { ok: false, reason: 'prefix' });
  t.match(parseToken('n3x1.'), { ok: false, reason: 'checksum' });
  t.match(parseToken('n3x1.AA=='), { ok: false, reason: 'characters' });
});

t.test('what cannot be written is refused with a code', async (t) => {
  const good = makeToken(new Uint8Array(TOKEN_RANDOM_BYTES), 'ab'.repeat(16), [
    { address: '/ip4/127.0.0.1/tcp/1', peerId: keyToPeerId(new Uint8Array(32)) },
  ]);
  const bad: JoinToken[] = [
    { ...good, addresses: [] },
    { ...good, id: 'xyz' },
    { ...good, addresses: [{ address: '/ip4/127.0.0.1/tcp/1', peerId: 'nobody' }] },
    { ...good, addresses: [{ address: 'host:80', peerId: keyToPeerId(new Uint8Array(32)) }] },
  ];
  for (const value of bad) {
    t.throws(() => encodeToken(value), { name: N3xError.name, code: 'N3X_INVALID' });
  }
});

t.test('peer ids: key to text and back, and nothing else is taken for one', async (t) => {
  await fc.assert(
    fc.property(bytes(32), (key) => {
      const peerId = keyToPeerId(key);
      t.match(peerId, /^12D3KooW/);
      t.strictSame(peerIdToKey(peerId), key);
    }),
  );
  for (const text of ['', '1', '0'.repeat(52), 'QmYyQSo1c1Ym7orWxLYvCrM2EmxFTANf8wXmmE7DWjhx5N', 'z'.repeat(60)]) {
    t.equal(peerIdToKey(text), undefined, text);
  }
});
