import * as fc from 'fast-check';
import t from 'tap';
import { allowedFields, LEFT_OUT } from '../api/support-fields.ts';
import { Redactor } from './redaction.ts';

function knowing(...secrets: string[]): Redactor {
  const redactor = new Redactor();
  for (const secret of secrets) redactor.addSecret(secret);
  return redactor;
}

t.test('a secret is removed from any text, also within base64', async (t) => {
  const property = fc.property(
    fc.string(),
    fc.stringMatching(/^[!-~]{12,40}$/),
    fc.string(),
    (before, secret, after) => {
      const redactor = knowing(secret);
      const text = before + secret + after;
      return !redactor.clean(text).includes(secret) && redactor.places(btoa(text)).length > 0;
    },
  );
  await t.resolves(fc.assert(property));
});

t.test('secrets that are cut off, overlap, are long, or are part of a file', async (t) => {
  t.equal(knowing('abcdefghijklmnopqrstuvwxyz').clean('saw abcdefghijklmnopqr...'), 'saw [removed]...');
  t.equal(knowing('abcdef', 'defghi').clean('abcdefghi!'), '[removed]!');
  const long = Array.from({ length: 900 }, (_, n) => n).join('.');
  t.equal(knowing(long).clean(`a ${long}\nb`), 'a [removed]\nb');
  t.equal(knowing('USER=me\nPW=Tr.ub&dor\n').clean('me with Tr.ub&dor'), 'me with [removed]');
});

t.test('unknown secrets are removed by their form, and ordinary texts stay', async (t) => {
  const redactor = knowing();
  t.equal(redactor.clean('https://a:b@c@host/x?ref=main&t=d'), 'https://[removed]@host/x?ref=main&t=[removed]');
  t.equal(redactor.clean('    12|   pin = 1234;\nnext'), '    12| [removed]\nnext');
  for (const text of ['git+ssh://git@host/vms?rev=1', 'join token 01ab has expired'])
    t.equal(redactor.clean(text), text);
});

t.test('the text of an unknown field is left out', async (t) => {
  t.same(allowedFields({ name: 'web', later: ['x', 1], annotations: { name: 'x' } }), {
    name: 'web',
    later: [LEFT_OUT, 1],
    annotations: LEFT_OUT,
  });
});
