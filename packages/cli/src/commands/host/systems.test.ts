import type { HostDrift } from '@n3x/core/api/host-system-routes';
import { ERROR_CODES } from '@n3x/core/base/errors';
import t from 'tap';
import { ApiDouble, apiError } from '../../testing/api-double.ts';
import { EPOCH_MS, makeHost } from '../../testing/objects.ts';
import { systemPath } from '../../testing/rollouts.ts';
import { runCli } from '../../testing/run-cli.ts';

const systemOf = (version: string) => ({
  path: systemPath('n1', version),
  version: `25.11.${version}`,
  kernel: `6.12.${version}`,
});
const OLD = systemOf('1');
const NEW = systemOf('2');

async function start(test: Parameters<typeof ApiDouble.start>[0]) {
  const api = await ApiDouble.start(test);
  return { api, ctl: (...args: string[]) => runCli(['host', ...args, '--socket', api.socket]) };
}

t.test('generations are a table, also when the running system is none of them', async (t) => {
  const { api, ctl } = await start(t);
  const no = { running: false, booted: false, bootDefault: false };
  const items = [
    { ...OLD, ...no, generation: 41, createdAtMs: EPOCH_MS, booted: true, running: true },
    { ...NEW, ...no, generation: 42, createdAtMs: EPOCH_MS, bootDefault: true },
  ];
  api.on('listGenerations', () => ({ host: 'n1', items, running: OLD, booted: OLD }));
  const { stdout } = await ctl('generations', 'n1');
  t.match(
    stdout,
    /^GENERATION +DATE +VERSION +KERNEL +IS\n41 +2026-\S+ +25\.11\.1 +6\.12\.1 +running, booted\n42 .* boot default\n$/,
  );
  t.match(JSON.parse((await ctl('generations', 'n1', '-o', 'json')).stdout), {
    host: 'n1',
    items: [{ generation: 41 }],
  });
  t.equal((await ctl('generations', 'n1', '-q')).stdout, '41\n42\n');
  api.on('listGenerations', () => ({ host: 'n1', items: items.slice(1), running: OLD, booted: NEW }));
  t.match((await ctl('generations', 'n1')).stdout, `\nn1 runs ${OLD.path}, which is not a generation\n`);
});

t.test('a difference is shown with units, packages and the reason for a reboot', async (t) => {
  const { api, ctl } = await start(t);
  const found = { host: 'n1', from: OLD, to: NEW, reboot: ['kernel 6.12.1 → 6.12.2'], units: ['web.service is new'] };
  api.on('compareSystems', () => ({ ...found, packages: ['nginx 1.28 → 1.29'], flake: 'github:me/infra/1' }));
  const { code, stdout } = await ctl('diff', 'n1', '--flake', 'github:me/infra');
  t.equal(code, 0);
  t.match(
    stdout,
    /^From: .*25\.11\.1 .*\nTo: .*\nFlake: +github:me\/infra\/1\nReboot: +needed: kernel 6\.12\.1 → 6\.12\.2\n/,
  );
  t.ok(stdout.endsWith('\n\nUnits:\n  web.service is new\n\nPackages:\n  nginx 1.28 → 1.29\n'));
  await ctl('diff', 'n1', '41');
  await ctl('diff', 'n1', '41', '42');
  t.same(
    api.seen('compareSystems').map(({ query }) => query),
    [{ flake: 'github:me/infra' }, { from: 41 }, { from: 41, to: 42 }],
  );
  api.on('compareSystems', () => ({ ...found, to: OLD, reboot: [], units: [], packages: [] }));
  t.match((await ctl('diff', 'n1')).stdout, /\nReboot: +not needed\n\nno differences\n$/);
  t.match(await ctl('diff', 'n1', 'x'), { code: 2, stderr: /"x" is not a whole number/ });
  t.match(await ctl('diff', 'n1', '1', '--flake', 'github:me/infra'), { code: 2, stderr: /not with both\n$/ });
});

t.test('drift ends as diff does: 0 the same, 1 different, 2 unknown', async (t) => {
  const { api, ctl } = await start(t);
  const hosts = [makeHost({ id: 1, name: 'n1' }), makeHost({ id: 2, name: 'n2' })];
  const facts = { ...hosts[0]?.facts, features: ['nixos'] };
  const items = hosts.map((host) => makeHost({ ...host, facts: { ...host.facts, ...facts } as typeof host.facts }));
  api.on('listHosts', () => ({ items, index: 13, stale: false }));
  const same: Omit<HostDrift, 'host'> = {
    running: OLD.path,
    next: OLD.path,
    flake: 'github:me/infra/1',
    wanted: OLD.path,
    problem: '',
    items: [],
  };
  api.on('getHostDrift', ({ params }) => ({ ...same, host: params['name'] ?? '' }));
  t.match(await ctl('drift'), { code: 0, stderr: '', stdout: /^HOST +DRIFT\nn1 +no drift\nn2 +no drift\n$/ });
  api.on('getHostDrift', () => {
    const drifted: HostDrift['items'] = [
      { kind: 'flake', message: 'the flake describes another system' },
      { kind: 'reboot', message: 'needs a reboot: kernel' },
    ];
    return { ...same, host: 'n1', wanted: NEW.path, items: drifted };
  });
  t.match(await ctl('drift', 'n1'), {
    code: 1,
    stderr: '',
    stdout: /\nn1 +the flake describes another system\n +needs a reboot: kernel\n$/,
  });
  t.equal((await ctl('drift', 'n1', '-q')).stdout, 'n1\n');
  api.on('getHostDrift', () => {
    throw apiError(ERROR_CODES.unreachable, 'cannot reach host n1');
  });
  t.match(await ctl('drift', 'n1'), { code: 2, stdout: /\nn1 +cannot reach host n1\n$/ });
  api.on('listHosts', () => ({ items: items.map((host) => ({ ...host, reachable: false })), index: 13, stale: false }));
  const before = api.seen('getHostDrift').length;
  t.match(await ctl('drift'), { code: 2, stdout: /\nn1 +unreachable\nn2 +unreachable\n$/ });
  t.equal(api.seen('getHostDrift').length, before, 'nobody waits for them');
});
