/** What `vm gaps` prints closes the gaps: lines pasted into a flake, and commands. The pools are on XFS, which needs root. */
import { join } from 'node:path';
import { runCli } from '@n3x/cli/testing/run-cli';
import type { VmGaps } from '@n3x/core/api/gap-routes';
import t from 'tap';
import { type LoopDisk, loopDisk } from '../compliance/pools/loop-disk.ts';
import { OFFLINE, TestFlake } from '../flakes/test-flake.ts';
import { Cluster, until } from './cluster.ts';

const SLOW_MS = 240_000;

const cluster = await Cluster.create(3);
const disks: LoopDisk[] = [];
t.teardown(async () => {
  await cluster.destroy();
  for (const disk of disks) await disk.remove();
});
for (const host of cluster.hosts) {
  const disk = await loopDisk('xfs');
  disks.push(disk);
  await host.configure(`pools = [{ name = "default", path = "${disk.path}", reserve = "1M" }]`);
}
await cluster.form();
const n1 = cluster.host(0);
const flake = new TestFlake(join(cluster.directory, 'infra'));

async function ctl(line: string): Promise<string> {
  const env = { PATH: process.env['PATH'] ?? '', HOME: cluster.directory, NIX_CONFIG: OFFLINE };
  const args = ['--socket', n1.socket, '--timeout', '4m', ...line.split(' ')];
  const { code, stdout, stderr } = await runCli(args, { cwd: flake.directory, env });
  if (code !== 0) throw new Error(`n3xctl ${line}: ${stderr}`);
  return stdout;
}

const OWN = `nixosConfigurations.wiki = inputs.nixpkgs.lib.nixosSystem {
  system = "x86_64-linux";
  modules = [ inputs.microvm.nixosModules.microvm {
    microvm.mem = 96;
    microvm.credentialFiles.KEY = "/etc/passwd";
    microvm.volumes = [ { image = "var.img"; mountPoint = "/var"; size = 16; } ];
  } ];
};
n3x.version = 1;
n3x.collections.home.vms.wiki.flake = ".#wiki";
n3x.collections.home.vms.wiki.ready = "process";`;

async function apply(lines: readonly string[]): Promise<void> {
  flake.declare({ outputs: [OWN, ...lines].join('\n') }).commit();
  await ctl('apply --flake . --wait');
}

/** The lines of Nix or the commands that n3xctl prints for a VM. */
async function printed(name: string): Promise<string[]> {
  const text = await ctl(`vm gaps ${name}`);
  const lines = text.split('\n').flatMap((line) => /^ {4}(.*)/.exec(line)?.[1] ?? []);
  return lines.map((line) => line.replace('/mnt/nas/n3x', join(cluster.directory, 'nas')));
}

/** Runs the commands for the gaps that need time, until the VM has these states. */
function closed(name: string, states: string): Promise<VmGaps> {
  return until(`${name} has ${states}`, SLOW_MS, async () => {
    const [found]: VmGaps[] = JSON.parse(await ctl(`vm gaps ${name} -o json`)).items;
    const [backup] = found?.gaps.find(({ code }) => code === 'NoBackupYet')?.commands ?? [];
    if (backup !== undefined) await ctl(`${backup.replace('n3xctl ', '')} --wait`);
    const all = found && [found.updates, found.backups, found.moves, found.failover];
    return all?.map(({ state }) => state).join(' ') === states && found;
  });
}

await t.test('the lines of Nix close the gaps of a declared VM', async (t) => {
  await apply([]);
  t.match(await ctl('vm gaps'), /^wiki +yes \(applies of home\) +no +yes \(offline\) +no$/m);
  t.match(await ctl('vm show wiki'), /^Credential: +KEY from \/etc\/passwd$/m);
  await apply(await printed('wiki'));
  await closed('wiki', 'yes yes yes yes');
  t.same(await printed('wiki'), []);
});

await t.test('the commands close those of a VM that was made by hand', async (t) => {
  await ctl(
    'vm create db --memory 96M --no-ssh --ready process --volume data:16M:/data --host n2 --failover stay --wait',
  );
  for (const command of await printed('db'))
    await ctl(command.replace('n3xctl ', '').replace(/^vm update .*/, '$& --wait'));
  const { gaps } = await closed('db', 'no yes yes yes');
  t.same(
    gaps.map(({ code }) => code),
    ['UpdatedByHand'],
  );
});

await t.test('a wrong name gets a hint', async (t) => {
  t.match(await n1.ctl(['vm', 'gaps', 'wikki']), { code: 3, stderr: /did you mean wiki\?/ });
});
