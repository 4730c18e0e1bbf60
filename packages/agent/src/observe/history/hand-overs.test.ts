import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { assert } from '@n3x/core/base/assert';
import type { Command } from '@n3x/core/machine/command';
import { vmSpecSchema } from '@n3x/core/model/vm/vm';
import t, { type Test } from 'tap';
import { TestCluster, TestHost, tunnelPair } from '../../api/test-cluster.ts';
import { scratch } from '../../base/test-scratch.ts';
import { HandOvers } from './hand-overs.ts';
import { HistoryFiles, vmFile } from './history-files.ts';

async function until(passes: () => Promise<boolean> | boolean): Promise<void> {
  while (!(await passes())) await sleep(10);
}

/** Two hosts with one state. The VM `web` has no host, and the first has its history. */
async function labOf(t: Test) {
  const cluster = TestCluster.of(2);
  const { state } = cluster;
  assert(state !== null, 'the cluster has a state');
  const must = (command: Command) => assert(cluster.apply(command).ok, command.type);
  const spec = vmSpecSchema.parse({ source: { kind: 'inline' } });
  const create = (name: string, uid: string) => must({ type: 'vmCreate', name, uid, spec, power: 'running' });
  const faults = { isLinked: true, hasQuorum: true };
  const receivers = new Map<number, HandOvers>();
  const hostOf = async (hostId: number) => {
    const directory = join(await scratch(t), 'usage');
    const logged: string[] = [];
    const journal = { log: (_level: string, event: string) => void logged.push(event) };
    const files = new HistoryFiles(directory, journal);
    const readBarrier = async () => assert(faults.hasQuorum, 'there is a quorum');
    const host = new TestHost(cluster, hostId);
    const shell = { state, readBarrier, subscribe: host.subscribe.bind(host) };
    const open = async (id: number) => {
      assert(faults.isLinked, 'the other host is reachable');
      const [near, far] = tunnelPair();
      far.once('close', () => near.destroy());
      near.once('close', () => far.destroy());
      void receivers.get(id)?.receive(far);
      return near;
    };
    const handOvers = new HandOvers({ hostId, journal, files, shell, pools: ['default'], open });
    receivers.set(hostId, handOvers);
    t.teardown(() => handOvers.stop());
    const peaks = async (uid: string) => {
      const { steps } = (await new HistoryFiles(directory, journal).whole(vmFile(uid))).view(3600, Date.now());
      return steps.flatMap(({ figures }) => figures[0]?.peak ?? []);
    };
    return { files, handOvers, logged, peaks, names: async () => (await readdir(directory)).sort().join(' ') };
  };
  const first = await hostOf(1);
  const second = await hostOf(2);
  create('web', 'a');
  for (const name of ['host', 'pool-default', 'vm-a']) first.files.record(name, Date.now() - 1_200_000, [1]);
  await first.files.save();
  first.files.record('vm-a', Date.now() - 600_000, [2]);
  return { cluster, must, create, faults, first, second };
}

t.test('an archive follows its VM, with the minutes in memory, and joins what the new host has', async (t) => {
  const { cluster, first, second } = await labOf(t);
  first.handOvers.start();
  second.files.record('vm-a', Date.now() - 300_000, [3]);
  await second.files.save();
  t.equal(await first.names(), 'host pool-default vm-a', 'it stays while the VM has no host');
  cluster.assign('web', 2);
  await until(async () => (await first.names()) === 'host pool-default');
  t.same(await second.peaks('a'), [1, 2, 3]);
  t.same(await first.files.names(), ['host', 'pool-default']);
});

t.test('it stays until the other host has it', async (t) => {
  const { cluster, faults, first, second } = await labOf(t);
  cluster.assign('web', 2);
  faults.isLinked = false;
  first.handOvers.start();
  await until(() => first.logged.length === 1);
  faults.isLinked = true;
  const { merge } = second.files;
  second.files.merge = () => Promise.reject(new Error('the disk is full'));
  await until(() => first.logged.length === 2);
  t.same(await first.peaks('a'), [1]);
  second.files.merge = merge;
  await until(async () => (await first.names()) === 'host pool-default');
  t.same(await second.peaks('a'), [1, 2]);
});

t.test('a host takes only whole archives of its own VMs', async (t) => {
  const { cluster, first, second } = await labOf(t);
  cluster.assign('web', 1);
  const { bytes } = await first.files.whole('vm-a');
  for (const [host, name, data] of [
    [second, 'vm-a', bytes],
    [second, 'host', bytes],
    [first, 'vm-a', bytes.subarray(1)],
  ] as const) {
    const [near, far] = tunnelPair();
    near.end(Buffer.concat([Buffer.from(name.padEnd(256, '\0')), data]));
    await host.handOvers.receive(far);
    t.same(host.logged.splice(0), ['history.notTaken'], name);
  }
  t.same(await second.files.names(), []);
});

t.test('the archives of deleted VMs and pools go, but only by a current state', async (t) => {
  const { must, create, faults, first } = await labOf(t);
  for (const name of ['pool-former', 'vm-unknown']) first.files.record(name, Date.now() - 120_000, [1]);
  await first.files.save();
  faults.hasQuorum = false;
  first.handOvers.start();
  await until(() => first.logged.length > 0);
  t.equal(await first.names(), 'host pool-default pool-former vm-a vm-unknown');
  faults.hasQuorum = true;
  await until(async () => (await first.names()) === 'host pool-default vm-a');
  must({ type: 'vmDelete', name: 'web' });
  create('web', 'b');
  await until(async () => (await first.names()) === 'host pool-default');
  t.same(await first.peaks('b'), []);
});
