/** The real smartctl judges ATA disks from their sectors. tests/hosts/machine/smart.test.ts has NVMe, SCSI and the unit. */
import { mkdir, rm, symlink, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { Readable } from 'node:stream';
import { setTimeout as sleep } from 'node:timers/promises';
import { assert } from '@n3x/core/base/assert';
import { diskTroubleSchema } from '@n3x/core/model/host/disk-trouble';
import t, { type Test } from 'tap';
import { type Exec, exec } from '../../base/exec.ts';
import { exists } from '../../base/files.ts';
import { scratch } from '../../base/test-scratch.ts';
import { DiskHealth } from './disk-health.ts';
import { nextRecord, troubleOf } from './records.ts';
import { reportOf } from './report.ts';
import { findSmartctl, SMARTCTL_TIMEOUT_MS } from './smartctl.ts';
import { type AtaDisk, ataAnswers } from './test-ata.ts';

const program = await findSmartctl('/');
assert(program !== undefined, 'smartmontools is installed');

/** A host of files with these disks. One that is `silent` never answers. */
async function hostWith(t: Test, disks: Record<string, AtaDisk | 'silent'>) {
  const root = await scratch(t);
  const put = async (path: string, text = '') => {
    await mkdir(dirname(join(root, path)), { recursive: true });
    await writeFile(join(root, path), text);
  };
  await put(program ?? '');
  for (const name of [...Object.keys(disks), 'vda']) {
    await put(`dev/${name}`);
    await put(`sys/block/${name}/size`, '2048');
  }
  const asked: string[] = [];
  const replay: Exec = async (argv, options) => {
    const name = argv.at(-1)?.replace('/dev/', '') ?? '';
    asked.push(name);
    const disk = disks[name] ?? 'silent';
    if (disk === 'silent') return await new Promise(() => undefined);
    return await exec([argv[0], ...argv.slice(1, -1), '-'], { ...options, input: Readable.from([ataAnswers(disk)]) });
  };
  const logged: string[] = [];
  const kept = { path: join(root, 'disks.json'), journal: { log: (_: string, event: string) => logged.push(event) } };
  return { root, put, asked, logged, kept, health: () => new DiskHealth({ exec: replay, root, kept }) };
}

const told = ({ facts }: DiskHealth) =>
  (facts.troubledDisks ?? []).map((one) => `${one.isFailing ? 'failing' : 'degraded'}: ${one.message}`);

async function reportsOf(health: DiskHealth, limitMs = SMARTCTL_TIMEOUT_MS) {
  const found = await health.survey(limitMs);
  return 'disks' in found ? found.disks.map(({ report }) => report) : [];
}

t.test('each sign of an ATA disk has its verdict', async (t) => {
  const cases: [AtaDisk, RegExp | undefined][] = [
    [{ raw: { 9: 40_000 }, tests: ['short'] }, undefined],
    [{ failsCheck: true }, /^failing: disk sda \(TEST DISK, serial S1\) fails its own health check: move its data/],
    [{ raw: { 197: 3 } }, /^failing: .* cannot read 3 pending sectors:/],
    [{ tests: ['long', 'failed', 'short'] }, /^failing: .* has failed a self-test:/],
    [{ tests: ['failed', 'long'] }, undefined],
    [{ raw: { 5: 8, 198: 1 } }, /^degraded: .* new damage \(reallocated sectors: 8, uncorrectable sectors: 1\): check/],
    [{ belowLimit: 184 }, /^degraded: .* has reached the limit of End-to-End_Error:/],
  ];
  for (const [sda, wanted] of cases) {
    const health = (await hostWith(t, { sda })).health();
    const title = JSON.stringify(sda);
    t.match(await reportsOf(health), [{ type: /^health$/ }], title);
    if (wanted === undefined) t.same(told(health), [], title);
    else t.match(told(health).join('\n'), wanted, title);
  }
});

t.test('a disk that tells nothing is not called healthy', async (t) => {
  const host = await hostWith(t, { sda: { isSmartOff: true } });
  t.same(await reportsOf(host.health()), [{ type: 'unreadable', reason: 'its SMART is switched off' }]);
  const { stdout } = await exec([program, '--json=c', '--health', '--device=sat', join(host.root, 'none')], {
    timeoutMs: SMARTCTL_TIMEOUT_MS,
  });
  t.match(reportOf(stdout, false), { type: /^unreadable$/, reason: /No such/ });
  t.equal(reportOf(stdout.slice(0, 50), false), undefined);
  await rm(join(host.root, program));
  t.same(await host.health().survey(SMARTCTL_TIMEOUT_MS), { lacksSmartctl: true });
});

t.test('a silent disk hides no other, and gets no second program', async (t) => {
  const host = await hostWith(t, { sda: 'silent', sdb: { failsCheck: true } });
  const health = host.health();
  await health.survey(SMARTCTL_TIMEOUT_MS, ({ name }) => name === 'sdb');
  for (const _ of [1, 2]) t.same((await reportsOf(health, 1))[0], { type: 'late' });
  t.same(
    host.asked.filter((name) => name !== 'sdb'),
    ['sda'],
  );
  t.match(told(health), [/^failing: disk sdb/]);
});

t.test('a warning outlasts a restart and the sleep of its disk, and ends when the disk is gone', async (t) => {
  const host = await hostWith(t, { sda: { raw: { 197: 1 } } });
  const first = host.health();
  await first.survey(SMARTCTL_TIMEOUT_MS);
  while (!(await exists(host.kept.path))) await sleep(10);
  await host.put('sys/block/sda/device/power/runtime_status', 'suspended');
  const second = host.health();
  await second.load();
  t.match(told(second), [/cannot read 1 pending sector:/]);
  t.same(await reportsOf(second), [{ type: 'asleep' }]);
  t.same([told(second), host.asked], [told(first), ['sda']]);
  await rm(join(host.root, 'sys/block/sda'), { recursive: true });
  await second.survey(SMARTCTL_TIMEOUT_MS);
  t.same(second.facts, {});
});

t.test('a warning stays when its disk answers less, and ends when that answer is good', async (t) => {
  const cases: (AtaDisk & Required<Pick<AtaDisk, 'failsAt'>>)[] = [
    { raw: { 197: 40, 5: 8 }, failsAt: 'SMART READ ATTRIBUTE VALUES' },
    { tests: ['failed'], failsAt: 'SMART READ LOG' },
    { failsCheck: true, failsAt: 'SMART STATUS CHECK' },
  ];
  for (const worse of cases) {
    const { failsAt, ...sda } = worse;
    const disks: Record<string, AtaDisk> = { sda };
    const health = (await hostWith(t, disks)).health();
    const after = async (disk: AtaDisk) => {
      disks['sda'] = disk;
      await health.survey(SMARTCTL_TIMEOUT_MS);
      return told(health);
    };
    const first = await after(sda);
    t.match(first, [/^failing/], failsAt);
    t.same(await after(worse), first, failsAt);
    t.same(await after({}), [], failsAt);
  }
});

t.test('a warning stays when its disk loses its size and its id, also through a restart', async (t) => {
  const host = await hostWith(t, { sda: { raw: { 197: 40 } }, sdb: {} });
  await host.put('sys/block/sda/wwid', 'naa.1');
  const first = host.health();
  await first.survey(SMARTCTL_TIMEOUT_MS);
  while (!(await exists(host.kept.path))) await sleep(10);
  for (const file of ['sda/size', 'sdb/size', 'sda/wwid']) await host.put(`sys/block/${file}`);
  const second = host.health();
  await second.load();
  for (const health of [first, second]) {
    t.same(await reportsOf(health), [{ type: 'unreadable', reason: 'its size is 0' }]);
    t.match(told(health), [/^failing: disk sda .* 40 pending sectors/]);
  }
});

t.test('it warns although its file is damaged, or cannot be written', async (t) => {
  const host = await hostWith(t, { sda: { failsCheck: true } });
  await host.put('disks.json', '{');
  await host.health().load();
  host.kept.path = join(host.root, 'link/disks.json');
  await symlink('disks.json', dirname(host.kept.path));
  const health = host.health();
  const end = new AbortController();
  t.teardown(() => end.abort());
  let changes = 0;
  health.watch(end.signal, () => {
    changes += told(health).length;
  });
  while (changes === 0 || host.logged.length < 2) await sleep(10);
  t.same(host.logged.slice(0, 2), ['disks.notLoaded', 'disks.notSaved']);
});

t.test('damage warns for a week after it has grown, whatever the clock does', async (t) => {
  const DAY_MS = 86_400_000;
  const healthWith = (count: number) => ({
    serial: 'S',
    model: '',
    sections: { defects: { failing: [], degraded: [], counts: { bad: count } } },
  });
  const first = nextRecord(undefined, healthWith(8), 100 * DAY_MS);
  const warns = (count: number, day: number) =>
    troubleOf('sda', nextRecord(first, healthWith(count), day * DAY_MS)) !== undefined;
  t.same([warns(8, 106), warns(8, 108), warns(9, 108), warns(8, 0), warns(9, 0)], [true, false, true, false, true]);
});

t.test('the longest texts of a disk fit the facts of its host', async (t) => {
  const long = 'x'.repeat(64);
  const record = {
    serial: long,
    model: long,
    sections: { status: { failing: Array(9).fill(long), degraded: [], counts: {} } },
  };
  t.ok(diskTroubleSchema.safeParse(troubleOf('nvme100n100', record)).success);
});
