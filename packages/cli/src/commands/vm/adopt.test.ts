import { ROUTES } from '@n3x/core/api/routes';
import { N3xError } from '@n3x/core/base/errors';
import t from 'tap';
import { ApiDouble } from '../../testing/api-double.ts';
import { makeHost, makeVm } from '../../testing/objects.ts';
import { runCli } from '../../testing/run-cli.ts';

t.test('microVMs are adopted by name or all at once, and one is released', async (t) => {
  const api = await ApiDouble.start(t);
  api.on('getLocal', () => ({
    version: '0.1.0',
    initialised: true,
    secretsDirectory: '/run/n3x/secrets',
    name: 'n1',
    hostId: 1,
    peerId: 'p',
    addresses: [],
    role: 'leader' as const,
    leaderId: 1,
    term: 1,
    commitIndex: 1,
    appliedIndex: 1,
    supervisor: 'direct' as const,
    reads: 'quorum' as const,
    uptimeSeconds: 1,
  }));
  api.on('listFound', () => ({
    host: 'n2',
    items: [
      { name: 'web', kind: 'foreign' as const, pid: 7, flake: 'github:me/vms', adoptable: true, reason: '' },
      {
        name: 'own',
        kind: 'declarative' as const,
        pid: 8,
        flake: null,
        adoptable: false,
        reason: 'it is the host’s own',
      },
    ],
  }));
  api.on('adoptVm', ({ body }) => ({
    vm: makeVm({ name: (body as { vm: string }).vm }),
    changed: true,
    index: 9,
  }));
  api.on('releaseVm', () => ({ changed: true, index: 10 }));
  const vm = (...args: string[]) => runCli(['vm', ...args, '--socket', api.socket]);
  t.match(await vm('adopt', 'web'), { code: 0, stdout: /^vm web: adopted on n1/ });
  const all = await vm('adopt', '--all', '--host', 'n2', '--failover', 'restart');
  t.match(all, { code: 0, stdout: /^vm web: adopted on n2/, stderr: /^own: .*it is the host’s own\n$/ });
  t.same(
    api.seen('adoptVm').map(({ params, body }) => [params['name'], body]),
    [
      ['n1', { vm: 'web' }],
      ['n2', { vm: 'web', failover: 'restart' }],
    ],
  );
  t.match(JSON.parse((await vm('adopt', '--all', '--host', 'n2', '-o', 'json')).stdout), {
    host: 'n2',
    adopted: [{ vm: { name: 'web' } }],
    left: [{ name: 'own' }],
  });
  for (const args of [[], ['web', '--all']]) {
    t.match(await vm('adopt', ...args), { code: 2, stderr: /--all/ });
  }
  t.match(await vm('release', 'web'), { code: 0, stdout: /^vm web: released/ });
});

t.test('--all with the flake of a host adopts its guests, and others keep their own flakes', async (t) => {
  const api = await ApiDouble.start(t);
  api.on('listHosts', () => ({ items: [makeHost({ name: 'n2' })], index: 1, stale: false }));
  const found = (name: string, flake: string | null) => ({
    name,
    kind: 'foreign' as const,
    pid: 7,
    flake,
    adoptable: flake !== null,
    reason: '',
  });
  api.on('listFound', () => ({
    host: 'n2',
    items: [found('wiki', null), found('dns', '/nix/store/a-source'), found('web', 'github:me/vms')],
  }));
  api.on('adoptVm', () => ({ vm: makeVm(), changed: true, index: 9 }));
  const adopt = (...args: string[]) => runCli(['vm', 'adopt', '--all', ...args, '--socket', api.socket]);
  t.match(await adopt('--flake', 'github:me/infra#wiki', '--host', 'n2'), { code: 2, stderr: /write #n2/ });
  t.match(await adopt('--flake', 'github:me/infra#n2'), { code: 0, stdout: /adopted on n2/ });
  const ofHost = { flake: 'github:me/infra', attribute: 'n2' };
  t.same(
    api.seen('adoptVm').map(({ body }) => body),
    [{ vm: 'wiki', ...ofHost }, { vm: 'dns', ...ofHost }, { vm: 'web' }],
  );
});

t.test('--all falls back on a flake in the store, and goes on after a microVM that fails', async (t) => {
  const api = await ApiDouble.start(t);
  const found = { kind: 'foreign', pid: 7, flake: '/nix/store/a-source', adoptable: true, reason: '' } as const;
  api.on('listFound', () => ({ host: 'n2', items: ['own', 'broken', 'wiki'].map((name) => ({ ...found, name })) }));
  api.on('adoptVm', ({ body }) => {
    const { vm: name, flake } = ROUTES.adoptVm.body.parse(body);
    if (name === 'broken') throw new N3xError('N3X_DRIVER', 'syntax error');
    if (name === 'own' && flake !== undefined)
      throw new N3xError('N3X_DRIVER', 'no such guest', { details: { reason: 'AttributeMissing' } });
    return { vm: makeVm({ name }), changed: true, index: 9 };
  });
  const args = ['vm', 'adopt', '--all', '--host', 'n2', '--flake', 'github:me/infra#n2', '--socket', api.socket];
  const { code, stdout, stderr } = await runCli(args);
  t.same([code, stderr], [1, 'broken: not adopted: syntax error\n']);
  t.match(stdout, /^vm own: adopted on n2.*\nvm wiki: adopted on n2.*\n$/);
  t.same(JSON.parse((await runCli([...args, '-o', 'json'])).stdout).failed, [
    { name: 'broken', error: { code: 'N3X_DRIVER', message: 'syntax error' } },
  ]);
});
