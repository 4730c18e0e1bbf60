/** What the rules that keep guests from their host cost a guest's TCP to a machine on the LAN. */
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { createServer } from 'node:net';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { Cluster, run } from '../e2e/cluster.ts';
import { until } from '../e2e/until.ts';
import { Teams } from '../hosts/networks/teams.ts';
import { Place, switched, TestHost } from '../hosts/networks/test-host.ts';
import type { Figure } from './figure.ts';
import { median, round } from './statistics.ts';

const PAIRS = Number(process.env['BENCH_PAIRS'] ?? 31);
const PATIENCE_MS = 400_000;
/** The address of this process, which is the machine on the LAN. */
const LAN = '192.0.2.50';
const SINK_PORT = 5300;
/** The chains that hook these rules into the tables of networks. */
const HOOKED_CHAINS = ['bridge n3x tap_limits', 'inet n3x to_host', 'inet n3x queries', 'inet n3x replies'];

/** Measures in pairs, each side first in turn, so that other work on the machine affects both. */
async function compare(what: string, measure: (hasRules: boolean) => Promise<number>): Promise<Figure[]> {
  const pairs: { limited: number; free: number }[] = [];
  for (let at = 0; at < PAIRS; at++) {
    const first = await measure(at % 2 === 0);
    const second = await measure(at % 2 !== 0);
    pairs.push(at % 2 === 0 ? { limited: first, free: second } : { limited: second, free: first });
  }
  const ratio = median(pairs.map(({ limited, free }) => limited / free));
  return [
    { name: `TCP ${what}`, value: round(median(pairs.map(({ limited }) => limited)), 0), unit: 'Mb/s' },
    { name: `TCP ${what}, without the rules`, value: round(median(pairs.map(({ free }) => free)), 0), unit: 'Mb/s' },
    { name: `TCP ${what}, ratio`, value: round(ratio, 3), unit: '', aim: 'at least 0.97' },
  ];
}

/** A guest on a VXLAN of a host with three projects and a storage network. */
async function onVxlan(): Promise<Figure[]> {
  const teams = new Teams();
  const host = await TestHost.start(1, PATIENCE_MS, { cluster: 'eth0', storage: 'storage' });
  try {
    await host.ip('link add storage up type bridge', 'address add 10.98.0.1/24 dev storage');
    await host.must('sysctl', 'net.ipv4.ip_forward=0');
    const { link, gateways } = teams.placeOf('shop.web');
    const guest = await host.guestOn(link, gateways[0]);
    await guest.ip('link set eth0 mtu 1430');
    host.keep(teams.networksOf(1));
    await host.has({ shop: '', blog: '', shared: '' });
    // The driver would restore the rules.
    host.process.kill('SIGSTOP');
    const withRules = `include "${host.directory}/tables/networks.nft"`;
    const routed = await host.must('nft', '--handle', 'list', 'chain', 'inet', 'n3x', 'routed');
    const added =
      /(?:jump joined|goto projects|goto leaving|established,related accept|"n3-br\*" accept|"(?:eth0|storage)" drop)/;
    const kept = routed.split('\n').filter((line) => /^\t\t(?!type )/.test(line) && !added.test(line));
    const withoutRules = [
      ...HOOKED_CHAINS.flatMap((chain) => [`flush chain ${chain}`, `delete chain ${chain}`]),
      'flush chain inet n3x routed',
      ...kept.map((line) => `add rule inet n3x routed ${line.replace(/ # handle.*/, '')}`),
    ].join('; ');
    return await compare('from a VXLAN', async (hasRules) => {
      await host.must('nft', withRules);
      if (!hasRules) await host.must('nft', withoutRules);
      const server = run('iperf3', ['--server', '--one-off', '--json']);
      // Until the server listens, the client fails. Both ends are on one core, or the result depends on their places.
      const bits = await until('iperf3 has measured', PATIENCE_MS, async () => {
        const { stdout } = await guest.run('iperf3', '--client', LAN, '--time', '1', '--json', '--affinity', '0,0');
        return Number(JSON.parse(stdout).end.sum_received?.bits_per_second ?? 0) || false;
      });
      await server;
      return bits / 1e6;
    });
  } finally {
    await host.stop();
  }
}

/** A real guest that sends zeros. With `--host-access`, its host has no table. */
async function withUserNetworking(): Promise<Figure[]> {
  const cluster = await Cluster.create(1, 'linux');
  const machine = await Place.behind('machine');
  let bytes = 0;
  const sink = createServer((socket) =>
    socket.on('error', () => socket.destroy()).on('data', (part) => (bytes += part.length)),
  );
  try {
    sink.listen(SINK_PORT, LAN);
    await switched('link', 'set', 'machine', 'master', 'switch');
    await machine.ip('address add 192.0.2.2/24 dev eth0');
    const host = cluster.host(0);
    host.prefix = ['nsenter', '--net', '--target', machine.pid];
    await cluster.form();
    const key = join(cluster.directory, 'key');
    await run('ssh-keygen', ['-q', '-t', 'ed25519', '-N', '', '-f', key]);
    const slow = { timeoutMs: PATIENCE_MS };
    const flags = [
      '--memory',
      '256M',
      '--ssh-key',
      `${key}.pub`,
      '--failover',
      'stay',
      '--ready-timeout',
      '6m',
      '--wait',
    ];
    await host.ok(['vm', 'create', 'sender', ...flags], slow);
    const send = `setsid sh -c 'nc ${LAN} ${SINK_PORT} -e dd if=/dev/zero bs=64k' </dev/null >/dev/null 2>&1 &`;
    await host.ok(['vm', 'exec', 'sender', '-i', key, '--', 'sh', '-c', send], slow);
    await until('the guest sends', PATIENCE_MS, async () => bytes > 0);
    return await compare('with user networking', async (hasRules) => {
      await host.json(['vm', 'update', 'sender', hasRules ? '--no-host-access' : '--host-access']);
      await until('the host has followed', PATIENCE_MS, async () => {
        return (await machine.must('nft', 'list', 'tables')).includes('n3x_user_') === hasRules;
      });
      await delay(500);
      const began = { bytes, atMs: performance.now() };
      await delay(1_000);
      return ((bytes - began.bytes) * 8) / (performance.now() - began.atMs) / 1_000;
    });
  } finally {
    await cluster.destroy();
    machine.end();
    sink.close();
  }
}

/** Runs the measurements in a separate network. */
export async function benchGuestLimits(): Promise<Figure[]> {
  const child = fork(fileURLToPath(import.meta.url), [], {
    execPath: '/usr/bin/env',
    execArgv: ['unshare', '--net', process.execPath, '--no-warnings'],
  });
  const [figures] = await Promise.race([once(child, 'message'), once(child, 'exit')]);
  if (!Array.isArray(figures)) throw new Error('the measurements ended early');
  return figures;
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  await switched('link', 'set', 'lo', 'up');
  await switched('link', 'add', 'switch', 'up', 'type', 'bridge');
  await switched('address', 'add', `${LAN}/24`, 'dev', 'switch');
  const figures = [...(await onVxlan()), ...(await withUserNetworking())];
  process.send?.(figures, () => process.exit());
}
