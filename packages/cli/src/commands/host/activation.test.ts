import { lutimesSync, mkdirSync, symlinkSync } from 'node:fs';
import { dirname, join } from 'node:path';
import t from 'tap';
import { chosenAtMs } from './activation.ts';

/** A host that runs the system `a`. Each link of its profiles has a target, and a time in s. */
function hostWith(links: Readonly<Record<string, readonly [string, number]>>): Promise<number | undefined> {
  const root = t.testdir({ a: {}, b: {}, run: {} });
  symlinkSync(join(root, 'a'), join(root, 'run/current-system'));
  for (const [name, [target, seconds]] of Object.entries(links)) {
    const link = join(root, 'nix/var/nix/profiles', name);
    mkdirSync(dirname(link), { recursive: true });
    symlinkSync(target.endsWith('-link') ? target : join(root, target), link);
    lutimesSync(link, seconds, seconds);
  }
  return chosenAtMs(root);
}

const generations = { 'system-1-link': ['a', 10], 'system-2-link': ['b', 20] } as const;
t.equal(await hostWith({ ...generations, system: ['system-2-link', 20] }), 10_000, 'an old generation');
t.equal(await hostWith({ ...generations, system: ['system-1-link', 30] }), 30_000, 'the default after a rollback');
t.equal(await hostWith({ 'system-profiles/trial-1-link': ['a', 40] }), 40_000, 'another profile');
t.equal(await hostWith({ 'system-1-link': ['b', 10], 'system-2-link': ['gone', 20] }), undefined, 'no generation');
