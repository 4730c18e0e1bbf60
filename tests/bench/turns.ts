/**
 * Measures for how long each route that reads, and each kind of change, holds up n3xd's loop, with 5,000 VMs. A second client asks for the health all the
 * time, and its longest wait is the longest turn. The first request counts, because it may load code or fill a cache.
 */
import { execFile } from 'node:child_process';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import type { Route } from '@n3x/core/api/route';
import { ROUTES } from '@n3x/core/api/routes';
import type { Cluster } from '../e2e/cluster.ts';
import { Http1Connection } from './adapters/http1-connection.ts';
import type { Figure } from './figure.ts';
import { createVms, get, N3XCTL } from './list.ts';
import { round } from './statistics.ts';

const exec = promisify(execFile);

const VMS = 5_000;
const AIM_MS = 50;
/** Number of routes that get a figure of their own. */
const SHOWN = 8;

/** Files that the commands read. */
const FILES = {
  'rules.cedar': 'forbid(principal, action == Action::"vm.delete", resource) when { resource.name like "db*" };',
  'shop.yaml': 'collection: shop\n---\nkind: project\nname: shop\n',
  password: 'secret',
};
/** Commands that change something: the first of each kind, and those whose work may grow with the number of VMs. */
const CHANGES = [
  ...['cluster set restart-lease=90s', 'host set n2 --zone a', 'project set default vms=9000', 'token create'],
  ...['user create ops', 'key create ci --role viewer', 'policy set rules rules.cedar', 'policy delete rules --yes'],
  ...['secret recovery-key', 'secret set password --file password', 'lock run bench -- true'],
  ...['network create lan --ipv4 10.7.0.0/24 --vxlan auto', 'network delete lan --yes', 'apply -f shop.yaml'],
  ...['vm create web --replicas 100 --no-start', 'vm update web --memory 256M', 'vm delete web --yes --no-wait'],
  ...['vm update vm-1 --memory 256M', 'vm delete vm-2 --yes --no-wait', 'cluster rebalance'],
  ...['host drain n2 --no-wait', 'host undrain n2'],
];

/** The path of a route for an object that exists; undefined if the cluster has none of its kind. */
function pathOf({ path }: Route): string | undefined {
  const filled = path
    .replace(/vms\/:name/, 'vms/vm-0')
    .replace(/hosts\/:name/, 'hosts/n1')
    .replace(/projects\/:name/, 'projects/default');
  return filled.includes(':') ? undefined : filled;
}

/** The longest wait, in ms, for an answer on `connection` while `work` lasts. */
async function longestWait(connection: Http1Connection, work: Promise<unknown>): Promise<number> {
  let isOver = false;
  let longestMs = 0;
  const over = work.finally(() => {
    isOver = true;
  });
  while (!isOver) {
    const began = performance.now();
    await connection.send('GET', '/v1/health', '', '');
    longestMs = Math.max(longestMs, performance.now() - began);
  }
  await over;
  return longestMs;
}

/** The routes with the longest turns. */
export async function benchTurns(cluster: Cluster): Promise<Figure[]> {
  const { socket, directory } = await cluster.leader();
  await createVms(socket, VMS);
  const connection = await Http1Connection.open(socket);
  const turns: Figure[] = [];
  for (const route of Object.values<Route>(ROUTES)) {
    const path = route.method === 'GET' && ['json', 'bytes'].includes(route.answer.type) ? pathOf(route) : undefined;
    if (path === undefined) continue;
    const value = round(await longestWait(connection, get(socket, path)), 0);
    turns.push({ name: `GET ${route.path}`, value, unit: 'ms', aim: `at most ${AIM_MS}` });
  }
  for (const [name, text] of Object.entries(FILES)) await writeFile(join(directory, name), text);
  for (const change of CHANGES) {
    const done = exec(process.execPath, [N3XCTL, '--socket', socket, ...change.split(' ')], { cwd: directory });
    const value = round(await longestWait(connection, done), 0);
    turns.push({ name: `n3xctl ${change}`, value, unit: 'ms', aim: `at most ${AIM_MS}` });
  }
  connection.close();
  return [
    { name: 'routes and commands measured', value: turns.length, unit: '' },
    {
      name: `of them over ${AIM_MS} ms`,
      value: turns.filter(({ value }) => value > AIM_MS).length,
      unit: '',
      aim: '0',
    },
    ...turns.toSorted((a, b) => b.value - a.value).slice(0, SHOWN),
  ];
}
