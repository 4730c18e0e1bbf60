import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { writeBackup } from '@n3x/core/api/backup-file';
import t from 'tap';
import { ANSWERED, ApiDouble, apiError, scratchDirectory } from '../../testing/api-double.ts';
import { makeHost, makeStatus } from '../../testing/objects.ts';
import { runCli } from '../../testing/run-cli.ts';

const OLD_BACKUP = Buffer.concat([
  ...writeBackup(
    {
      format: 1,
      n3xVersion: '0.1.0',
      commandFormat: 2,
      clusterId: 'ab'.repeat(16),
      clusterName: 'home',
      index: 42,
      term: 3,
      madeAtMs: 0,
      madeOn: 'n1',
      hosts: 3,
      vms: 0,
    },
    [],
  ),
]);

t.test('without the simulator the scheduler answers, and a note says why', async (t) => {
  const api = await ApiDouble.start(t);
  api.on('getHost', () => makeHost()).on('getCluster', () => makeStatus());
  api.on('getHostForecast', () => ({
    ...({ host: 'n1', event: 'dies', verdict: 'covered', summary: 'the cluster goes on' } as const),
    counts: { total: 0, moves: 0, bound: 0, noRoom: 0, noQuorum: 0 },
    quorum: { holds: true, voters: 3, needed: 2, reachable: 2 },
    vms: [],
    volumes: [],
    hosts: [],
    tight: [],
    assumed: [],
    index: 42,
    atMs: 0,
    stale: false,
  }));
  api.on('getBackup', ({ response }) => {
    response.end(OLD_BACKUP);
    return ANSWERED;
  });
  const ask = (line: string, env = {}) => runCli(['--socket', api.socket, 'whatif', ...line.split(' ')], { env });
  const quick = { code: 0, stdout: /^If n1 dies, the cluster goes on\..*Only the scheduler/s };
  t.match(await ask('host n1 dies'), { ...quick, stderr: /uses command format 2/ });
  const missing = { N3X_SIM: join(scratchDirectory(t), 'none') };
  t.match(await ask('host n1 dies --check', missing), { ...quick, stderr: /none is not installed/ });
  api.on('getBackup', () => {
    throw apiError('N3X_FORBIDDEN', 'no');
  });
  t.match(await ask('host n1 dies'), { ...quick, stderr: /cluster\.backup/ });
  t.match(await ask('rollout'), { code: 10, stderr: /cluster\.backup/ });
});

t.test('wrong input gets one line', async (t) => {
  const cwd = scratchDirectory(t);
  writeFileSync(join(cwd, 'typo.yaml'), '\uFEFFflake: github:me/infra\r\ncanery: 1\r\n');
  writeFileSync(join(cwd, 'bare.yaml'), 'canary: 1\n');
  for (const [line, stderr] of Object.entries({
    'host n1 burns': /dies, drains/,
    'host n1 dies --runs 0': /--runs/,
    'rollout with n3': /expected "with HOST lost"/,
    'rollout typo.yaml with n3 lost': /^n3xctl: typo.yaml:2: .*canary/,
    'rollout bare.yaml': /bare.yaml:1: a rollout needs/,
    'rollout bare.yaml --canary 1': /not with both/,
  })) {
    const args = ['--socket', join(cwd, 'none.sock'), 'whatif', ...line.split(' ')];
    t.match(await runCli(args, { cwd }), { code: 2, stderr }, line);
  }
});
