import t from 'tap';
import * as browser from './browser-input.ts';
import * as local from './local-input.ts';

const BASE = { cwd: '/home', home: '/home', isRemote: true };

t.test('the page reads a text as n3xctl does, or refuses it', async (t) => {
  t.same(Object.keys(browser), Object.keys(local));
  for (const text of ['github:me/vms', 'github:me/vms#a#b', 'vms#', 'path:/srv/.vms#web', 'git+file:///srv/a?ref=b'])
    t.strictSame(browser.parseFlake('--flake', text, BASE), local.parseFlake('--flake', text, BASE), text);
  for (const text of ['', '#web', '.', '/srv', '~/a', 'path:a', 'path:/a/../b', 'path:/a/', 'path:/a b', "a'b"])
    t.throws(() => browser.parseFlake('--flake', text, BASE), { name: 'UsageError' }, text);
  t.same(browser.parseModule('github:me/a#b', BASE), local.parseModule('github:me/a#b', BASE));
  const keys = ['one', 'twin'].map((comment) => `ssh-ed25519 ${'A'.repeat(68)} ${comment}`);
  t.same(browser.parseSshKeys(keys, BASE), local.parseSshKeys(keys, BASE));
  t.throws(() => browser.parseSshKeys(['~/.ssh/id.pub'], BASE), { name: 'UsageError' });
});
