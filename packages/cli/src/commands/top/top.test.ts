import { PassThrough } from 'node:stream';
import type { Usage, VmUsage } from '@n3x/core/api/usage-routes';
import t from 'tap';
import { painter } from '../../terminal/terminal.ts';
import { ApiDouble, apiError } from '../../testing/api-double.ts';
import { makeVm } from '../../testing/objects.ts';
import { runCli, startCli, until } from '../../testing/run-cli.ts';
import { Screen } from './screen.ts';

function vm(name: string, cpuSeconds: number, mib: number): VmUsage {
  const total = {
    cpuSeconds,
    diskReadBytes: 0,
    diskWrittenBytes: 1536,
    networkReceivedBytes: null,
    networkSentBytes: null,
  };
  return { name, host: 'n1', vcpu: 2, memoryMib: 1024, memoryBytes: mib * 2 ** 20, total, perSecond: total };
}
const USAGE: Usage = {
  items: [vm('db', 0.1, 900), vm('web', 1.5, 200)],
  hosts: [{ name: 'n1', cpus: 4, busyCpus: 2, load: 1.5, memoryBytes: 2 ** 31, memoryTotalBytes: 2 ** 33 }],
  unanswered: [{ host: 'n2', message: 'no\x1banswer' }],
};

t.test('in a pipe it prints once', async (t) => {
  const api = (await ApiDouble.start(t)).on('getUsage', () => USAGE).on('getVm', () => makeVm());
  const top = (...flags: string[]) => runCli(['top', '--socket', api.socket, ...flags]);
  t.same(await top(), {
    code: 0,
    stdout: `HOST    CPU  CORES   LOAD  MEMORY     OF
n1      50%      4    1.5    2.0G   8.0G

VM   HOST    CPU   VCPU  MEMORY   SIZE  READ/S  WRITE/S   IN/S  OUT/S
web  n1     150%      2    200M     1G      0B     1.5K      -      -
db   n1      10%      2    900M     1G      0B     1.5K      -      -
`,
    stderr: 'note: no figures from n2: no answer\n',
  });
  t.same(JSON.parse((await top('--sort', 'memory', '-o', 'json')).stdout), USAGE);
  t.equal((await top('web', '-q')).stdout, 'web\n');
  await top('--host', 'n1', '--project', 'shop');
  t.match(api.seen('getUsage').at(-1)?.query, { host: 'n1', project: 'shop' });
  t.match(await top('--interval', '10ms'), { code: 2, stderr: /1s to 1h/ });
  api.on('getVm', () => makeVm({ phase: 'pending' }));
  t.match(await top('big'), { code: 0, stderr: /^note: vm big is pending\n/ });
});

t.test('on a terminal it takes keys, outlasts errors, and restores the terminal', async (t) => {
  const api = (await ApiDouble.start(t)).on('getUsage', () => USAGE);
  const modes: boolean[] = [];
  const stdin = Object.assign(new PassThrough(), { isTTY: true, setRawMode: (raw: boolean) => modes.push(raw) });
  const run = startCli(['top', '--interval', '1s', '--socket', api.socket], { stdin, stdoutIsTerminal: true });
  const shows = (pattern: RegExp) => until(() => pattern.test(run.output().stdout.split('\x1b[H').at(-1) ?? ''));
  await shows(/sorted by cpu.*web .*db /s);
  api.on('getUsage', () => {
    throw apiError('N3X_INTERNAL', 'broken');
  });
  stdin.write('m');
  await shows(/sorted by memory.*figures of [\d:]+ broken.*db .*web /s);
  stdin.write('q');
  const { code, stdout } = await run.result;
  t.same([code, modes, stdout.endsWith('\x1b[?25h\x1b[?1049l')], [0, [true, false], true]);
});

t.test('the screen fits every size, and scrolls to the last VM', async (t) => {
  const screen = new Screen({ ...USAGE, items: Array.from({ length: 100 }, (_, at) => vm(`web-${at}`, 0, 1)) }, 'name');
  for (const rows of [1, 6, 9, 24]) {
    screen.press('end');
    const lines = screen.lines({ rows, columns: 30 }, false, painter(false));
    t.same([lines.length, lines.filter((line) => line.length > 30)], [rows, []]);
    if (rows > 1) t.match(lines.at(-1), /^web-99 /);
  }
});
