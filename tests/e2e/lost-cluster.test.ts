import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { JobView } from '@n3x/core/api/vm-backup-routes';
import t, { type Test } from 'tap';
import { loopDisk } from '../compliance/pools/loop-disk.ts';
import { consoleOf, ctl, inGuest, items, keyFile, ok } from './backup-tools.ts';
import { Cluster, GUEST, type Host, outputOf, run } from './cluster.ts';

const INSIDE = '--in-its-own-network';
const SMALL = '--memory 128M --no-ssh --ready-timeout 400s';
const DATA = '--volume data:16M:/data';

/** The folders in which each guest has a volume. */
const FOLDERS: Readonly<Record<string, readonly string[]>> = {
  app: ['/'],
  db: ['/data', '/wal'],
  'shop.pair-0': ['/data'],
  'shop.pair-1': ['/data'],
  vault: ['/data'],
};

/** What a guest has in each volume: the digest of its random file, and how far its log counts. A gap gives NaN. */
async function dataOf(host: Host, vm: string): Promise<{ digests: string[]; counts: number[] }> {
  const look =
    'md5sum <$d/random | cut -c-32; n=$(wc -l <$d/log); sync; [ "$(head -$n $d/log)" = "$(seq $n)" ] && echo $n || echo gap';
  const words = (await inGuest(host, vm, `for d in ${FOLDERS[vm]?.join(' ')}; do ${look}; done`)).split(' ');
  return { digests: words.filter((_, at) => at % 2 === 0), counts: words.filter((_, at) => at % 2 === 1).map(Number) };
}

async function dataOfAll(host: Host): Promise<Record<string, Awaited<ReturnType<typeof dataOf>>>> {
  return Object.fromEntries(await Promise.all(Object.keys(FOLDERS).map(async (vm) => [vm, await dataOf(host, vm)])));
}

/** Lets a guest fill a file in each volume, and then append to a log there for as long as it lives. */
function startWriting(host: Host, vm: string): Promise<string> {
  const each = (line: string) => `for d in ${FOLDERS[vm]?.join(' ')}; do ${line}; done`;
  const loop = `i=1; while usleep 300000; do i=$((i+1)); ${each('echo $i >>$d/log')}; sync; done`;
  const fill = each('head -c 1000000 /dev/urandom >$d/random; echo 1 >$d/log');
  return inGuest(host, vm, `${fill}; sync; (${loop}) >/dev/null 2>&1 &`);
}

async function createVms(host: Host): Promise<void> {
  for (const line of [
    'project create shop',
    'network create lan --ipv4 10.77.0.0/24',
    'secret create pw --random',
    `vm create db ${SMALL} ${DATA} --volume name=wal,size=16M,mount=/wal,pool=fast --max-loss 1h --label role=db`,
    `vm create app ${SMALL} --disk 256M --near role=db --forward 8080:80`,
    `vm create shop.pair --replicas 2 ${SMALL} ${DATA} --label app=pair --apart app=pair --require rack=a`,
    `vm create vault ${SMALL} --memory 1G ${DATA} --host n2 --secret pw --net tap,network=lan,address=10.77.0.9`,
    `vm create hello --flake path:${GUEST}#hello --memory 256M --ready-timeout 400s`,
  ]) {
    await ok(host, `${line}${line.startsWith('vm') ? ' --wait' : ''}`);
  }
  await ok(host, 'volume grow db/data 24M');
}

async function drill(t: Test): Promise<void> {
  await outputOf('ip link', run('ip', ['link', 'set', 'lo', 'up']));
  const lost = await Cluster.create(2, 'linux');
  const fresh = await Cluster.create(0, 'linux');
  const disks = [await loopDisk('xfs', 1024), await loopDisk('xfs', 1024), await loopDisk('ext4')];
  t.teardown(async () => {
    await Promise.all([lost.destroy(), fresh.destroy()]);
    for (const disk of disks) await disk.remove();
  });
  for (const { path } of disks) for (const name of ['default', 'fast']) await mkdir(join(path, name));
  const pool = (name: string, at: number) =>
    `{ name = "${name}", path = "${disks[at]?.path}/${name}", reserve = "1M" }`;
  const machine = (memory: string) => `capacity = { vcpu = 8, memory = "${memory}" }\nreserve = { memory = "64M" }`;
  for (const [at, host] of lost.hosts.entries()) {
    await host.configure(
      `${machine('4G')}\nlabels = { rack = "a" }\npools = [${pool('default', at)}, ${pool('fast', at)}]`,
    );
  }
  const spare = await fresh.add('spare', `${machine('1G')}\npools = [${pool('default', 2)}]`);
  const target = `backup target create offsite ${join(fresh.directory, 'repository')} --key-file ${await keyFile(fresh.directory)}`;

  const n1 = lost.host(0);
  const n2 = lost.host(1);
  await Promise.all([n1.start(), n2.start()]);
  await ok(n1, 'cluster init');
  await ok(n2, `cluster join ${await n1.token()}`);
  await lost.takesVms();
  await ok(n1, target);
  await createVms(n1);
  await Promise.all(Object.keys(FOLDERS).map((vm) => startWriting(n1, vm)));
  const before = await dataOfAll(n1);
  try {
    for (const vm of ['hello', ...Object.keys(FOLDERS)]) await ok(n1, `backup create ${vm}`);
  } catch (error) {
    // These show whether a guest is frozen, and which process holds its control socket.
    for (const host of lost.hosts) t.comment((await host.log()).slice(-8_000));
    t.comment((await run('sh', ['-c', 'ps -C qemu-system-x86_64 -o pid,stat,wchan,args | cut -c-100; ss -xp'])).stdout);
    throw error;
  }
  const after = await dataOfAll(n1);
  await lost.destroy();

  await fresh.form();
  await ok(spare, target);
  const restored = await ctl(spare, 'backup restore --all');
  t.comment(restored.stderr + restored.stdout);
  t.match(restored, { code: 0, stdout: /\n6 VMs: 6 restored \(4 with something left out, 6 stopped\)\n$/ });
  const jobs = await items<JobView>(spare, 'backup job list -A');
  t.same(Object.fromEntries(jobs.map(({ vm, creates }) => [vm, creates?.leftOut?.map(({ rule }) => rule).sort()])), {
    app: undefined,
    db: ['pool'],
    hello: undefined,
    'shop.pair-0': ['require'],
    'shop.pair-1': ['apart', 'label', 'require'],
    vault: ['host', 'network', 'secret', 'start'],
  });
  t.match(await ok(spare, 'backup restore --all'), /\n6 VMs: 6 already there\n$/);

  // The spare machine is too small for this one, and has neither its secret nor its network.
  t.match(await spare.vm('vault'), { power: 'stopped', hostName: null, spec: { memoryMib: 1024 } });
  await ok(spare, 'secret create pw --random');
  await ok(spare, 'vm update vault --memory 128M --secret pw');
  await ok(spare, /n3xctl (vm start .*)/.exec(restored.stderr)?.[1] ?? 'vm start');

  // No wait for a guest that cannot come.
  if (!t.passing()) return;
  await consoleOf(spare, 'hello');
  for (const [vm, { digests, counts }] of Object.entries(await dataOfAll(spare))) {
    t.equal(digests.filter((one) => /^[0-9a-f]{32}$/.test(one)).length, FOLDERS[vm]?.length, vm);
    t.same(digests, before[vm]?.digests, `${vm} has its files`);
    for (const [at, count] of counts.entries()) {
      const low = before[vm]?.counts[at] ?? Number.NaN;
      const high = after[vm]?.counts[at] ?? Number.NaN;
      t.ok(low <= count && count <= high && low < high, `${vm} counted from ${low} to ${high}, and has ${count}`);
    }
  }
  t.match(await spare.vm('db'), { spec: { source: { volumes: [{ sizeMib: 16 }] } }, volumes: [{ sizeMib: 24 }] });
}

if (process.argv.includes(INSIDE)) {
  await t.test('the drill', { timeout: 900_000 }, drill);
} else {
  const again = [process.execPath, fileURLToPath(import.meta.url), INSIDE];
  await t.spawn('unshare', ['--net', ...again], { timeout: 900_000 }, 'in a separate network');
}
