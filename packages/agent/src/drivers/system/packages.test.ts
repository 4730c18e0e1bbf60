import t from 'tap';
import { packageChanges, packageOf } from './packages.ts';

const path = (name: string): string => `/nix/store/${'0'.repeat(32)}-${name}`;

t.test('a store path names its package', async (t) => {
  t.same(packageOf(path('openssl-3.0.13-bin')), { name: 'openssl', version: '3.0.13' });
  t.same(packageOf(path('linux-6.12.1')), { name: 'linux', version: '6.12.1' });
  t.same(packageOf(path('python3.12-pip-24.0')), { name: 'python3.12-pip', version: '24.0' });
  for (const name of ['unit-nginx.service', 'etc', 'system-path', 'nixos-system-n1-26.11.1'])
    t.equal(packageOf(path(name)), undefined);
});

t.test('changed packages come before new and removed ones', async (t) => {
  const before = ['nginx-1.26.1', 'openssl-3.0.13', 'openssl-3.0.13-bin', 'vim-9.1', 'etc'].map(path);
  const after = ['nginx-1.28.0', 'openssl-3.0.13', 'curl-8.9', 'etc-x'].map(path);
  t.same(packageChanges(before, after), ['nginx 1.26.1 → 1.28.0', 'curl 8.9 is new', 'vim 9.1 is removed']);
  t.same(packageChanges(before, before), []);
});
