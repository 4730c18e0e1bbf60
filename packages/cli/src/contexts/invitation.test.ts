import t from 'tap';
import { TOKEN } from '../testing/token.ts';
import { encodeInvitation, parseInvitation } from './invitation.ts';
import { keySecret } from './key-secret.ts';

const endpoints = [
  { host: '0', urls: ['https://192.0.2.1:7443', 'https://[2001:db8::1]:7443'], pins: [`${'A'.repeat(43)}=`] },
  { host: '1', urls: ['https://example.org/n3x'], pins: [] },
];
const invitation = { secret: '5a'.repeat(32), cluster: '01020304', user: 'ops', endpoints };
const text = encodeInvitation(invitation);

t.test('it survives a mail, and stays short in a large cluster', async (t) => {
  t.same(parseInvitation(` ${text.slice(0, 70)}\r\n${text.slice(70)}\n`), invitation);
  const many = encodeInvitation({ ...invitation, endpoints: [...endpoints, ...endpoints, ...endpoints] });
  t.equal(parseInvitation(many).endpoints.length, 3);
});

t.test('every typo and every cut is found', async (t) => {
  for (let at = 'n3xl1.'.length; at < text.length; at++) {
    const typo = text.slice(0, at) + (text[at] === 'A' ? 'B' : 'A') + text.slice(at + 1);
    for (const wrong of [typo, text.slice(0, at)]) t.throws(() => parseInvitation(wrong), /typo or is cut short/);
  }
});

t.test('other texts are named', async (t) => {
  t.throws(() => parseInvitation(TOKEN), /join token/);
  t.throws(() => parseInvitation(keySecret().text), /this is a key/);
  t.throws(() => parseInvitation('n3xl2.AAAA'), /install the version/);
  t.throws(() => parseInvitation('ops'), /starts with "n3xl1\."/);
});
