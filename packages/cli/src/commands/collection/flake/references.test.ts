import { isPinned } from '@n3x/core/model/vm/flake-refs';
import t from 'tap';
import { pinnedReference, remoteReference, repositoryOf } from './references.ts';

const rev = 'a'.repeat(40);
const narHash = 'sha256-a+b/c=';

t.test('a locked source becomes a reference that names its commit', async (t) => {
  for (const [locked, ref] of [
    [{ type: 'github', owner: 'NixOS', repo: 'nixpkgs', rev, narHash }, `github:NixOS/nixpkgs?rev=${rev}`],
    [{ type: 'gitlab', owner: 'a', repo: 'b', host: 'git.example', rev }, `gitlab:a/b?host=git.example&rev=${rev}`],
    [
      {
        type: 'git',
        url: 'ssh://git.example/infra',
        ref: 'refs/heads/a/b',
        rev,
        dir: 'sub',
        submodules: true,
        shallow: false,
      },
      `git+ssh://git.example/infra?ref=a/b&rev=${rev}&dir=sub&submodules=1`,
    ],
    [{ type: 'git', url: 'file:///infra?dir=sub', ref: 'main', rev }, `git+file:///infra?ref=main&rev=${rev}&dir=sub`],
    [
      { type: 'tarball', url: 'https://example.org/a.tar.xz', narHash },
      'https://example.org/a.tar.xz?narHash=sha256-a%2Bb/c%3D',
    ],
    [{ type: 'path', path: '/srv/a b', narHash }, 'path:/srv/a%20b?narHash=sha256-a%2Bb/c%3D'],
  ] as const) {
    t.equal(pinnedReference(locked), ref);
    t.ok(isPinned(ref), ref);
  }
  t.equal(pinnedReference({ type: 'git', url: 'file:///infra', narHash }), undefined);
  t.equal(pinnedReference({ type: 'git', url: 'file:///infra', rev: '0'.repeat(40) }), undefined);
  for (const ref of ['github:a/b/main', 'git+file:///a?ref=main', `git+file:///a?rev=${rev}-dirty`])
    t.notOk(isPinned(ref), ref);
  t.equal(repositoryOf(`github:a/b/${rev}`), repositoryOf(`github:a/b?rev=${rev}`));
});

t.test('the URL of a remote becomes a reference, without a password', async (t) => {
  for (const [url, ref] of [
    ['git@git.example:acme/infra.git', 'git+ssh://git@git.example/acme/infra.git'],
    ['nas:infra.git', 'git+ssh://nas/~/infra.git'],
    ['nas:/srv/infra.git', 'git+ssh://nas/srv/infra.git'],
    ['ssh://git@nas:2222/infra', 'git+ssh://git@nas:2222/infra'],
    ['https://me:token@git.example/infra', 'git+https://git.example/infra'],
    ['../my infra.git', 'git+file:///srv/my%20infra.git'],
    ['ext::program', undefined],
  ] as const) {
    t.equal(remoteReference(url, '/srv/checkout'), ref);
  }
});
