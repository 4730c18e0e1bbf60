/** Networks on the VLANs of a bridge, from the page in Chromium and from the real tofu. */
import assert from 'node:assert/strict';
import { guarded } from '@n3x/agent/access/test-access';
import { sampleFacts } from '@n3x/core/machine/sample';
import t from 'tap';
import { launch, show } from '../../web/browser.ts';
import { person } from '../../web/person.ts';
import { HEAD, Workspace } from './workspace.ts';

const timeout = 600_000;
t.setTimeout(timeout);
const { cluster, one } = await guarded(t);
const { socket, directory } = one;
const settings = cluster.state?.host(1)?.settings;
assert(settings !== undefined);
cluster.apply({ type: 'hostReport', hostId: 1, addresses: [], settings, facts: sampleFacts({ bridges: ['br0'] }) });
const network = (name: string) => cluster.state?.table('network').get(name);

await t.test('the form creates each kind of network', { timeout }, async (t) => {
  const browser = await launch();
  t.teardown(() => browser.close());
  const me = await person(t, browser, socket, directory, { width: 400 });
  await show(me.page, '/networks');
  await me.press('Create network');
  await me.fill({ Name: 'iot', VLAN: '1' });
  t.match(await me.dryRun(), 'VLAN 1 stands for the untagged network');
  await me.fill({ VLAN: '20' });
  const { lines } = await me.submit('vlan', /no address on VLAN 20.*bridge br0, VLAN 20/);
  t.same(lines, ['n3xctl network create iot --bridge br0 --vlan 20']);
  await me.press('Create network');
  await me.tick('Several VLANs on one NIC, for a router in a VM');
  await me.fill({ Name: 'uplink', VLANs: 'untagged,20,30' });
  await me.submit('trunk', /trunk untagged,20,30/);
  await me.press('Create network');
  await me.tick('Only for VMs, with addresses from n3x');
  await me.fill({ Name: 'backend', Subnet: '10.7.0.0/24' });
  await me.submit('private', /10\.7\.0\.0\/24/);
  await me.sees('tr', /iot.*br0, VLAN 20/);
  await me.sees('tr', /uplink.*br0, trunk untagged,20,30/);
  await me.look('networks');
  t.same(me.errors, []);
});

await t.test('tofu changes VLANs in place', { timeout }, async (t) => {
  const configuration = (vlans: string) => `${HEAD}provider "n3x" { wait = false }
    resource "n3x_network" "router" {
      name = "router"
      spec {
        link {
          bridge = "br0"
          ${vlans}
        }
      }
    }\n`;
  const workspace = await Workspace.create(directory, { N3X_SOCKET: socket }, configuration('trunk = [40, 30]'));
  await workspace.ok('apply');
  const { createdIndex } = network('router') ?? {};
  t.match(await workspace.ok('plan'), 'No changes');
  await workspace.write('main.tf', configuration('trunk = [50, 30]\nvlan = 10'));
  t.match(await workspace.ok('apply'), '0 added, 1 changed, 0 destroyed');
  t.equal(network('router')?.createdIndex, createdIndex);
  t.same(network('router')?.spec.link, { bridge: 'br0', dhcp: 'external', vlan: 10, trunk: [30, 50] });
  t.match(await workspace.ok('plan'), 'No changes');
});
