/**
 * Discovery and accept with real daemons, Nix and Chromium. The test speaks for the installers, so no disk is in reach.
 * `tests/hosts/machine` has real ones.
 */
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { createIdentity, identityKey } from '@n3x/agent/store/identity';
import { moveFormerHostAside, writeInstalled } from '@n3x/agent/store/installed';
import { BootServerLink, codeOfKey } from '@n3x/agent/transport/installer-link';
import { PeerNode } from '@n3x/agent/transport/node';
import type { Discovery } from '@n3x/core/api/netboot-routes';
import type { InstallerReport } from '@n3x/core/host/netboot/messages';
import { SAMPLE_LAYOUT, sampleMachine } from '@n3x/core/machine/netboot/sample';
import t from 'tap';
import { launch, show } from '../web/browser.ts';
import { person } from '../web/person.ts';
import { Cluster, until } from './cluster.ts';

const PATIENCE_MS = 600_000;
t.setTimeout(2 * PATIENCE_MS);

const FLAKE = `{ outputs = _: let
  layout = builtins.fromJSON ''${JSON.stringify(SAMPLE_LAYOUT)}'';
  part = builtins.toFile "part" "";
  n3xInstall = derivation {
    name = "install"; system = "${process.arch === 'arm64' ? 'aarch64' : 'x86_64'}-linux"; builder = "/bin/sh"; PATH = "/usr/bin:/bin";
    text = builtins.toJSON { inherit layout; toplevel = part; wipe = part; mount = part; };
    args = [ "-c" ''mkdir $out; printf %s "$text" >$out/install.json'' ];
  };
in { nixosConfigurations = builtins.mapAttrs (_: build: { config.system = { inherit build; }; }) {
  installer = { };
  edge = { inherit n3xInstall; n3xLayout = layout; };
  broken = { n3xInstall = throw "no such package"; n3xLayout = layout; };
}; }; }`;

const cluster = await Cluster.create(1);
const nodes: PeerNode[] = [];
t.teardown(() => Promise.all([cluster.destroy(), ...nodes.map((node) => node.stop())]));
// No interface has this name, so nothing answers on a real network.
const n1 = cluster.host(0);
const n2 = await cluster.add('n2', '[netboot]\ninterface = "n3x-missing"\n');
await cluster.form();
const flake = join(cluster.directory, 'infra');
await mkdir(flake);
await writeFile(join(flake, 'flake.nix'), FLAKE);
const ctl = (line: string) => n1.ctl(line.split(' '), { timeoutMs: PATIENCE_MS });
const discovery = () => n1.json<Discovery>(['host', 'list', '--discovered']);
const server = await until(
  'n2 is a boot server',
  PATIENCE_MS,
  async () => (await discovery()).servers[0]?.addresses[0] ?? false,
);
const [address = '', serverKey = ''] = server.split('/p2p/');

async function machine(key = serverKey) {
  const identity = await createIdentity();
  const node = await PeerNode.start({
    identity: { ...identity, privateKey: identityKey(identity, '') },
    listen: [],
    log: () => undefined,
  });
  nodes.push(node);
  const link = new BootServerLink(node, key, [address]);
  const once = (wants?: InstallerReport['wants']) =>
    link.report({ machine: sampleMachine([{ serial: 'A' }, { serial: 'B' }]), wants });
  // A server ends the connection of a stranger after a while.
  const report = (wants?: InstallerReport['wants']) => until('n2 answers', PATIENCE_MS, () => once(wants));
  return { node, identity, link, once, report, code: codeOfKey(node.peerId), peerId: node.peerId };
}

const real = await machine();
const twin = await machine();
await Promise.all([real.report(), twin.report()]);
const beats = setInterval(() => void Promise.allSettled([real.once(), twin.once()]), 3_000).unref();
t.teardown(() => clearInterval(beats));
const accept = `host accept ${real.code.toLowerCase()} --name n4`;

await t.test('wrong input gets one line and its exit code', async (t) => {
  for (const [line, code, stderr] of [
    [`${accept} --class edge`, 2, /add --flake/],
    [`host discover --flake path:${flake}`, 1, /n2 cannot serve installer: .* import n3x.nixosModules.installer/],
    ['host discover --installer other', 3, /It has broken, edge, installer/],
    ['host discover oldbox', 2, /like ssh:\/\/root@oldbox/],
    ['host reject n4', 3, /host list --discovered/],
    ['host reject 7KQM-4TXD', 2, /--name that you used with/],
    ['host accept 0000-0000 --name n4', 3, real.code],
    ['host accept 02:00:00:00:00:01 --name n4', 3, /several machines identify as/],
    [`${accept} --class egde`, 3, /no nixosConfigurations.n4 or .egde/],
    [`${accept} --class edge --wipe A`, 2, /write DISK=SERIAL/],
    [`${accept} --class edge --wipe main=/dev/sda`, 2, /The machine has A/],
    [`${accept} --class edge --file ../key=k`, 2, /an absolute path/],
    [`${accept} --class edge`, 7, /--wipe main=SERIAL/],
    [`${accept} --class edge --wipe main=A --name n2`, 4, /has a host n2/],
    [`${accept} --class edge --wipe main=A --dry-run`, 0, /^$/],
  ] as const) {
    t.match(await ctl(line), { code, stderr }, line);
  }
  t.same((await discovery()).installs, []);
  t.match(await ctl(`${accept} --class broken --wipe main=A --wait`), {
    code: 1,
    stderr: /no such package.*No disk was touched/,
  });
});

await t.test('the page accepts a machine', async (t) => {
  const browser = await launch();
  t.teardown(() => browser.close());
  const me = await person(t, browser, n1.socket, cluster.directory, { width: 1280 });
  await show(me.page, '/hosts');
  await me.sees('tr', /n4: failed/);
  await me.look('new-machines');
  await me.page.locator('tr', { hasText: real.code }).getByRole('button').click();
  await me.fill({ Name: 'n4', Class: 'edge' });
  t.match(await me.dryRun(), 'would fail');
  await me.choose('Disk to wipe', 'B (512G)');
  await me.submit('accept', /All data on the disk B is lost/);
  await me.sees('tr', /n4: fetches its layout/);
  t.same(me.errors, []);
  t.match(await ctl('host show n4'), { code: 3, stderr: /has not joined yet/ });
  t.match((await ctl('work list')).stdout, /n4 .*fetches its layout/);
  t.match(await ctl('host reject n4'), { code: 0, stdout: /No disk was touched/ });
});

await t.test('only the accepted key gets anything, and only until it is installed', async (t) => {
  await writeFile(join(cluster.directory, 'key'), 'very secret');
  await n2.ok(['secret', 'set', 'key', '--file', join(cluster.directory, 'key')]);
  const accepted = ctl(`${accept} --class edge --wipe main=A --file /etc/key=key --wait`);
  const { createdIndex, built } = await until(
    'there is an order',
    PATIENCE_MS,
    async () => (await real.report()).order ?? false,
  );
  t.match((await ctl('work list')).stdout, /install\/n4 +installing/);
  const wants = { createdIndex, step: 'writing', message: '' } as const;

  const index = async () => (await n2.json<{ index: number }>(['host', 'list'])).index;
  await until('n1 can read the secret', PATIENCE_MS, async () => (await ctl('secret get key')).code === 0);
  const before = await index();
  const answers = new Set<string>();
  for (let sent = 0; sent < 1_000; sent += 1) answers.add(JSON.stringify(await twin.report(wants)));
  t.same([[...answers], await index()], [['{}'], before], '1,000 false reports');
  const closure = async ({ link }: typeof real) =>
    await text((await link.open()).end(JSON.stringify({ path: built.wipe })));
  await t.rejects(closure(twin));
  t.same(JSON.parse(await closure(real)), [built.wipe]);
  await t.rejects((await machine(twin.peerId)).once(), 'an installer does not talk to another key');

  const { grant } = await real.report(wants);
  t.same(grant?.files, { '/etc/key': btoa('very secret') });
  const other = await cluster.add('n4');
  await other.start();
  const thief = await other.ctl(['cluster', 'join', grant?.token ?? '', '-o', 'json']);
  t.match(thief.stdout + thief.stderr, 'N3X_TOKEN_INVALID');
  await real.report({ ...wants, step: 'installed' });
  t.equal((await real.report(wants)).grant, undefined);

  clearInterval(beats);
  await Promise.all([other.kill('SIGKILL'), real.node.stop()]);
  await moveFormerHostAside(other.dataDirectory, 'thief');
  await writeInstalled(other.dataDirectory, real.identity, 'n4', grant?.token ?? '');
  await other.start();
  t.match(await accepted, { code: 0, stdout: 'host n4: joined', stderr: /to wipe A \(512G\)/ });
  t.has(await other.json(['host', 'show', 'n4']), { ownLabels: { class: 'edge' }, settings: { role: 'agent' } });
  t.notMatch(await n2.log(), /very secret|n3x[12]\./);
});
