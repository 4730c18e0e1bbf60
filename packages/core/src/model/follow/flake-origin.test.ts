import t from 'tap';
import { isHeadOf, isSameFlake } from './flake-origin.ts';

const COMMIT = 'a'.repeat(40);
const FOLLOWED = `git+ssh://git@github.com/me/infra.git?ref=main&rev=${COMMIT}`;

t.test('a branch has many spellings', async (t) => {
  for (const [ref, isSame, isHead] of [
    ['git+ssh://git@github.com/me/infra.git?ref=main', true, true],
    ['git+ssh://deploy@github.com:22/me/infra?ref=refs%2Fheads%2Fmain', true, true],
    ['git+https://me:token@GitHub.com/me/infra/?ref=refs/heads/main&shallow=1', true, true],
    ['github:Me/infra/main', true, true],
    ['github:me/infra?ref=main', true, true],
    ['github:me/infra', true, false],
    [`github:me/infra/${COMMIT}`, true, false],
    [FOLLOWED, true, false],
    ['github:me/infra/testing', false, false],
    ['github:me/infra?ref=main&dir=guests', false, false],
    ['github:me/infra?ref=main&host=git.example', false, false],
    ['git+https://github.com/me/infra?ref=main&submodules=1', false, false],
    ['github:me/infra2/main', false, false],
    ['gitlab:me/infra/main', false, false],
    ['path:/me/infra?ref=main', false, false],
    ['.', false, false],
  ] as const)
    t.same([isSameFlake(ref, FOLLOWED), isHeadOf(ref, FOLLOWED)], [isSame, isHead], ref);
  t.ok(isHeadOf('git+file:/srv/infra/.git?ref=main', 'git+file:///srv/infra?ref=main'));
  t.notOk(isSameFlake('git+file:///srv/Infra?ref=main', 'git+file:///srv/infra?ref=main'));
  t.notOk(isSameFlake('github:me/infra', 'github:me/infra/production'), 'the default branch is not any branch');
});
