/** Three changes of hardware with one reboot: Chromium, a real daemon and a real guest. */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import { Cluster, until } from '../e2e/cluster.ts';
import { launch, PATIENCE_MS, show } from './browser.ts';
import { person } from './person.ts';

const timeout = 900_000;
const SLOW_MS = 3 * PATIENCE_MS;

t.setTimeout(3 * timeout);
const browser = await launch();
t.teardown(() => browser.close());
const cluster = await Cluster.formed(1, 'linux');
t.teardown(() => cluster.destroy());
const n1 = cluster.host(0);
const ctl = (line: string) => n1.ok(line.split(' '), { timeoutMs: SLOW_MS });

for (const width of [1280, 400]) {
  await t.test(`at ${width} pixels`, { timeout }, async (t) => {
    const name = `web${width}`;
    await ctl(`vm create ${name} --memory 160M --volume logs:16M:/logs --forward 80 --no-ssh --wait`);
    const { pid } = (await n1.vm(name)).status;
    const me = await person(t, browser, n1.socket, cluster.directory, { width });
    await show(me.page, `/vms/${name}?tab=hardware`);
    await me.press('Edit Memory');
    await me.fill({ Memory: '192M' });
    const { lines } = await me.submit('memory', /160M → 192M.*waits for the next start/);
    t.same(lines, [`n3xctl vm update ${name} --memory 192M --at-next-start`]);
    await me.press('Edit Processors');
    await me.fill({ vCPUs: '2' });
    await me.submit('processors', /1 → 2/);
    await me.press('Add port');
    await me.fill({ 'Guest port': '443' });
    await me.submit('port', /adds a free port → 443.*keeps \d+ → 80/);
    await me.press('Add disk');
    await me.fill({ Size: '16M', 'Mount point': '/srv' });
    await me.submit('disk', /gets the empty disk data/);
    const list = '[aria-label="Pending changes"]';
    for (const text of [/Memory.*160M → 192M/, /ports.*adds 443/, /Disk data.*new/]) await me.sees(`${list} tr`, text);
    await me.look('pending');
    await me.press('Drop vCPUs');
    await me.page.locator(`${list} tr`, { hasText: 'vCPUs' }).waitFor({ state: 'detached' });
    t.equal((await n1.vm(name)).status.pid, pid, 'the guest has run on');

    await me.press('Restart and apply');
    await me.press('Restart', 'dialog');
    const printed = () => readFile(join(n1.stateDirectory, name, 'console.log'), 'latin1');
    await until('the guest has its disk', SLOW_MS, async () => (await printed()).includes('mounted /srv'));
    await me.page.locator(list).waitFor({ state: 'detached' });
    const { spec, ports } = await n1.vm(name);
    t.same([spec.memoryMib, spec.vcpu, ports.length], [192, 1, 2]);
    t.match((await printed()).match(/mounted \/logs.*/g)?.at(-1), /boot 2/, 'after one reboot');
    await ctl(`vm stop ${name} --force --wait`);
    t.same(me.errors, []);
  });
}
