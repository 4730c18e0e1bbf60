/**
 * Either side loses its power, or fails its writes, in the middle of a replica's round, a move and a restore. Afterwards the
 * disk that n3x gives the guest must have every synced byte. `TAP_GREP=/restore/` selects trials.
 */
import { mkdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { tool } from '../../compliance/pools/loop-disk.ts';
import { keyFile } from '../backup-tools.ts';
import { type Host, until } from '../cluster.ts';
import { MIB, PATIENCE_MS, Scene } from './scene.ts';

const SIZE_MIB = 40;
/** At 4 MiB a second, a copy has made its first part durable by then. */
const STRIKE_MIB = 26;
t.setTimeout(20 * PATIENCE_MS);

/** The real restic. While the file `hold` exists, what it reads from a backup stops in the middle. */
async function holdRestic({ cluster }: Scene): Promise<void> {
  const bin = join(cluster.directory, 'bin');
  const restic = (await tool('sh', '-c', 'command -v restic')).trim();
  const held = `head -c ${(STRIKE_MIB + 10) * MIB}; while [ -e ${cluster.directory}/hold ]; do sleep 0.1; done`;
  const script = `#!/bin/sh
case " $* " in *" --archive "*" / ") [ ! -e ${cluster.directory}/hold ] || { ${restic} "$@" | { ${held}; }; exit 1; } ;; esac
exec ${restic} "$@"\n`;
  await mkdir(bin);
  await writeFile(join(bin, 'restic'), script, { mode: 0o755 });
  for (const host of cluster.hosts) host.environment = { ...host.environment, PATH: `${bin}:${process.env['PATH']}` };
}

const scene = await Scene.start(t, 'xfs', 'volumes = { copy_mib_per_second = 4 }', holdRestic);
const { cluster } = scene;
const n1 = cluster.host(0);
const n2 = cluster.host(1);
await scene.ctl('cluster set replica-wait=1s');
await scene.ctl(`backup target create vault ${cluster.directory}/vault --key-file ${await keyFile(cluster.directory)}`);

function fill(name: string, value: number, mib = SIZE_MIB): Promise<void> {
  return scene.io(n1, name, [`write -q -P ${value} 0 ${mib}M`, 'flush']);
}

/** Checks the image that the running guest has. */
async function has(t: Test, name: string, expected: Buffer): Promise<void> {
  const host = await scene.settled(name);
  const found = await readFile(join(host.stateDirectory, name, 'data.img'));
  t.ok(found.equals(expected), `the disk on ${host.name} has every synced byte`);
}

/** Begins some work, and waits until a host has got most of its data. */
async function halfway(target: Host, begin: () => Promise<unknown>): Promise<void> {
  const before = await scene.usedBytes(target);
  await begin();
  await until('a part is copied', PATIENCE_MS, async () => (await scene.usedBytes(target)) - before > STRIKE_MIB * MIB);
}

async function replicated(name: string, sinceMs: number): Promise<void> {
  await scene.vmWhen(name, 'has a replica', ({ replicas }) => (replicas?.newest?.atMs ?? 0) > sinceMs);
}

type Work = (t: Test, name: string, strike: (source: Host, target: Host) => Promise<void>) => Promise<void>;

function move(way: string): Work {
  return async (t, name, strike) => {
    await scene.create(name, SIZE_MIB, '--failover stay');
    await fill(name, 1);
    await halfway(n2, () => scene.ctl(`vm migrate ${name} --to n2 ${way}`));
    await fill(name, 2, 1);
    await strike(n1, n2);
    if ((await scene.settled(name)) === n1) {
      await cluster.takesVms();
      await scene.ctl(`vm migrate ${name} --to n2 ${way.split(' ')[0]} --wait`);
    }
    await scene.reboot(n2);
    await has(t, name, Buffer.alloc(SIZE_MIB * MIB, 1).fill(2, 0, MIB));
  };
}

const WORKS: Record<string, Work> = {
  async replica(t, name, strike) {
    await scene.create(name, SIZE_MIB, '--max-loss 1h');
    await scene.ctl('cluster set replica-wait=1h');
    await replicated(name, 0);
    await fill(name, 1);
    const writtenMs = Date.now();
    await halfway(n2, () => scene.ctl(`volume set ${name}/data replicate=5s`));
    await strike(n1, n2);
    await replicated(name, writtenMs);
    await scene.powerOff(n1);
    await scene.reboot(n2);
    await scene.ctl('cluster set replica-wait=1s');
    await scene.vmWhen(name, 'fails over', ({ hostName }) => hostName === 'n2');
    await has(t, name, Buffer.alloc(SIZE_MIB * MIB, 1));
    await scene.boot(n1);
  },
  'offline migration': move('--cold'),
  'live migration': move('--live --bandwidth 4M'),
  async restore(t, name, strike) {
    await scene.create(name, SIZE_MIB, '--failover stay');
    await fill(name, 1);
    await scene.ctl(`backup create ${name}`);
    await fill(name, 2);
    const uid = (await n1.vm(name)).volumes?.[0]?.uid;
    await writeFile(join(cluster.directory, 'hold'), '');
    await halfway(n1, () => scene.ctl(`backup restore ${name} --in-place --no-wait`));
    await strike(n1, n1);
    await until(
      'no job is left',
      PATIENCE_MS,
      async () => !/ (waiting|running) /.test(await scene.ctl('backup job list')),
    );
    if ((await n1.vm(name)).volumes?.[0]?.uid === uid) {
      await has(t, name, Buffer.alloc(SIZE_MIB * MIB, 2));
      await scene.ctl(`backup restore ${name} --in-place`);
    }
    await scene.reboot(n1);
    await has(t, name, Buffer.alloc(SIZE_MIB * MIB, 1));
  },
};

const FAULTS: Record<string, (host: Host) => Promise<void>> = {
  async 'loses its power'(host) {
    await scene.powerOff(host);
    await rm(join(cluster.directory, 'hold'), { force: true });
    await scene.boot(host);
  },
  async 'fails its writes'(host) {
    await scene.disk(host).refuseWrites();
    await rm(join(cluster.directory, 'hold'), { force: true });
    // A source may have nothing to write.
    await tool('sh', '-c', 'echo >"$0" && sync "$0"; rm -f "$0"; :', join(scene.disk(host).path, 'trigger'));
    const hasFailed = async () => /PoolFailed/.test(await scene.ctl('cluster status'));
    await until('the pool fails', PATIENCE_MS, hasFailed);
    await scene.reboot(host);
    // Until the host reports again, the cluster refuses to migrate a VM to it.
    await until('the pool works again', PATIENCE_MS, async () => !(await hasFailed()));
  },
};

let trials = 0;
for (const [what, work] of Object.entries(WORKS)) {
  for (const side of what === 'restore' ? ['target'] : ['source', 'target']) {
    for (const [does, fault] of Object.entries(FAULTS)) {
      // Each trial needs a sound cluster.
      if (!t.passing()) break;
      await t.test(`${what}: the ${side} ${does}`, { timeout: 4 * PATIENCE_MS }, async (t) => {
        const name = `db${++trials}`;
        await work(t, name, (source, target) => fault(side === 'source' ? source : target));
        await scene.ctl(`vm delete ${name} --yes --wait`);
      });
    }
  }
}
