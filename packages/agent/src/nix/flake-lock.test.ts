import t from 'tap';
import { readInput, readMetadata, withoutLastModified } from './flake-lock.ts';

const REV = 'a'.repeat(40);

function metadata(url: string, locked: object): string {
  const locks = { root: 'root', nodes: { root: {} } };
  return JSON.stringify({ path: '/nix/store/x-source', url, locks, locked: { narHash: 'sha256-a+b=', ...locked } });
}

t.test('an input keeps all that Nix needs to recognise it in the store', async (t) => {
  const locked = `git+https://example.org/a.git?dir=sub&rev=${REV}&submodules=1`;
  t.same(readInput('a', metadata(locked, { type: 'git', rev: REV, revCount: 3, lastModified: 17, dir: 'sub' })), {
    ref: 'a',
    locked,
    stored: `path:/nix/store/x-source?lastModified=17&narHash=sha256-a%2Bb%3D&rev=${REV}&revCount=3&dir=sub`,
  });
});

t.test('equal directories give equal text, whenever they were written', async (t) => {
  const read = (ref: string, lastModified: number) =>
    readInput(ref, metadata('path:/srv/a?narHash=x', { type: 'path', lastModified }));
  t.same(read('path:/srv/a', 1), { ref: 'path:/srv/a', stored: 'path:/nix/store/x-source?narHash=sha256-a%2Bb%3D' });
  t.equal(read('path:/srv/b', 2)?.stored, read('path:/srv/a', 1)?.stored);
  t.match(read('path:/srv/a?lastModified=99', 1)?.stored, /\?lastModified=99&/, 'a time in the reference counts');
  t.equal(withoutLastModified(`path:/srv/a?lastModified=99&rev=${REV}`), `path:/srv/a?rev=${REV}`);
  t.equal(withoutLastModified('path:/srv/a?lastModified=99'), 'path:/srv/a');
});

t.test('a pinned repository stays on its own server', async (t) => {
  const printed = (url: string) =>
    JSON.stringify({
      path: '/nix/store/x-source',
      url,
      locks: { root: 'root', nodes: { root: {} } },
      locked: { type: 'github', owner: 'me', repo: 'infra', rev: REV, host: 'git.example.org' },
    });
  const locked = `github:me/infra/${REV}?host=git.example.org`;
  for (const url of [`github:me/infra/${REV}`, locked]) {
    t.match(readMetadata('github:me/infra?host=git.example.org', printed(url)), { pin: { locked } });
  }
});
