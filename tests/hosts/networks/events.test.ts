/** What the kernel's events make a host notice, without the looks that a resting host takes now and then. */
import { execFileSync } from 'node:child_process';
import { chmod, mkdtemp, readFile, rm } from 'node:fs/promises';
import { networkInterfaces } from 'node:os';
import { join } from 'node:path';
import { exec, signalProcess } from '@n3x/agent/base/exec';
import { AddressWatch } from '@n3x/agent/daemon/address-watch';
import { NameServer } from '@n3x/agent/drivers/network/name-server';
import { NetworkDriver } from '@n3x/agent/drivers/network/network-driver';
import type { HostNetwork } from '@n3x/core/ports/networks';
import t from 'tap';
import { until } from '../../e2e/until.ts';
import { inOwnNetwork, switched, TestHost } from './test-host.ts';

const PATIENCE_MS = 60_000;
const NEVER_MS = 3_600_000;

const LAN: HostNetwork = {
  name: 'lan',
  createdIndex: 5,
  carrier: { kind: 'vxlan', id: 42 },
  mtu: 1450,
  subnets: ['10.7.0.0/24'],
  own: ['10.7.0.101/24'],
  gateways: ['10.7.0.1/24'],
  guests: [{ vm: 'a', tap: 'n3-t1x0', mac: '02:00:00:00:00:01', addresses: ['10.7.0.2'] }],
  allowed: [],
  dns: [],
};

await inOwnNetwork(t, import.meta.url, async (t) => {
  await t.test('an address that comes and one that goes', async (t) => {
    const addresses = () =>
      Object.values(networkInterfaces()).flatMap((all = []) => all.map(({ address }) => `/ip4/${address}/tcp/1`));
    const watch = new AddressWatch(addresses, () => undefined, NEVER_MS);
    t.teardown(() => watch.stop());
    await switched('link', 'add', 'own', 'up', 'type', 'veth', 'peer', 'name', 'other');
    await switched('link', 'set', 'other', 'up');
    await switched('address', 'add', '203.0.113.1/24', 'dev', 'own');
    for (const verb of ['add', 'delete', 'add']) {
      await switched('address', verb, '198.51.100.1/24', 'dev', 'own');
      const isKnown = () => watch.addresses.includes('/ip4/198.51.100.1/tcp/1');
      await until(`the host knows after ${verb}`, PATIENCE_MS, async () => isKnown() === (verb === 'add'));
    }
    t.pass();
  });

  await t.test('a link and a table that vanish', async (t) => {
    const host = await TestHost.start(1, NEVER_MS);
    t.teardown(() => host.stop());
    host.keep({ networks: [LAN], local: host.address, peers: [], names: [], ports: [] });
    await host.has({ lan: '' });
    for (const [remove, show] of [
      ['ip link delete n3-up42', 'ip link show n3-up42'],
      ['nft flush ruleset', 'nft list table bridge n3x'],
      ['ip link delete n3-br42', 'ip link show n3-br42'],
    ] as const) {
      await host.must('sh', '-c', remove);
      await until(`it has made up for ${remove}`, PATIENCE_MS, () => host.must('sh', '-c', show).then(() => true));
    }
    t.pass();
  });

  await t.test('new names and a connected tap need no sync, but a tap that was made anew does', async (t) => {
    const directory = await mkdtemp('/run/n3x-networks-');
    await chmod(directory, 0o755);
    let syncs = 0;
    const driver = new NetworkDriver({
      peerId: 'own',
      directory,
      syncMs: NEVER_MS,
      guestKinds: ['veth'],
      journal: { log: () => undefined },
      onObserved: () => undefined,
      exec: (argv, options) => {
        if (argv.includes('fdb')) syncs += 1;
        return exec(argv, options);
      },
    });
    t.teardown(() => driver.remove().finally(() => rm(directory, { recursive: true })));
    const add = 'link add n3-t1x0 type veth peer name guest';
    const wanted = { networks: [LAN], local: '192.0.2.9', peers: [], names: [], ports: [] };
    await switched(...add.split(' '));
    driver.keep(wanted);
    // The second sync knows the links that the first has made.
    await driver.observe();
    const before = syncs;
    const name = async (name: string, cause: 'start' | 'state') => {
      driver.keep({ ...wanted, names: [{ name, addresses: ['10.7.0.2'] }] }, cause);
      const hosts = join(directory, 'names/hosts');
      await until(`it serves ${name}`, PATIENCE_MS, async () => (await readFile(hosts, 'utf8')).includes(name));
    };
    await name('one.lan', 'state');
    await name('two.lan', 'start');
    t.equal(syncs, before);
    // In one step, so that no check finds it missing.
    execFileSync('ip', ['-batch', '-'], { input: `link delete n3-t1x0\n${add}\n` });
    await name('three.lan', 'start');
    t.match(execFileSync('ip', ['link', 'show', 'n3-t1x0'], { encoding: 'utf8' }), /master n3-br42/);
  });

  await t.test('a name server that ends', async (t) => {
    const directory = await mkdtemp('/run/n3x-names-');
    let hasEnded = false;
    const server = new NameServer(directory, exec, false, () => (hasEnded = true));
    t.teardown(() => server.stop());
    await server.keepView(({ pid }) => ({ config: `no-resolv\npid-file=${pid}\n`, hosts: '' }));
    signalProcess(Number(await readFile(join(directory, 'pid'), 'utf8')), 'SIGKILL');
    await until('its end is reported', PATIENCE_MS, async () => hasEnded);
    t.pass();
  });
});
