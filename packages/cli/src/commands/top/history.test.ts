import type { Series } from '@n3x/core/api/usage-history-routes';
import t from 'tap';
import { ApiDouble, apiError } from '../../testing/api-double.ts';
import { makeHost, makeVm } from '../../testing/objects.ts';
import { runCli } from '../../testing/run-cli.ts';

/** In the zone of the test, so that the printed times are the same everywhere. */
const START_MS = new Date(2026, 4, 1, 3).getTime();

/** A point for each minute. Its peak is twice its average, and null is a gap. */
function series(metric: string, averages: (number | null)[], sizes: Record<string, number> = {}): Series {
  const points = averages.map((value, at) => ({
    atMs: START_MS + at * 60_000,
    samples: value === null ? 0 : 6,
    average: value === null ? {} : { [metric]: value, ...sizes },
    peak: value === null ? {} : { [metric]: 2 * value, ...sizes },
  }));
  return { stepSeconds: 60, points };
}

const WEB = { name: 'web', vcpu: 2, memoryMib: 512, ...series('busyCpus', [0.1, null, null, 0.7, 0.4, null]) };
const N1 = {
  name: 'n1',
  ...series('busyCpus', [1, 2, null, null], { cpus: 4 }),
  pools: [{ name: 'default', ...series('usedBytes', [1024, 2048], { sizeBytes: 8192 }) }],
  problems: [],
};

async function topOf(test: Parameters<typeof ApiDouble.start>[0]) {
  const api = (await ApiDouble.start(test))
    .on('getVm', () => makeVm())
    .on('listVms', () => ({ items: [makeVm({ hostName: 'n1' })], index: 1, stale: false }))
    .on('listHosts', () => ({ items: ['n1', 'n2'].map((name) => makeHost({ name })), index: 1, stale: false }))
    .on('getVmUsageHistory', () => ({ ...WEB, problems: ['host n1 cannot\x1bsave'] }))
    .on('getHostUsageHistory', ({ params }) => {
      if (params['name'] === 'n2') throw apiError('N3X_UNREACHABLE', 'cannot reach host n2');
      return N1;
    });
  const top = async (...flags: string[]) => {
    const run = await runCli(['top', '--socket', api.socket, ...flags]);
    return { ...run, stdout: run.stdout.replace(/^from 2026-05-01T03:00:00\S+ to now, in steps of 60s\n\n/, '') };
  };
  return { api, top };
}

t.test('a VM has its averages, peaks and gaps', async (t) => {
  const { api, top } = await topOf(t);
  t.same(await top('web', '--since', '24h'), {
    code: 0,
    stdout: `VM   WHAT     AVERAGE   PEAK  PEAK AT      HISTORY
web  CPU          40%   140%  05-01 03:03  ▂··█▅·
web  MEMORY         -      -  -            -
web  READ/S         -      -  -            -
web  WRITE/S        -      -  -            -
web  IN/S           -      -  -            -
web  OUT/S          -      -  -            -
no figures of web from 05-01 03:01 to 05-01 03:03
`,
    stderr: 'note: host n1 cannot save\n',
  });
  t.match(api.seen('getVmUsageHistory').at(-1)?.query, { seconds: /^86400$/ });
  t.match(
    (await top('web', '--since', '1h', '-o', 'wide')).stdout,
    /\nweb +05-01 03:02 +- +- .*\nweb +05-01 03:03 +70% +140% /,
  );
  t.same(JSON.parse((await top('web', '--since', '1h', '-o', 'json')).stdout).items[0].points, WEB.points);
});

t.test('a host has its pools and its VMs, and a pool has its hosts', async (t) => {
  const { top } = await topOf(t);
  const pool = `POOL        WHAT  AVERAGE   PEAK  PEAK AT      HISTORY
n1/default  USED     1.5K   4.0K  05-01 03:01  ▅█
n1/default  FULL      19%    50%  05-01 03:01  ▅█
`;
  const { stdout } = await top('--host', 'n1', '--since', '7d');
  t.match(stdout, /^HOST .*\nn1 +CPU +38% +100% .*\nno figures of n1 from 05-01 03:02 to now\n.*\nweb +CPU [^\n]*\n$/s);
  t.ok(stdout.includes(pool));
  t.same(await top('--pool', 'default', '--since', '31d'), {
    code: 0,
    stdout: pool,
    stderr: 'note: no history of n2: cannot reach host n2\n',
  });
});

t.test('wrong input gets one line', async (t) => {
  const { top } = await topOf(t);
  for (const [flags, line] of [
    ['web --since 32d', /goes from 1m to 31d back/],
    ['web --since 2999-01-01', /goes from 1m to 31d back/],
    ['web --since yesterday', /--since: /],
    ['web --host n1 --since 1h', /VMs or --host, not both/],
    ['--pool fast', /--pool needs --since/],
    ['--pool fast --host n1 --since 1h', /host n1 has no pool fast: choose from default/],
    ['--host n2 --since 1h', /cannot reach host n2/],
  ] as const) {
    const { code, stdout, stderr } = await top(...flags.split(' '));
    t.match([code > 0, stdout.length, stderr], [true, 0, line], flags);
  }
});
