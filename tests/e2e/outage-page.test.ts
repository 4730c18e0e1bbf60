/** What the page and n3xctl say in an outage, and the history afterwards. The pools are on XFS in loop files, which needs root. */
import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { readProcess } from '@n3x/agent/base/process-identity';
import type { ClusterEvent } from '@n3x/core/model/event';
import t from 'tap';
import { type LoopDisk, loopDisk } from '../compliance/pools/loop-disk.ts';
import { launch, PATIENCE_MS, show } from '../web/browser.ts';
import { person } from '../web/person.ts';
import { Cluster, outputOf, until } from './cluster.ts';
import { powerOff } from './power-off.ts';

t.setTimeout(900_000);
const browser = await launch();
t.teardown(() => browser.close());
const cluster = await Cluster.create(3);
const disks: LoopDisk[] = [];
t.teardown(async () => {
  await cluster.destroy();
  for (const disk of disks) await disk.remove();
});
const messages: string[] = [];
const hook = createServer(async (request, response) => {
  messages.push(await text(request));
  response.end();
}).listen(0, '127.0.0.1');
await once(hook, 'listening');
t.teardown(() => void hook.close());

for (const host of cluster.hosts) {
  const disk = await loopDisk('xfs');
  disks.push(disk);
  await host.configure(`labels = { name = "${host.name}" }
pools = [{ name = "default", path = "${disk.path}", reserve = "1M" }]`);
}
await cluster.form();
await cluster.takesVms();
const n2 = cluster.host(1);
const ctl = (line: string) => outputOf(`n3xctl ${line}`, n2.call(line.split(' '), { timeoutMs: PATIENCE_MS }));
const urlFile = join(cluster.directory, 'url');
await writeFile(urlFile, `http://127.0.0.1:${(hook.address() as AddressInfo).port}/`, { mode: 0o600 });
await ctl(`notify create hook webhook --url-file ${urlFile}`);
await ctl('cluster set replica-wait=10m');
const small = '--memory 64M --no-ssh --wait';
await ctl(`vm create web ${small} --volume root:16M --volume data:16M --max-loss 1h --prefer name=n1:1000`);
await ctl(`vm create mail ${small} --volume spool:16M --prefer name=n1:1000`);
await ctl(`vm create cache ${small} --prefer name=n2:1000`);
await until('web has a replica', PATIENCE_MS, async () => Boolean((await n2.vm('web')).replicas?.newest));
const { token: key } = await n2.json<{ token: string }>(['key', 'create', 'ann', '--role', 'admin']);
const me = await person(t, browser, n2.socket, cluster.directory, { key });
const { page } = me;

/** Looks at a page at both widths. `answer` must be on the first screen, and no text may be written for a terminal. */
async function look(name: string, path: string, answer: RegExp): Promise<void> {
  for (const width of [400, 1280]) {
    await page.setViewportSize({ width, height: 800 });
    await show(page, path);
    await me.sees('strong', answer);
    await me.look(name);
    const { y = 800, height = 0 } = (await page.locator('strong', { hasText: answer }).first().boundingBox()) ?? {};
    t.ok(y + height < 700, `${name} has its answer on the first screen at ${width} pixels`);
  }
  const words = await page.evaluate(`{
    const copy = document.querySelector('main').cloneNode(true);
    for (const code of copy.querySelectorAll('.command, pre')) code.remove();
    copy.textContent }`);
  t.notMatch(words, /`|\s--[a-z]/, `${name} has no flag and no backtick`);
}

await t.test('a failover says where and when, and a button ends the wait', async (t) => {
  await powerOff(cluster.host(0));
  const { situation } = await until('web can fail over', PATIENCE_MS, async () => {
    const vm = await n2.vm('web').catch(() => undefined);
    return vm?.situation?.actions.length === 1 && vm;
  });
  const host = situation?.next?.host;
  const line = new RegExp(`n1 is down\\. web starts on ${host} in \\d+:\\d\\d, from its copy of \\d\\d:\\d\\d\\.`);
  for (const verb of ['cluster status', 'host show n1', 'vm show web']) t.match(await ctl(verb), line, verb);
  await look('failover-first', '/', line);
  await me.sees('main', /mail waits for n1\.Its failover is off/);
  await look('failover-placement', '/vms/web?tab=placement', line);
  await me.sees('li', new RegExp(`^${host}chosen`));
  await look('failover-vm', '/vms/web', line);
  t.notMatch(await page.locator('main').innerText(), /ruled out/);
  await me.press('Fail over now web');
  await me.sees('dialog', /loses what it has written since \d\d:\d\d/);
  await me.press('Fail over now', 'dialog');
  await me.sees('.title', 'running');
  t.equal((await n2.vm('web')).hostName, host);
});

await t.test('without a quorum the page says so for good, and Events has the real times', async (t) => {
  const { pid = 0 } = (await n2.vm('cache')).status;
  const isStopped = async () => (await readProcess(pid))?.state === 'T';
  /** The time at which the guest's process is first seen in that state. */
  const seen = async (wanted: boolean) => {
    // `until` looks too rarely for this.
    while ((await isStopped()) !== wanted) await sleep(20);
    return Date.now();
  };
  await show(page, '/');
  await cluster.host(2).kill('SIGKILL');
  const frozenMs = await seen(true);
  await me.sees('main', /VMs running0 of 3/);
  await look('no-quorum-first', '/', /No quorum: n2 reaches 1 of 3 voters\. Nothing can change until n1 or n3 is back/);
  await look('no-quorum-vm', '/vms/cache', /cache is frozen, and resumes when the quorum is back/);
  await me.sees('[role=alert]', /No quorum: n2 reaches 1 of 3.*accepts no logins/);
  const [thawedMs] = await Promise.all([seen(false), cluster.host(2).start()]);

  const events = await until('the history has the freeze', PATIENCE_MS, async () => {
    const all = await n2.items<ClusterEvent>(['events']);
    return all.some(({ reason, about }) => reason === 'Thawed' && about.name === 'cache') && all;
  });
  const told = events.filter(({ recordedAtMs, about }) => recordedAtMs && about.name !== 'web' && about.name !== 'n1');
  t.same(
    told.map(({ reason }) => reason),
    ['HostAway', 'QuorumLost', 'Frozen', 'HostBack', 'QuorumBack', 'Thawed'],
  );
  const errorMs = (told[5]?.atMs ?? 0) - (told[2]?.atMs ?? 0) - (thawedMs - frozenMs);
  t.ok(Math.abs(errorMs) < 1_000, `the length of the freeze differs by ${errorMs} ms from that of the process`);
  await show(page, '/events');
  await me.sees('tr', /QuorumLost.*no quorum for \d+s.*n2 did not reach n1, n3/);
  await until('the channel has both', PATIENCE_MS, async () =>
    ['QuorumWasLost', 'VmWasFrozen'].every((code) => messages.join().includes(code)),
  );
  t.same(me.errors, []);
});

await t.test('a frozen guest that another host has replaced is not said to resume', async (t) => {
  await cluster.host(0).start();
  await ctl('vm create spare --memory 64M --no-ssh --wait --prefer name=n3:1000');
  t.equal((await n2.vm('spare')).hostName, 'n3');
  await cluster.host(2).kill('SIGKILL');
  await until('spare has failed over', PATIENCE_MS, async () =>
    ['n1', 'n2'].includes((await n2.vm('spare')).hostName ?? ''),
  );
  await cluster.host(2).start();
  const told = await until('the history has its freeze', PATIENCE_MS, async () => {
    const all = await n2.items<ClusterEvent>(['events']);
    const late = all.filter(({ recordedAtMs, about }) => recordedAtMs && about.name === 'spare');
    return late.length > 0 && late.map(({ message }) => message).join('; ');
  });
  t.match(told, /^it was frozen for \d+s, .* and did not resume there$/);
});
