/** A Ceph cluster in the network of a lab: one monitor, one manager, and one OSD that keeps its data in memory. */
import { type ChildProcess, spawn } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Files } from '../../host-root.ts';
import { LAB_ADDRESS, type Lab } from '../../lab.ts';
import { must, run } from '../../run-command.ts';

const TIMEOUT = { timeoutMs: 600_000 };

/** The rights of each key, by service. The user `n3x` has the rights that the guide gives it. */
const RIGHTS: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  'mon.': { mon: 'allow *' },
  'osd.0': { mon: 'profile osd', mgr: 'profile osd', osd: 'allow *' },
  'mgr.a': { mon: 'profile mgr', osd: 'allow *' },
  'client.admin': { mon: 'allow *', mgr: 'allow *', osd: 'allow *' },
  'client.n3x': { mon: 'profile rbd', mgr: 'profile rbd pool=vms', osd: 'profile rbd pool=vms' },
};

/** A running cluster with the pool `vms`. */
export interface Ceph {
  /** The files with which a host is the user `n3x`. */
  readonly clientFiles: Files;
  /** Path of the ceph.conf on this machine. */
  readonly config: string;
  /** Runs `ceph` or `rbd`. */
  ask(program: 'ceph' | 'rbd', line: string): Promise<string>;
  stop(): Promise<void>;
}

/** Starts the cluster. It needs the Debian packages ceph-common, ceph-mon, ceph-mgr and ceph-osd. */
export async function startCeph(lab: Lab): Promise<Ceph> {
  const directory = await mkdtemp(join(tmpdir(), 'n3x-ceph-'));
  const fsid = randomUUID();
  const osdId = randomUUID();
  const keyring = join(directory, 'keyring');
  const clientConfig = `[global]\nfsid = ${fsid}\nmon_host = [v2:${LAB_ADDRESS}:3300,v1:${LAB_ADDRESS}:6789]\n`;
  const settings = {
    public_addr: LAB_ADDRESS,
    keyring,
    run_dir: directory,
    crash_dir: directory,
    log_file: `${directory}/$name.log`,
    mon_cluster_log_file: `${directory}/cluster.log`,
    mon_data: `${directory}/mon`,
    mgr_data: `${directory}/mgr`,
    osd_data: `${directory}/osd`,
    osd_objectstore: 'memstore',
    memstore_device_bytes: 4 * 2 ** 30,
    osd_crush_chooseleaf_type: 0,
    osd_pool_default_size: 1,
    osd_pool_default_pg_autoscale_mode: 'off',
    mgr_initial_modules: '""',
  };
  const config = join(directory, 'ceph.conf');
  const lines = Object.entries(settings).map(([key, value]) => `${key} = ${value}\n`);
  await writeFile(config, clientConfig + lines.join(''));
  for (const name of ['mon', 'mgr', 'osd']) await mkdir(join(directory, name));
  const command = (program: string, line: string): [string, ...string[]] => [
    ...lab.enter(),
    program,
    '--conf',
    config,
    ...line.split(' '),
  ];
  const ask = async (program: string, line: string): Promise<string> => {
    const { code, stdout, stderr } = await run(command(program, line), TIMEOUT);
    if (code !== 0) throw new Error(`${program} ${line}: ${stderr.trim()}`);
    return stdout;
  };
  const daemons: ChildProcess[] = [];
  const serve = (program: string, id: string): void => {
    const [first, ...words] = command(program, `--id ${id} -f`);
    daemons.push(spawn(first, words, { stdio: 'ignore' }));
  };
  const stop = async (): Promise<void> => {
    await Promise.all(daemons.filter((daemon) => daemon.kill('SIGKILL')).map((daemon) => once(daemon, 'exit')));
    await rm(directory, { recursive: true, force: true });
  };
  try {
    await writeFile(keyring, '');
    for (const [name, rights] of Object.entries(RIGHTS)) {
      const caps = Object.entries(rights).flatMap((right) => ['--cap', ...right]);
      await must(['ceph-authtool', keyring, '--gen-key', '--name', name, ...caps]);
    }
    const addresses = `[v2:${LAB_ADDRESS}:3300,v1:${LAB_ADDRESS}:6789]`;
    await ask('monmaptool', `--create --fsid ${fsid} --addv a ${addresses} ${directory}/monmap`);
    await ask('ceph-mon', `--id a --mkfs --monmap ${directory}/monmap --keyring ${keyring}`);
    serve('ceph-mon', 'a');
    await ask('ceph', `osd new ${osdId}`);
    await ask('ceph-osd', `--id 0 --mkfs --osd-uuid ${osdId}`);
    serve('ceph-osd', '0');
    serve('ceph-mgr', 'a');
    await ask('ceph', 'osd pool create vms 8');
    await ask('rbd', 'pool init vms');
    const key = await ask('ceph', 'auth get client.n3x');
    const clientFiles = { 'etc/ceph/ceph.conf': clientConfig, 'etc/ceph/ceph.client.n3x.keyring': key };
    return { clientFiles, config, ask, stop };
  } catch (error) {
    await stop();
    throw error;
  }
}
