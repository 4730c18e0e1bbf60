/** A host with microvm.nix turns `manageMicrovms` on, deploys as before, gets a second host, and turns the option off. */
import t from 'tap';
import { until } from '../../e2e/until.ts';
import type { Host } from '../host.ts';
import { Lab } from '../lab.ts';
import { bootsOn, ctl, giveFlake, pidOn, STEP_MS, sh, untilRunning } from '../own-data/wiki.ts';
import { type Deployed, deploy } from './deploy.ts';

t.setTimeout(12 * STEP_MS);
const lab = await Lab.start({ hosts: 2, nixos: true });
t.teardown(() => lab.destroy());
const n1 = lab.host('n1');
const n2 = lab.host('n2');
for (const host of lab.hosts) await giveFlake(host);

const managed = (blocks: Deployed['blocks'], collection = {}): Deployed => ({
  n3x: 'manageMicrovms',
  init: true,
  blocks,
  collection,
});
const warnings = async () => JSON.stringify(await n1.ask('/v1/warnings'));
const lastDeploy = (host: Host) => sh(host, 'journalctl -o cat -t n3x-deploy -n 6');

async function switchTo(host: Host, deployed: Deployed): Promise<void> {
  const { code, stderr } = await deploy(lab, host, deployed);
  if (code !== 0) throw new Error(`the deploy ends with ${code}: ${stderr}\n${await lastDeploy(host)}`);
}

/** Boots a generation once, as somebody does at the boot menu. */
async function bootGeneration(host: Host, generation: number): Promise<void> {
  await sh(host, `cd /boot/loader/entries; bootctl set-oneshot $(grep -l 'Generation ${generation} ' *)`);
  await host.reboot();
}

const generationOf = async (host: Host) => Number(/\d+/.exec(await sh(host, 'readlink /nix/var/nix/profiles/system')));
let withoutN3x = 0;
let firstManaged = 0;

await t.test('the option takes a running guest as it is, and the host forms its own cluster', async (t) => {
  await switchTo(n1, { n3x: 'none', blocks: { wiki: { version: 1 } } });
  withoutN3x = await generationOf(n1);
  t.same(await bootsOn(n1), { image: 1, share: 1, version: 1 });
  const pid = await pidOn(n1);
  await switchTo(n1, managed({ wiki: { version: 1 } }));
  firstManaged = await generationOf(n1);
  await untilRunning(n1);
  t.equal(await pidOn(n1), pid);
  await switchTo(n1, managed({ wiki: { version: 1 } }));
  t.match(await lastDeploy(n1), 'host n1: unchanged');
  t.equal(await pidOn(n1), pid);
});

await t.test('a deploy updates a guest, and starts a new one', async (t) => {
  await switchTo(n1, managed({ wiki: { version: 2 }, dns: { version: 1 } }));
  t.same(await bootsOn(n1), { image: 2, share: 2, version: 2 });
  t.same(await bootsOn(n1, 'dns'), { image: 1, share: 1, version: 1 });
  t.notMatch(await ctl(n1, 'events'), / (warning|error) /);
});

await t.test('a bad change fails the deploy and is taken back, and `restartIfChanged` holds', async (t) => {
  const pid = await pidOn(n1, 'dns');
  const blocks = { wiki: { version: 3, fails: true }, dns: { version: 2, restartIfChanged: false } };
  t.match(await deploy(lab, n1, managed(blocks)), { code: 4, stderr: /n3x-deploy/ });
  t.match(await lastDeploy(n1), /vm wiki: it returns to its last build/);
  await untilRunning(n1);
  t.same(await bootsOn(n1), { image: 3, share: 3, version: 2 });
  t.match(await warnings(), 'DeployBehind');
  t.equal(await pidOn(n1, 'dns'), pid);
});

await t.test('a removed block stops its guest, and keeps its data', async (t) => {
  await switchTo(n1, managed({ wiki: { version: 2 } }));
  t.equal(await pidOn(n1, 'dns'), 0);
  t.equal(await n1.read('/var/lib/microvms/dns/persist/boots'), '1\n');
  t.notMatch(await warnings(), /Deploy/);
});

await t.test('after a reboot the guest runs, and an old generation does not take it back', async (t) => {
  await bootGeneration(n1, firstManaged);
  t.same(await bootsOn(n1), { image: 4, share: 4, version: 2 });
  await until('the warning', STEP_MS, async () => (await warnings()).includes('DeployBehind'));
  t.equal(await pidOn(n1, 'dns'), 0);
});

await t.test('a switch to a generation without n3x does not start a guest whose data is in volumes', async (t) => {
  await ctl(n1, 'volume adopt wiki var.img persist --wait');
  const { image } = await bootsOn(n1);
  await deploy(lab, n1, { n3x: 'none', blocks: { wiki: { version: 1 } } });
  t.equal(await pidOn(n1), 0);
  t.equal((await n1.unit('microvm-virtiofsd@wiki', ['MainPID']))['MainPID'], '0');
  await switchTo(n1, managed({ wiki: { version: 2 } }));
  t.same(await bootsOn(n1), { image: image + 1, share: image + 1, version: 2 });
});

await t.test('a deploy and a rollback of the host reach a guest that has moved', async (t) => {
  await ctl(n2, `cluster join ${(await ctl(n1, 'token create -q')).trim()}`);
  await ctl(n1, 'vm migrate wiki --to n2 --wait');
  const { image } = await bootsOn(n2);
  await switchTo(n1, managed({ wiki: { version: 4 } }));
  t.same(await bootsOn(n2), { image: image + 1, share: image + 1, version: 4 });
  await sh(n1, 'nixos-rebuild switch --rollback');
  t.same(await bootsOn(n2), { image: image + 2, share: image + 2, version: 2 });
  t.equal(await pidOn(n1), 0);
});

await t.test('a block that moves to another host takes its data along, as soon as that has a quorum', async (t) => {
  await n1.signalDaemon('SIGSTOP');
  await switchTo(n2, { n3x: 'manageMicrovms', blocks: { dns: { version: 3 } } });
  t.match(await lastDeploy(n2), 'has no quorum');
  await n1.signalDaemon('SIGCONT');
  const { image, share, version } = await bootsOn(n2, 'dns');
  t.same([image > 1, share, version], [true, image, 3]);
  t.equal(await pidOn(n1, 'dns'), 0);
});

await t.test('a generation without n3x starts no second guest', async (t) => {
  const pid = await pidOn(n2);
  await bootGeneration(n1, withoutN3x);
  await n1.run(['systemctl', 'start', 'microvm@wiki']);
  t.equal(await pidOn(n1), 0);
  await n1.reboot();
  await lab.isWhole();
  t.equal(await pidOn(n2), pid);
});

await t.test('with the option off, one command gives the guests back with their data', async (t) => {
  const { image } = await bootsOn(n2);
  const off: Deployed = { n3x: 'enable', init: true, blocks: { wiki: { version: 5 } } };
  t.equal((await deploy(lab, n1, off)).code, 4);
  t.match(await sh(n1, 'journalctl -o cat -u install-microvm-wiki -n 9'), 'n3xctl vm release --all');
  t.equal(await pidOn(n1), 0);
  t.match(await ctl(n1, 'vm release --all'), /vm wiki: released on n1/);
  t.notMatch(await ctl(n1, 'vm list'), 'wiki');
  await switchTo(n1, { n3x: 'none', blocks: { wiki: { version: 6 } } });
  const last = await bootsOn(n1);
  t.ok(last.image > image);
  t.same(last, { image: last.image, share: last.image, version: 6 });
  t.equal(await pidOn(n2), 0);
});

t.same(lab.watch.violations, [], 'no guest ever ran twice');
