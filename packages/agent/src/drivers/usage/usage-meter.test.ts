import { createHook } from 'node:async_hooks';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir, totalmem } from 'node:os';
import { dirname, join } from 'node:path';
import t from 'tap';
import { hostRates, vmRates } from './rates.ts';
import { UsageMeter } from './usage-meter.ts';

const GROUP = '/system.slice/a\\x2db.slice/microvm@shop.web.service';
const link = (name: string, received: number, sent: number) =>
  `  ${name}: ${received} 1 0 0 0 0 0 0 ${sent} 1 0 0 0 0 0 0\n`;
const stat = (ticks: number) => `11 (a) b: c) S 1 1 1 0 -1 0 0 0 0 0 ${ticks} 50 7 7 20 0 1 0 99\n`;

function folder() {
  const root = mkdtempSync(join(tmpdir(), 'n3x-usage-'));
  const write = (files: Record<string, string>): void => {
    for (const [path, text] of Object.entries(files)) {
      mkdirSync(dirname(join(root, path)), { recursive: true });
      writeFileSync(join(root, path), text);
    }
  };
  return { root, write };
}

t.test('counters come from the unit of a VM, or from its process', async (t) => {
  const { root, write } = folder();
  write({
    'proc/stat': 'cpu  100 0 100 700 100 0 0 0 90 0\ncpu0 1\ncpu1 1\nintr 5\n',
    'proc/meminfo': 'MemTotal:   1000 kB\nMemFree:  1 kB\nMemAvailable:   400 kB\n',
    'proc/loadavg': '1.50 1.00 1.00 1/2 3\n',
    'proc/net/dev': link('tap', 1, 20) + link('mv', 300, 4000) + link('other', 5, 5),
    'runner/share/microvm/tap-interfaces': 'tap\n',
    'runner/share/microvm/macvtap-interfaces': 'mv 02:00:00:00:00:01 eth0 bridge\n',
    'proc/10/cgroup': `0::${GROUP}\n`,
    'proc/10/io': 'rchar: 9\nread_bytes: 512\nwrite_bytes: 1024\ncancelled_write_bytes: 3\n',
    [`sys/fs/cgroup${GROUP}/cpu.stat`]: 'usage_usec 2500000\nuser_usec 1\n',
    [`sys/fs/cgroup${GROUP}/memory.stat`]: 'anon 100\nfile 999\nshmem 20\nanon_thp 7\n',
    'proc/11/cgroup': '0::/system.slice/n3xd.service\n',
    'sys/fs/cgroup/system.slice/n3xd.service/cpu.stat': 'usage_usec 1\n',
    'proc/11/stat': stat(100),
    'proc/11/status': 'VmRSS:\t   3 kB\nHugetlbPages:\t 2 kB\n',
  });
  const web = { name: 'shop.web', uid: 'a', pid: 10, runner: join(root, 'runner') };
  const direct = { name: 'direct', uid: 'b', pid: 11, runner: undefined };
  const meter = new UsageMeter(() => [web, direct, { ...direct, name: 'ended', pid: 12 }], root);
  t.teardown(() => {
    meter.close();
    rmSync(root, { recursive: true });
  });
  const [first, shared] = await Promise.all([meter.sample(), meter.sample()]);
  t.equal(first, shared);
  t.same([...first.vms.keys()], ['shop.web', 'direct']);
  t.hasStrict(first.vms.get('shop.web'), {
    memoryBytes: 120,
    total: {
      cpuSeconds: 2.5,
      diskReadBytes: 512,
      diskWrittenBytes: 1024,
      networkReceivedBytes: 320,
      networkSentBytes: 4001,
    },
  });
  t.hasStrict(first.vms.get('direct'), {
    memoryBytes: 5120,
    total: { cpuSeconds: 1.5, diskReadBytes: null, networkSentBytes: null },
  });

  write({
    'proc/11/stat': stat(200),
    'proc/stat': 'cpu  200 0 100 1000 100 0 0 0 190 0\ncpu0 1\ncpu1 1\n',
    'proc/net/dev': link('tap', 0, 0),
  });
  const [, now] = await meter.interval();
  const twoSeconds = [first, { ...now, atMs: first.atMs + 2000 }] as const;
  t.same(hostRates(twoSeconds), {
    cpus: 2,
    busyCpus: 0.5,
    load: 1.5,
    memoryBytes: 614_400,
    memoryTotalBytes: 1_024_000,
  });
  t.equal(vmRates(twoSeconds, direct)?.perSecond.cpuSeconds, 0.5);
  t.equal(vmRates(twoSeconds, web)?.perSecond.networkSentBytes, null, 'a counter that went back has no rate');
  t.equal(vmRates(twoSeconds, { ...web, uid: 'new' }), undefined, 'an earlier VM of that name does not count');
});

t.test(
  'each of many VMs gets its own counters, also with older control groups and any path of its runner',
  async (t) => {
    const { root, write } = folder();
    const vms = Array.from({ length: 300 }, (_, at) => {
      return { name: `vm${at}`, uid: 'a', pid: at + 1, runner: `${root}/${at === 7 ? 'odd: runner' : 'runner'}${at}` };
    });
    write({ 'proc/net/dev': vms.map(({ name, pid }) => link(name, pid, 0)).join('') });
    for (const { name, pid, runner } of vms) {
      const group = `/system.slice/microvm@${name}.service`;
      write({
        [`proc/${pid}/cgroup`]: `4:memory:/\n0::${group}\n`,
        [`proc/${pid}/status`]: `VmRSS: ${pid} kB\n`,
        [`sys/fs/cgroup/unified${group}/cpu.stat`]: `usage_usec ${pid}000000\n`,
        [`${runner.slice(root.length)}/share/microvm/tap-interfaces`]: `${name}\n`,
      });
    }
    const meter = new UsageMeter(() => vms, root);
    t.teardown(() => {
      meter.close();
      rmSync(root, { recursive: true });
    });
    const samples = [...(await meter.sample()).vms.values()];
    t.same(
      samples.map(({ name, memoryBytes, total }) => [
        name,
        memoryBytes / 1024,
        total.cpuSeconds,
        total.networkSentBytes,
      ]),
      vms.map(({ name, pid }) => [name, pid, pid, pid]),
    );
  },
);

t.test('it reads the real kernel, also after it has let go', async (t) => {
  const meter = new UsageMeter(() => [{ name: 'me', uid: 'a', pid: process.pid, runner: undefined }]);
  t.teardown(() => meter.close());
  t.equal((await meter.sample()).host.memoryTotalBytes, totalmem());
  meter.close();
  const own = (await meter.sample()).vms.get('me');
  t.ok((own?.memoryBytes ?? 0) > 2 ** 24 && (own?.total.cpuSeconds ?? 0) > 0);
});

t.test('without VMs it starts no program, and finds the same', async (t) => {
  const { root, write } = folder();
  write({
    'proc/stat': 'cpu  100 0 100 700 100 0 0 0 90 0\ncpu0 1\ncpu1 1\nintr 5\nctxt 7\n',
    'proc/meminfo': 'MemTotal:   1000 kB\nMemFree:  1 kB\nMemAvailable:   400 kB\n',
    'proc/loadavg': '1.50 1.00 1.00 1/2 3\n',
    'proc/11/cgroup': '0::/\n',
    'proc/11/stat': stat(100),
    'proc/11/status': 'VmRSS: 3 kB\n',
  });
  const empty = new UsageMeter(() => [], root);
  const used = new UsageMeter(() => [{ name: 'web', uid: 'a', pid: 11, runner: undefined }], root);
  const resources = new Set<string>();
  const hook = createHook({ init: (_id, type) => void resources.add(type) }).enable();
  t.teardown(() => {
    hook.disable();
    empty.close();
    used.close();
    rmSync(root, { recursive: true });
  });
  const { host } = await empty.sample();
  t.notOk(resources.has('PROCESSWRAP'));
  t.same(host, (await used.sample()).host);
  t.ok(resources.has('PROCESSWRAP'));
});
