/**
 * Measures what permissions cost: requests of a member over TLS and on the socket, rate relative to root on the socket in the
 * same run. First with one user, then with 5,000 users and 50,000 grants, then with a policy.
 */
import { readFile, writeFile } from 'node:fs/promises';
import { connect } from 'node:tls';
import { Policies } from '@n3x/agent/access/policies';
import { newKey } from '@n3x/agent/access/test-access';
import { testPort } from '@n3x/agent/transport/test-port';
import { decide } from '@n3x/core/access/decide';
import { SampleCluster } from '@n3x/core/machine/sample';
import { POLICY_LANGUAGE } from '@n3x/core/model/user/user';
import { Cluster, type Host, until } from '../e2e/cluster.ts';
import { Http1Connection } from './adapters/http1-connection.ts';
import type { Figure } from './figure.ts';
import { median, round } from './statistics.ts';

const USERS = 5_000;
const PROJECTS = Array.from({ length: 10 }, (_, at) => `p${at}`);
const CLIENTS = 16;
const ROUNDS = 3;
const ROUND_MS = 500;
const POLICY = 'forbid(principal, action == Action::"vm.delete", resource) when { resource.name like "*.db" };';

type Send = (method: 'GET' | 'POST' | 'PUT', path: string, body?: unknown) => Promise<void>;
interface Way {
  readonly open: () => Promise<Http1Connection>;
  readonly key?: string;
}

/** Runs `work` on `count` connections. */
async function clients({ open, key }: Way, count: number, work: (send: Send) => Promise<void>): Promise<void> {
  const header = key === undefined ? '' : `authorization: Bearer ${key}\r\n`;
  const senders: [Http1Connection, Send][] = [];
  while (senders.length < count) {
    const connection = await open();
    const send: Send = async (method, path, body) => {
      const status = await connection.send(method, path, JSON.stringify(body) ?? '', header);
      if (status >= 300) throw new Error(`${method} ${path} answered ${status}`);
    };
    // One address may have only a few connections that have not shown a key yet.
    if (count > 1) await send('GET', '/v1/whoami');
    senders.push([connection, send]);
  }
  await Promise.all(senders.map(([connection, send]) => work(send).finally(() => connection.close())));
}

/** The duration in ms of each request of one round. */
async function durations(way: Way, count: number, request: (send: Send) => Promise<void>): Promise<number[]> {
  const found: number[] = [];
  await clients(way, count, async (send) => {
    const end = performance.now() + ROUND_MS;
    for (let start = performance.now(); start < end; start = performance.now()) {
      await request(send);
      found.push(performance.now() - start);
    }
  });
  return found;
}

let written = 0;
const REQUESTS = {
  reads: (send: Send) => send('GET', '/v1/vms/p0.web'),
  writes: (send: Send) => send('POST', '/v1/vms/p0.web/annotations', { set: { n: String(written++) } }),
};

/** The first way is the peer of the others. */
async function compare(stage: string, ways: Record<string, Way>, host: Host): Promise<Figure[]> {
  const figures: Figure[] = [];
  for (const [what, request] of Object.entries(REQUESTS)) {
    const results = Object.entries(ways).map(([name, way]) => ({
      name,
      way,
      rates: [] as number[],
      ms: [] as number[],
    }));
    for (let turn = 0; turn <= ROUNDS; turn++) {
      for (const { way, rates, ms } of results) {
        const many = await durations(way, CLIENTS, request);
        if (turn === 0) continue;
        rates.push((many.length * 1000) / ROUND_MS);
        ms.push(median(await durations(way, 1, request)));
      }
    }
    for (const { name, rates, ms } of results) {
      const label = `${stage}: ${what}, ${name}`;
      figures.push(
        { name: label, value: median(rates), unit: '/s' },
        {
          name: `${label}, rate relative to root`,
          value: round(median(rates) / median(results[0]?.rates ?? []), 2),
          unit: 'x',
        },
        { name: `${label}, one at a time`, value: round(median(ms), 2), unit: 'ms' },
      );
    }
  }
  const kib = Number(/VmRSS:\s+(\d+)/.exec(await readFile(`/proc/${host.pid}/status`, 'utf8'))?.[1]);
  return [...figures, { name: `${stage}: n3xd's memory after this load`, value: round(kib / 1024, 0), unit: 'MiB' }];
}

function decisions(): Figure[] {
  const made = new SampleCluster();
  const policies = new Policies();
  const grants = PROJECTS.map((project) => ({ role: 'member', project }) as const);
  const principal = { name: 'dev', holders: [{ type: 'User', name: 'dev', grants }] } as const;
  const time = (name: string, count: number, vm: (at: number) => string): Figure => {
    const start = performance.now();
    for (let at = 0; at < count; at++) {
      const need = { action: 'vm.stop', project: 'p0', name: vm(at) };
      if (!decide(principal, need, policies.evaluator(made.state, { via: 'socket' })).allowed)
        throw new Error('refused');
    }
    return {
      name: `one check of a permission: ${name}`,
      value: round(((performance.now() - start) * 1000) / count),
      unit: 'µs',
    };
  };
  const plain = time('by roles', 200_000, () => 'p0.web');
  made.apply({ type: 'policySet', name: 'rule', text: POLICY, language: POLICY_LANGUAGE });
  return [
    plain,
    time('the first with a policy, which loads Cedar', 1, () => 'p0.web'),
    time('with a policy', 3_000, (at) => `p0.web${at}`),
    time('with a policy, cached', 50_000, () => 'p0.web'),
  ];
}

async function requests(cluster: Cluster): Promise<Figure[]> {
  const host = await cluster.leader();
  const port = await testPort();
  const api = `[api]\nlisten = ["127.0.0.1:${port}"]\nrequests_per_second = 100000\n`;
  await writeFile(host.config, (await readFile(host.config, 'utf8')).replace('[api]\n', api));
  await host.kill('SIGTERM');
  await host.start();
  await until('the host has announced its API', 30_000, async () =>
    (await host.ctl(['host', 'list', '-o', 'json'])).stdout.includes(`:${port}`),
  );
  const root = { open: () => Http1Connection.open(host.socket) };
  const tls = () =>
    Http1Connection.over(connect({ host: '127.0.0.1', port, rejectUnauthorized: false }).setNoDelay(), 'secureConnect');
  const invitation = newKey();
  const login = newKey();
  await clients(root, 1, async (send) => {
    for (const name of PROJECTS) await send('POST', '/v1/projects', { name });
    await send('POST', '/v1/vms', { name: 'p0.web', power: 'stopped', spec: { source: { kind: 'inline' } } });
    await send('POST', '/v1/users/dev/invite', {
      secretHash: invitation.secretHash,
      grant: { role: 'member', project: 'p0' },
    });
  });
  await clients({ ...root, key: invitation.text }, 1, (send) =>
    send('POST', '/v1/login', { secretHash: login.secretHash }),
  );
  const ways = {
    'root on the socket': root,
    'member on the socket': { ...root, key: login.text },
    'member over TLS': { open: tls, key: login.text },
  };
  const figures = await compare('1 user', ways, host);
  const start = performance.now();
  let next = 0;
  await clients(root, 32, async (send) => {
    while (next < USERS) {
      const user = `/v1/users/u${next++}`;
      await send('POST', `${user}/invite`, { secretHash: newKey().secretHash });
      for (const project of PROJECTS) await send('POST', `${user}/grant`, { role: 'member', project });
    }
  });
  const seconds = round((performance.now() - start) / 1000);
  figures.push({ name: `${USERS} invitations and ${USERS * PROJECTS.length} grants`, value: seconds, unit: 's' });
  figures.push(...(await compare(`${USERS} users`, ways, host)));
  await clients(root, 1, (send) => send('PUT', '/v1/policies/rule', { text: POLICY }));
  return [...figures, ...(await compare('with a policy', ways, host))];
}

/** The cost of permissions, on a follower in a cluster of three hosts. */
export async function benchAccess(): Promise<Figure[]> {
  const alone = decisions();
  const cluster = await Cluster.formed(3);
  try {
    return [...alone, ...(await requests(cluster))];
  } finally {
    await cluster.destroy();
  }
}
