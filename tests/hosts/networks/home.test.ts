/**
 * A home network: dnsmasq is the router, and the lab's own namespace is a machine outside the cluster. n2 and n3 have the
 * bridge that the NixOS module describes. n1 has none.
 */
import type { VmView } from '@n3x/core/api/schemas';
import t from 'tap';
import { until } from '../../e2e/until.ts';
import { Lab } from '../lab.ts';
import { run } from '../run-command.ts';
import { startRouter, withBridge } from './home-lab.ts';

const SHARED = '10.77.0.200';
const PATIENCE_MS = 240_000;

const lab = await Lab.start({ files: { n2: await withBridge(2), n3: await withBridge(3) } });
t.teardown(() => lab.destroy());
const n1 = lab.host('n1');
const n2 = lab.host('n2');
const n3 = lab.host('n3');
startRouter(lab);

const ctl = (line: string) => n1.must(['n3xctl', ...line.split(' ')], { timeoutMs: PATIENCE_MS });
const ha = () => n1.ask<VmView>('/v1/vms/ha');

/** Waits until the machine outside gets the page of a VM. */
async function reaches(vm: string, ...places: string[]): Promise<void> {
  for (const place of places) {
    await until(`${place} leads to ${vm}`, PATIENCE_MS, async () => {
      const { stdout } = await run([
        ...lab.enter(),
        'timeout',
        '3',
        'busybox',
        'wget',
        '-Y',
        'off',
        '-qO-',
        `http://${place}/`,
      ]);
      return stdout.includes(`<h1>${vm}</h1>`);
    });
  }
}

await t.test('only hosts with the bridge are candidates', async (t) => {
  await lab.form();
  const mac = async (link: string) => /ether (\S+)/.exec(await n2.must(['ip', 'link', 'show', link]))?.[1];
  t.equal(await mac('br0'), await mac('host0'), 'the host keeps its MAC');
  await ctl(`cluster set address=${SHARED}`);
  await until('n3 has reported its bridge', PATIENCE_MS, async () => /Bridges: +br0/.test(await ctl('host show n3')));
  await ctl('network create home --bridge br0 --dhcp external --wait');
  for (const net of ['home', 'bridge:br0'])
    t.match(await ctl(`vm create ha --net ${net} --memory 128M --dry-run`), /n1 .*it has no bridge br0/);
});

await t.test('a VM gets its address from the router', async (t) => {
  await n1.must(['sh', '-c', 'mkdir -p ~/.ssh && ssh-keygen -q -t ed25519 -N "" -f ~/.ssh/id_ed25519']);
  // Some kernels have br_netfilter built in.
  for (const host of [n2, n3]) await host.run(['sysctl', '-w', 'net.bridge.bridge-nf-call-iptables=0']);
  await ctl(
    'vm create ha --net home --publish 443:80,cluster --memory 128M --ready tcp:80 --ready-timeout 200s --wait',
  );
  await reaches('ha', '10.77.0.100', `${SHARED}:443`);
  t.match(await ctl('vm list'), /ha .*cluster:443->80\/tcp .*10\.77\.0\.100\s*$/);
  t.match(await ctl('vm ssh ha -- ip address'), 'inet 10.77.0.100/24');
  t.match(await ctl('export'), /bridge: br0.*clusterPort: 443/s);
});

await t.test('both addresses follow a move', async (t) => {
  const to = (await ha()).hostName === 'n2' ? 'n3' : 'n2';
  await ctl(`vm migrate ha --to ${to} --wait`);
  await reaches('ha', '10.77.0.100', `${SHARED}:443`);
  t.equal((await ha()).hostName, to);
});

await t.test('a port also leads to a VM with user networking, from a leader with a bridge', async () => {
  await ctl('vm create web --publish 80,cluster --host n1 --memory 128M');
  await reaches('web', SHARED);
  // A leader that stops hands over.
  await n1.daemon('restart');
  await n1.answers();
  await until('a host with a bridge has the address', PATIENCE_MS, async () =>
    (await Promise.all([n2, n3].map((host) => host.must(['ip', 'address'])))).join().includes(SHARED),
  );
  await reaches('web', SHARED);
  await reaches('ha', `${SHARED}:443`);
});

await t.test('both addresses follow a failover', async (t) => {
  const lost = lab.host((await ha()).hostName ?? '');
  await lost.crash();
  await reaches('ha', '10.77.0.100', `${SHARED}:443`);
  await reaches('web', SHARED);
  t.match(await ha(), { hostName: lost === n2 ? 'n3' : 'n2', seenAddresses: [{ leased: '10.77.0.100' }] });
});
