import { symlink } from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import { exists } from '../../base/files.ts';
import { TestNixos } from './test-nixos.ts';

const { signal } = new AbortController();

/** A host with the generations `old` and `new`, of which it runs the first. */
async function twoGenerations(): Promise<TestNixos> {
  const host = await TestNixos.create();
  for (const [at, name] of ['old', 'new'].entries()) {
    await symlink(host.path(name), join(host.places.profiles, `system-${at + 1}-link`));
  }
  await host.link('profiles/system', 'new');
  return host;
}

t.test('generations say which one runs, and which one boots next', async (t) => {
  await using host = await twoGenerations();
  const { items, running, booted } = await host.driver.inspection.generations();
  t.match(items, [
    { generation: 1, path: host.path('old'), running: true, booted: true, bootDefault: false, kernel: null },
    { generation: 2, path: host.path('new'), running: false, booted: false, bootDefault: true, version: '26.11' },
  ]);
  t.equal(running.path, host.path('old'));
  t.equal(booted.path, host.path('old'));
});

t.test('the running system is compared with a flake, and generations with each other', async (t) => {
  await using host = await twoGenerations();
  await host.addSystem('kernel', 'k2');
  const { inspection } = host.driver;
  const found = await inspection.compare({ flake: host.flake('kernel') }, { signal });
  t.match(found, {
    from: { path: host.path('old') },
    to: { path: host.path('kernel') },
    reboot: ['kernel parameters'],
    units: { length: 0 },
    packages: ['nginx 1.3 → 1.6'],
  });
  t.notOk(await exists(join(host.places.directory, 'comparison')), 'the store may give it up again');
  t.match(await inspection.compare({ from: 2, to: 1 }, { signal }), {
    from: { path: host.path('new') },
    packages: { length: 0 },
  });
  t.match(await inspection.compare({ from: 2 }, { signal }), { to: { path: host.path('old') } });
  await t.rejects(inspection.compare({ from: 3 }, { signal }), { message: 'the host has no generation 3' });
  await t.rejects(inspection.compare({ flake: 'test:missing' }, { signal }), {
    message: /has no nixosConfigurations\.n1/,
  });
  t.match(
    await inspection.compare({ flake: host.flake('new') }, { signal }),
    { reboot: { length: 0 } },
    'a failure blocks no later one',
  );
});

t.test('a host knows what its flake describes without a build', async (t) => {
  await using host = await twoGenerations();
  const { inspection } = host.driver;
  const running = host.path('old');
  const next = host.path('new');
  t.same(await inspection.facts(undefined, { signal }), { running, next, reboot: [], problem: '' });
  t.match(await inspection.facts(host.flake('kernel'), { signal }), { wanted: host.path('kernel'), problem: '' });
  const unknown = await inspection.facts('github:me/missing', { signal });
  t.match(unknown, { running, problem: /^cannot fetch github:me\/missing/ });
  t.equal(unknown.wanted, undefined);
  await host.addSystem('kernel', 'k2');
  await host.link('profiles/system', 'kernel');
  t.match(await inspection.facts(undefined, { signal }), { reboot: ['kernel parameters'] });
});
