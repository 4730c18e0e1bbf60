/** The usage history of real daemons and a real guest, in n3xctl and in Chromium. Pictures go to `N3X_PICTURES`. */
import { mkdir, readdir, rm, symlink } from 'node:fs/promises';
import { totalmem } from 'node:os';
import { join } from 'node:path';
import { HOST_FILE, poolFile, vmFile } from '@n3x/agent/observe/history/history-files';
import type { Series, VmUsageHistory } from '@n3x/core/api/usage-history-routes';
import t from 'tap';
import { barriers, launch, settled, show, visit } from '../web/browser.ts';
import { givePast, pastArchive, VM_COURSE } from '../web/past-usage.ts';
import { Cluster, type Host, until } from './cluster.ts';

const SLOW_MS = 180_000;

t.setTimeout(1_200_000);
const cluster = await Cluster.formed(3, 'linux');
t.teardown(() => cluster.destroy());
const n1 = cluster.host(0);
const n2 = cluster.host(1);
const n3 = cluster.host(2);
const startedMs = Date.now();

const ctl = <T>(line: string) => n1.json<T>(line.split(' '), { timeoutMs: SLOW_MS });
const top = (line: string) =>
  ctl<{ items: VmUsageHistory[]; hosts: Series[]; pools: Series[]; problems: string[] }>(`top ${line}`);
const samplesOf = (series: Series | undefined) =>
  (series?.points ?? []).reduce((sum, { atMs, samples }) => sum + (atMs > startedMs - 60_000 ? samples : 0), 0);
const last = (series: Series | undefined) => series?.points.findLast(({ samples }) => samples > 0)?.average ?? {};
const measured = async (vm: string) => samplesOf((await top(`${vm} --since 1h`)).items[0]);
const hasNight = async (vm: string) =>
  (await top(`${vm} --since 24h`)).items[0]?.points.some(({ average }) => average['diskWrittenBytesPerSecond'] === 9e6);
const archivesOn = async ({ dataDirectory }: Host) =>
  (await readdir(join(dataDirectory, 'usage')).catch(() => [])).filter((name) => name.startsWith('vm-'));
const runsOn = (vm: string, ...hosts: Host[]) =>
  until(`${vm} runs`, SLOW_MS, async () => {
    const { phase, hostName } = await n1.vm(vm);
    return phase === 'running' && hosts.find(({ name }) => name === hostName);
  });
const isOnlyOn = (host: Host | undefined) =>
  until(`only ${host?.name} has an archive`, SLOW_MS, async () => {
    const counts = await Promise.all(cluster.hosts.map(async (one) => (await archivesOn(one)).length));
    return cluster.hosts.every((one, at) => counts[at] === (one === host ? 1 : 0));
  });

await t.test('hosts record themselves, their pools and their VMs, and a restart keeps that', async (t) => {
  await ctl('host cordon n1');
  await ctl('host cordon n3');
  await ctl('vm create web --memory 128M --ready process --net none');
  await runsOn('web', n2);
  await ctl('host uncordon n3');
  const before = await until('web has samples', SLOW_MS, async () => (await measured('web')) > 1 && measured('web'));
  const { items, hosts, pools } = await top('--host n2 --since 1h');
  t.ok((last(items[0])['memoryBytes'] ?? 0) > 2 ** 24, 'QEMU has memory');
  t.ok(Math.abs((last(hosts[0])['memoryTotalBytes'] ?? 0) / totalmem() - 1) < 1e-6);
  t.ok((last(pools[0])['usedBytes'] ?? 0) > 0);
  await n2.kill('SIGTERM');
  t.equal((await archivesOn(n2)).length, 1);
  await n2.start();
  await until('the samples are back', SLOW_MS, async () => (await measured('web')) >= before);
  await givePast(n2.dataDirectory, vmFile((await n1.vm('web')).uid), pastArchive(VM_COURSE));
  t.match(
    await n1.ok(['top', 'web', '--since', '24h']),
    /\nweb +WRITE\/S +\S+M +9.4M .*█.*·.*\nno figures of web from /s,
  );
});

await t.test('the web UI shows last night of a VM, a host and a pool', async (t) => {
  const memory = totalmem();
  const ofHost = pastArchive((effort) => [1.6 * effort, 2, 3 * effort, memory * (0.3 + effort / 3), memory]);
  await givePast(n2.dataDirectory, HOST_FILE, ofHost);
  const { usedBytes: used = 0, sizeBytes: size = 0 } = last(
    (await top('--pool default --host n2 --since 1h')).pools[0],
  );
  const ofPool = pastArchive((effort, share) => [((share + effort / 10) * used) / 1.1, size]);
  await givePast(n2.dataDirectory, poolFile('default'), ofPool);
  const browser = await launch();
  t.teardown(() => browser.close());
  const { page, errors, close } = await visit(browser, n1.socket);
  const card = (title: string, figures: RegExp) =>
    page.locator('.usage .card:has(canvas)', { hasText: title }).filter({ hasText: figures });
  const choose = async (span: string, step: string) => {
    await page.getByRole('button', { name: span, exact: true }).click();
    await page.locator('.usage header', { hasText: step }).waitFor();
    await settled(page);
  };
  const picture = async (name: string) => {
    const directory = process.env['N3X_PICTURES'];
    if (directory !== undefined) await page.screenshot({ path: join(directory, `usage-${name}.png`), fullPage: true });
  };
  for (const width of [1280, 400]) {
    await page.setViewportSize({ width, height: 800 });
    await page.emulateMedia({ colorScheme: width === 400 ? 'dark' : 'light' });
    await show(page, '/vms/web');
    await card('Memory', /Memory[\d.]+M.*average/).waitFor();
    await picture(`vm-hour-${width}`);
    await choose('Day', '5 min');
    await card('Disk', /written.*peak 9.4M\/s at/).waitFor();
    await picture(`vm-day-${width}`);
    t.same(await barriers(page), []);
    const plot = card('Disk', /./).locator('.u-over');
    const { width: plotWidth = 0 } = (await plot.boundingBox()) ?? {};
    await plot.hover({ position: { x: plotWidth * (1 - 9.5 / 24), y: 20 } });
    await card('CPU at', /80%.*peak 88%/).waitFor();
    await plot.hover({ position: { x: plotWidth * (1 - 4.25 / 24), y: 20 } });
    await card('CPU at', /not measured/).waitFor();
    await choose('Live', 'while this page is open');
    await picture(`vm-live-${width}`);
    await show(page, '/hosts/n2?usage=week');
    await card('Load', /peak \d/).waitFor();
    await picture(`host-week-${width}`);
    await choose('Month', '2 h');
    await card('Pool default', /average [\d.]+G/).waitFor();
    await picture(`host-month-${width}`);
    t.same(await barriers(page), []);
  }
  t.same(errors, []);
  await close();
});

await t.test('it follows a live and an offline migration, and outlasts a rename and a stop', async (t) => {
  const { pid } = (await n1.vm('web')).status;
  await ctl('vm migrate web --to n3 --live --wait');
  await isOnlyOn(n3);
  t.not((await n1.vm('web')).status.pid, pid);
  t.ok(await hasNight('web'));
  await ctl('vm migrate web --to n2 --cold --wait');
  await isOnlyOn(n2);
  await ctl('vm rename web shop --wait');
  t.ok(await hasNight('shop'));
  await ctl('vm stop shop --wait');
  t.ok(await hasNight('shop'));
  await ctl('vm start shop --wait');
  await isOnlyOn(await runsOn('shop', n2, n3));
});

await t.test('after a failover the older history is missing, until the lost host is back', async (t) => {
  const lost = await runsOn('shop', n2, n3);
  await lost.kill('SIGKILL');
  const next = await runsOn('shop', lost === n2 ? n3 : n2);
  t.equal(await hasNight('shop'), false);
  t.same((await top('shop --since 24h')).problems, [`older history may be on an unreachable host: ${lost.name}`]);
  await lost.start();
  await isOnlyOn(next);
  t.ok(await hasNight('shop'));
});

await t.test('a deleted VM leaves nothing to a new one with its name', async (t) => {
  await ctl('vm delete shop --yes --wait');
  await ctl('vm create shop --no-start');
  await isOnlyOn(undefined);
  t.equal(await hasNight('shop'), false);
});

await t.test('a host that cannot save its history still ends in order', async (t) => {
  const file = join(n3.dataDirectory, 'usage', HOST_FILE);
  await mkdir(join(file, '..'), { recursive: true });
  await rm(file, { force: true });
  await symlink('/dev/full', file);
  await until('n3 has samples', SLOW_MS, async () => samplesOf((await top('--host n3 --since 1h')).hosts[0]) > 0);
  t.equal(await n3.kill('SIGTERM'), 0);
  t.match(await n3.log(), /ENOSPC.*history.notSaved/);
});
