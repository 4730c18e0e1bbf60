import t from 'tap';
import { hasHiddenLogin, hideLogins, withLoginOf } from './hidden.ts';

t.test('logins and tokens go, and all else of a URL stays', async (t) => {
  for (const [text, shown] of [
    ['git+https://ci:p@ss@git.example/a?ref=main', 'git+https://(hidden)@git.example/a?ref=main'],
    ['cannot fetch https://token@git.example/a: no', 'cannot fetch https://(hidden)@git.example/a: no'],
    ['https://git.example/a.tar?private_token=x&dir=b', 'https://git.example/a.tar?private_token=(hidden)&dir=b'],
    ['ref is git+https://ci:pass...', 'ref is git+https://(hidden)...'],
  ] as const)
    t.equal(hideLogins(text), shown);
  for (const text of ['git+ssh://git@git.example:22/a?ref=main', 'https://git.example:8443/a@b', 'https://h:84...']) {
    t.equal(hideLogins(text), text);
    t.notOk(hasHiddenLogin(text));
  }
});

t.test('a login returns only to its own server', async (t) => {
  const own = 'git+https://ci:pass@git.example/a?rev=2';
  t.equal(withLoginOf(own, 'git+https://(hidden)@git.example/a?rev=1'), 'git+https://ci:pass@git.example/a?rev=1');
  t.ok(hasHiddenLogin(withLoginOf(own, 'git+https://(hidden)@git.example.org/a?rev=1')));
});
