/** The cluster's address leads to a host that works, and never to two, also after a power cut. */
import { newKey } from '@n3x/agent/access/test-access';
import t from 'tap';
import { until } from '../../e2e/until.ts';
import type { Host } from '../host.ts';
import { LAB_ADDRESS, Lab } from '../lab.ts';

const ADDRESS = '10.77.0.200';
const PAGE = `https://${ADDRESS}:7443`;
const PATIENCE_MS = 120_000;

const lab = await Lab.start({ configuration: 'api.listen = ["0.0.0.0:7443"]' });
t.teardown(() => lab.destroy());
await lab.form();

/** Hosts that had the address at the same time. */
const twice: string[] = [];

async function has(host: Host): Promise<boolean> {
  return (await host.must(['ip', '-brief', 'address'])).includes(`${ADDRESS}/32`);
}

/** Waits until one of these hosts has the address and the others reach it. */
async function holderOf(hosts: readonly Host[]): Promise<Host> {
  return await until('a host has the address, and the others reach it', PATIENCE_MS, async () => {
    const holders: Host[] = [];
    for (const host of hosts) if (await has(host)) holders.push(host);
    const [holder, second] = holders;
    if (holder === undefined) return false;
    // It may have moved between the two looks.
    if (second !== undefined && (await has(holder))) twice.push(`${holder.name} and ${second.name}`);
    for (const host of hosts) {
      if ((await host.run(['busybox', 'ping', '-c', '1', '-W', '1', ADDRESS])).code !== 0) return false;
    }
    return holder;
  });
}

/** Sends a request to the cluster's address, as a browser does. */
function browse(from: Host, path: string, key: string, ...more: string[]): Promise<string> {
  return from.must(['curl', '-fsSk', '--noproxy', '*', '-H', `authorization: Bearer ${key}`, ...more, PAGE + path]);
}

await t.test('it must be free, and in the subnet of the hosts', async (t) => {
  for (const [address, stderr] of [
    ['10.77.0.2', /host n2 already uses that address/],
    [LAB_ADDRESS, /machine [0-9a-f:]+ already uses that address/],
    ['192.0.2.1', /same subnet/],
  ] as const) {
    t.match(await lab.host('n1').ctl(['cluster', 'set', `address=${address}`]), { code: 7, stderr });
  }
});

await t.test('it follows the leader', async (t) => {
  const [n1] = lab.hosts;
  if (n1 === undefined) throw new Error('a lab without hosts');
  t.equal((await n1.ctl(['cluster', 'set', `address=${ADDRESS}/24`])).code, 0);
  const first = await holderOf(lab.hosts);
  await until('all servers would answer there', PATIENCE_MS, async () => {
    return (await n1.ask<{ cluster: { pageUrl?: string } }>('/v1/whoami')).cluster.pageUrl === PAGE;
  });
  const link = await n1.must(['n3xctl', 'user', 'link', 'ann', '--role', 'viewer']);
  const [page, invitation = ''] = link.trim().split('/#login=');
  t.equal(page, PAGE);
  const { secretHash, text: key } = newKey();
  await browse(n1, '/v1/login', invitation, '--json', JSON.stringify({ secretHash }));
  await first.crash();
  const rest = lab.hosts.filter((host) => host !== first);
  const second = await holderOf(rest);
  t.not(second.name, first.name);
  t.match(await browse(second, '/', ''), '<title>n3x', 'the bookmark still works');
  t.match(await browse(second, '/v1/whoami', key), '"principal":"ann"', 'and so does the login');
  await first.boot();
  t.equal((await holderOf(lab.hosts)).name, second.name, 'it stays there');
  t.same(twice, []);
  t.notMatch(await second.must(['journalctl', '-u', 'n3xd']), `/ip4/${ADDRESS}/`, 'it is no address of the host');

  t.equal((await second.ctl(['cluster', 'set', 'address=none'])).code, 0);
  await until('nobody has it', PATIENCE_MS, async () => !(await Promise.all(lab.hosts.map(has))).includes(true));
});
