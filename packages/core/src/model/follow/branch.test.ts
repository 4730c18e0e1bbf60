import t from 'tap';
import { branchOf, branchSchema } from './branch.ts';

t.test('a reference names a repository and a branch', async (t) => {
  for (const [flake, url, name] of [
    ['git+ssh://git@git.example:2222/me/infra.git?ref=main', 'ssh://git@git.example:2222/me/infra.git', 'main'],
    [
      'git+ssh://[2001:db8::1]/~/infra?dir=hosts&ref=refs/heads/release/1.0',
      'ssh://[2001:db8::1]/~/infra',
      'release/1.0',
    ],
    ['git+https://git.example/infra?ref=main&submodules=1', 'https://git.example/infra', 'main'],
    ['git+file:///srv/infra?ref=main', 'file:///srv/infra', 'main'],
  ]) {
    t.same(branchOf(branchSchema.parse(flake)), { url, name });
  }
});

t.test('other references are refused with the way out', async (t) => {
  for (const [flake, message] of [
    ['github:me/infra', /git\+https:\/\/HOST\/PATH\?ref=main/],
    ['git+ssh://git@git.example/me/infra', /name the branch/],
    ['git+ssh://git@git.example:me/infra?ref=main', /git@HOST\/PATH/],
    ['git+https://me:secret@git.example/infra?ref=main', /without a password/],
    ['git+https://token@git.example/infra?ref=main', /without a password/],
    ['git+ssh://-oProxyCommand=x/infra?ref=main', /name a Git repository/],
    ['git+ext::sh/x?ref=main', /name a Git repository/],
    [`git+ssh://git.example/infra?ref=main&rev=${'a'.repeat(40)}`, /only the parameters/],
    ['git+ssh://git.example/infra?ref=main&ref=other', /each once/],
    ['git+ssh://git.example/infra?ref=-x', /name of a branch/],
    ['git+ssh://git.example/infra?ref=a..b', /name of a branch/],
    ['git+ssh://git.example/infra?ref=refs/tags/v1', /name of a branch/],
  ] as const) {
    t.match(branchSchema.safeParse(flake).error?.issues[0]?.message, message, flake);
  }
});
