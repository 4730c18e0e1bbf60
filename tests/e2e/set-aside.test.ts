/** A migration and a deletion keep what n3x did not make, with real daemons. Needs root, for mounts. */
import { execFileSync } from 'node:child_process';
import t from 'tap';
import { mountPointsIn } from '../../packages/agent/src/base/mounts.ts';
import type { SetAsideView } from '../../packages/core/src/api/adoption-routes.ts';
import { Cluster, type Host, outputOf, until } from './cluster.ts';

const cluster = await Cluster.formed(3);
t.teardown(async () => {
  for (const mount of (await mountPointsIn(cluster.directory)).reverse()) execFileSync('umount', [mount]);
  await cluster.destroy();
});
const n1 = cluster.host(0);
const WAIT = ['--wait', '--timeout', '150s'];

function ctl(...args: string[]): Promise<string> {
  return outputOf(args.join(' '), n1.call(args, { timeoutMs: 160_000 }));
}

function sh(host: Host, script: string): string {
  return execFileSync('sh', ['-ec', script], { cwd: host.stateDirectory, encoding: 'utf8' }).trim();
}

async function setAside({ name }: Host): Promise<SetAsideView[]> {
  const { hosts } = await n1.json<{ hosts: { setAside?: SetAsideView[] }[] }>(['host', 'orphans', name]);
  return hosts[0]?.setAside?.filter(({ isMounted }) => !isMounted) ?? [];
}

async function isWarned(): Promise<boolean> {
  return (await ctl('cluster', 'status', '-o', 'json')).includes('DataSetAside');
}

await ctl('vm', 'create', 'web', '--memory', '128M', '--volume', 'name=data,size=16M,mount=/data', ...WAIT);
const { hostName } = await n1.vm('web');
const first = cluster.hosts.find(({ name }) => name === hostName) ?? n1;
const second = cluster.hosts.find((host) => host !== first) ?? n1;

await t.test('a migration leaves a mounted file system alone, and sets other files aside', async (t) => {
  sh(first, 'mkdir web/persist; mount -t tmpfs none web/persist; echo nas >web/persist/file; echo mine >web/notes');
  await ctl('vm', 'migrate', 'web', '--to', second.name, ...WAIT);
  await until('the warning', 60_000, isWarned);
  const [kept] = await setAside(first);
  t.equal(sh(first, `cat web/persist/file ${kept?.path}/notes; ls -A ${kept?.path}`), 'nas\nmine\nnotes');
  const listed = await ctl('host', 'orphans', first.name);
  t.match(listed, /web@\d{8}-\d{6} +web +[\d.]+ ?K\w* +\S+\.kept\n/);
  t.match(listed, /web +still mounted +\S+web\/persist\n/);
  t.match(await ctl('events'), /DataSetAside: .*web@/);
});

await t.test('the VM can come back, and its deletion keeps the mount and a copy in the pool', async (t) => {
  await ctl('vm', 'migrate', 'web', '--to', first.name, ...WAIT);
  sh(first, 'echo copy >"$(readlink web/data.img).bak"');
  await ctl('vm', 'delete', 'web', '--yes', ...WAIT);
  await until('the copy is set aside', 60_000, async () => (await setAside(first)).length === 2);
  t.equal(sh(first, 'cat web/persist/file .volumes/.v*.kept/*; ls -A web'), 'nas\ncopy\npersist');
  t.same(await setAside(second), [], 'n3x knows all its own files');
});

await t.test('the data in a directory that an earlier build was removing is set aside too', async (t) => {
  sh(first, 'mkdir -p .old.removed/nas; mount --bind web/persist .old.removed/nas; touch .old.removed/var.img');
  const clean = () => n1.call(['host', 'orphans', 'delete', first.name, '--force', '--yes']);
  t.match(await clean(), { code: 7, stderr: /nas is a mount point/ });
  sh(first, 'umount .old.removed/nas');
  t.match(await clean(), { code: 7, stderr: /now set aside in \S+\.old@/ });
  t.equal((await setAside(first)).length, 3);
});

await t.test('it is deleted only by name, and with consent', async (t) => {
  const command = ['host', 'orphans', 'delete', first.name];
  const names = (await setAside(first)).map(({ what }) => what);
  t.not((await n1.call([...command, ...names])).code, 0);
  t.match(await n1.call([...command, `${first.stateDirectory}/web/persist`, '--yes']), { code: 7, stderr: /unmount/ });
  await ctl(...command, ...names, '--yes');
  t.same(await setAside(first), []);
  t.equal(sh(first, 'cat web/persist/file'), 'nas');
  await until('the warning ends', 60_000, async () => !(await isWarned()));
});
