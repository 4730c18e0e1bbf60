/**
 * Copies of guests that have their own MACs, addresses and folders, with real daemons, Nix and restic. Needs root, for
 * taps. A script stands in for the guests of the flake, and notes each start. Generated guests run in QEMU.
 */
import { execFileSync, spawnSync } from 'node:child_process';
import { cpSync, existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { ctl, ok, SLOW_MS } from './backup-tools.ts';
import { Cluster, GUEST, until } from './cluster.ts';

t.setTimeout(1_800_000);
const cluster = await Cluster.formed(2);
t.teardown(() => cluster.destroy());
const n1 = cluster.host(0);
const n2 = cluster.host(1);
const at = (...path: string[]) => join(cluster.directory, ...path);

const MAC = '02:00:00:00:00:07';
const VOLUME = 'microvm.volumes = [ { image = "var.img"; mountPoint = "/var"; size = 16; } ];';
const share = (source: string) => `microvm.shares = [ { tag = "a"; source = "${source}"; mountPoint = "/a"; } ];`;
const lan = (mac: string, address: string) =>
  `microvm.interfaces = [ { type = "tap"; id = "vm-${mac.slice(-2)}-${process.pid}"; mac = "${mac}"; } ];
  systemd.network.networks.lan = { matchConfig.MACAddress = "${mac}"; address = [ "${address}/24" ]; };`;
const BLOCKS = {
  wiki: `${VOLUME} ${lan(MAC, '10.99.0.77')} ${share(at('photos'))}`,
  gallery: `${VOLUME} ${share(at('albums'))}`,
  nas: share('mounted'),
  mail: lan('02:00:00:00:00:08', '10.99.0.78'),
};

/** Notes its MACs and the state of its taps, and writes its name into each of its shares. */
const RUN = `#!/bin/sh
PATH=$PATH:/usr/sbin:/sbin
set -- @deviceArgs@ @name@ @vcpu@ @mem@
@preStart@
@createVolumes@
rm -f button.sock && mkfifo button.sock && exec 3<>button.sock
for tap in $(echo "$*" | grep -o 'ifname=[^,]*' | cut -d= -f2); do
  ip -o link show "$tap" | grep -q '[<,]UP[,>]' && links=up || links=down
done
echo "\${PWD##*/} $(echo "$*" | grep -o 'mac=[^ ]*') $links" >>${at('starts')}
printf '\\r\\nguest login: \\n'
read -r _ <&3
`;

function writeFlake(): string {
  const tiny = at('infra', 'tiny');
  cpSync(GUEST, tiny, { recursive: true });
  const writes = `preStart = lib.concatMapStrings (one: "touch \${one.source}/\\"$(basename $PWD)\\"\\n") microvm.shares;`;
  const runner = readFileSync(join(tiny, 'runner.nix'), 'utf8')
    .replace('(microvm.shares != [ ])', 'false')
    .replace('preStart = microvm.preStart;', () => writes);
  writeFileSync(join(tiny, 'runner.nix'), runner);
  writeFileSync(join(tiny, 'microvm-run.sh'), RUN);
  writeFileSync(join(tiny, 'microvm-shutdown.sh'), '#!/bin/sh\necho 1<>button.sock\n');
  const blocks = Object.entries(BLOCKS).map(
    ([name, text]) => `${name}.config = import ./tiny/nixos-system.nix {
      system = "${process.arch === 'arm64' ? 'aarch64' : 'x86_64'}-linux";
      modules = [ (import ./tiny/microvm-module.nix) { networking.hostName = "${name}"; microvm.mem = 64; ${text} } ];
    };`,
  );
  const text = `{ outputs = _: { nixosConfigurations.n1.config.microvm.vms = { ${blocks.join('\n')} }; }; }`;
  writeFileSync(at('infra', 'flake.nix'), text);
  return `path:${at('infra')}#n1`;
}

const flake = writeFlake();
writeFileSync(at('starts'), '');
writeFileSync(at('key'), 'a key for the backups of this test');
await cluster.takesVms();
await ok(n1, `backup target create vault ${at('vault')} --key-file ${at('key')}`);

function startsOf(name: string): string[] {
  return readFileSync(at('starts'), 'utf8')
    .split('\n')
    .filter((line) => line.startsWith(name));
}

/** Creates a VM on n1, and backs it up while it is stopped. */
async function createWithBackup(name: string, flags: string): Promise<void> {
  await ok(n1, `vm create ${name} ${flags} --host n1 --wait`);
  await ok(n1, `vm stop ${name} --wait`);
  await ok(n1, `backup create ${name}`);
  await ok(n1, `vm start ${name} --wait`);
}

await t.test('the test of a backup boots with its links down, and leaves the live data alone', async (t) => {
  await createWithBackup('wiki', `--flake ${flake}`);
  const { pid } = (await n1.vm('wiki')).status;
  await ok(n1, 'backup test wiki --to n1');
  t.match(startsOf('backup-test-').join(), new RegExp(`^backup-test-\\w+ mac=${MAC} down$`));
  t.same(readdirSync(at('photos')), ['wiki']);
  t.equal((await n1.vm('wiki')).status.pid, pid);
});

await t.test('a restored copy and a second VM from the block stay off the network', async (t) => {
  t.match((await ctl(n1, 'backup restore wiki --as wiki-old --to n2')).stderr, /stays stopped, because VM wiki has/);
  for (const line of ['vm start wiki-old --wait', `vm create wiki-new --flake ${flake}.microvm.vms.wiki --wait`]) {
    const { code, stderr } = await ctl(n1, line);
    t.not(code, 0, line);
    t.match(stderr, new RegExp(`VM wiki has the MAC ${MAC}`));
  }
  t.match((await ctl(n1, 'vm start wiki-old --yes')).stderr, /cannot start, because VM wiki has the MAC/);
  t.same([startsOf('wiki-old'), startsOf('wiki-new')], [[], []]);
});

await t.test('the copy runs while the original is stopped, and gives way to it', async (t) => {
  await ok(n1, 'vm stop wiki --wait');
  await ok(n1, 'vm start wiki-old --wait');
  t.match(await ctl(n1, 'vm start wiki --wait'), { code: 0, stderr: /its copy wiki-old is stopped first/ });
  t.has(await n1.vm('wiki-old'), { phase: 'stopped', status: { reason: 'Collides' } });
});

await t.test('a copy writes to the share of its original only if its user says so', async (t) => {
  await createWithBackup('gallery', `--flake ${flake}`);
  await ok(n1, 'backup restore gallery --as gallery-old --to n1');
  t.match((await ctl(n1, 'vm start gallery-old --wait')).stderr, /VM gallery has the share \S+albums/);
  t.same(readdirSync(at('albums')), ['gallery']);
  await ok(n1, 'vm start gallery-old --yes --wait');
  t.same(readdirSync(at('albums')).sort(), ['gallery', 'gallery-old']);
  t.equal((await n1.vm('gallery')).phase, 'running');
});

await t.test('the image and the address of a module stay with the original', async (t) => {
  const image = `microvm.volumes = [ { image = "${at('db.img')}"; mountPoint = "/db"; size = 16; } ];`;
  writeFileSync(at('db.nix'), `{ ${image} ${lan('02:00:00:00:00:09', '10.99.0.79')} }`);
  await createWithBackup('db', `--module ${at('db.nix')} --volume data:16M:/data --memory 128M`);
  // QEMU locks its images, so the test would fail with that of the original.
  await ok(n1, 'backup test db --to n1');
  const { stderr } = await ctl(n1, 'backup restore db --as db-old --to n2');
  t.match(stderr, /stays stopped, because VM db has the MAC 02:00:00:00:00:09.*the address 10.99.0.79/);
});

await t.test('a guest never starts on shared storage that is empty here', async (t) => {
  for (const host of [n1, n2]) mkdirSync(join(host.stateDirectory, 'nas', 'mounted'), { recursive: true });
  writeFileSync(join(n1.stateDirectory, 'nas', 'mounted', 'file'), 'data');
  await ok(n1, `vm create nas --flake ${flake} --host n1 --wait`);
  await ok(n1, 'vm update nas --shared-storage mounted --host any');
  const { code, stderr } = await ctl(n1, 'vm migrate nas --to n2 --wait');
  t.not(code, 0);
  t.match(stderr, /the share mounted of nas is missing or empty on this host/);
  t.same([(await n1.vm('nas')).hostName, startsOf('nas').length], ['n1', 1]);
});

await t.test('the host with its block cannot install a guest that has moved away', async (t) => {
  await ok(n1, `vm create mail --flake ${flake} --host n1 --wait`);
  await ok(n1, 'vm update mail --host any');
  await ok(n1, 'vm migrate mail --to n2 --wait');
  const cwd = join(n1.stateDirectory, 'mail');
  // This is what microvm.nix's unit install-microvm-mail does in an earlier generation of the host.
  const { currentRunner = '' } = (await n1.vm('mail')).status;
  t.not(spawnSync('ln', ['-sTf', currentRunner, 'current'], { cwd }).status, 0);
  t.same([existsSync(cwd), existsSync(join(cwd, 'current/bin/microvm-run'))], [true, false]);
  await ok(n1, 'vm migrate mail --to n1 --wait');
  t.same([(await n1.vm('mail')).phase, existsSync(join(n2.stateDirectory, 'mail'))], ['running', false]);
});

await t.test('a released guest gets no twin', async (t) => {
  await ok(n1, 'vm release mail');
  for (const [line, text] of [
    [`vm create mail --flake ${flake} --host n2`, /a microVM mail that n3x does not manage runs on n1/],
    [
      `vm create post --flake ${flake}.microvm.vms.mail --host n2 --wait`,
      /the unmanaged microVM mail on n1 has the MAC/,
    ],
  ] as const)
    t.match((await ctl(n1, line)).stderr, text);
  t.same(startsOf('post'), []);
  execFileSync('current/bin/microvm-shutdown', { cwd: join(n1.stateDirectory, 'mail') });
  await until('post may start', SLOW_MS, async () => (await ctl(n1, 'vm start post --wait')).code === 0);
});
